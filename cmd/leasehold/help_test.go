package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
)

// cronLine matches a job in a crontab, and captures its command.
var cronLine = regexp.MustCompile(`(?m)^ *(?:[\d*/-]+ +){5}(.*)`)

func TestHelpFits80Columns(t *testing.T) {
	t.Parallel()
	for todo := []*cobra.Command{new(app).newRoot()}; len(todo) > 0; todo = append(todo[1:], todo[0].Commands()...) {
		subcommand := strings.Fields(todo[0].CommandPath())[1:]
		code, help, _ := inProcess(t, nil, append(subcommand, "--help")...)
		assert.Zero(t, code)
		assert.NotContains(t, help, "[=true|false]", "it takes the room of the descriptions")
		for line := range strings.SplitSeq(help, "\n") {
			if cronLine.MatchString(line) {
				continue // a crontab cannot continue a command on the next line
			}
			assert.LessOrEqual(t, utf8.RuneCountInString(line), 80, "%s: %s", subcommand, line)
		}
	}
}
