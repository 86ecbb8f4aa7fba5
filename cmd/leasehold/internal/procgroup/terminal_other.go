//go:build !linux && !darwin

package procgroup

import "os"

// NotifyStop does nothing: ^Z is handled only on Linux and macOS.
func NotifyStop(chan<- os.Signal) {}

// Suspend does nothing, like [NotifyStop].
func Suspend() {}

// SendStop does nothing, like [NotifyStop].
func SendStop() {}

// InForeground is always true: the tool knows no background here.
func InForeground(int) bool { return true }
