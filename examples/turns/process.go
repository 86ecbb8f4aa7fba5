package main

import (
	"bufio"
	"errors"
	"os"
	"os/exec"

	"golang.org/x/sync/errgroup"
)

// process is a second instance of this program. Each line of its output is passed to say as soon as it arrives.
type process struct {
	running errgroup.Group
}

// start starts the process, and returns once it has printed its first line or has exited.
func (p *process) start(args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}

	cmd := exec.Command(self, args...)
	cmd.Stderr = os.Stderr
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	lines := bufio.NewScanner(output)
	if lines.Scan() {
		say(lines.Text())
	}
	p.running.Go(func() error {
		for lines.Scan() {
			say(lines.Text())
		}
		return errors.Join(lines.Err(), cmd.Wait())
	})
	return nil
}

// wait waits until the process has exited. It returns nil if the process was never started.
func (p *process) wait() error {
	return p.running.Wait()
}
