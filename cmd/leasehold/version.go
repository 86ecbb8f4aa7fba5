package main

import (
	"cmp"
	"fmt"
	"runtime/debug"
)

// A release sets these with -ldflags "-X main.version=… -X main.commit=…".
var version, commit string

// versionText returns the version and the commit. If the linker did not set them, they come from Go's build
// information. After "go install" from a git server, that has only the version.
func versionText() string {
	var builtVersion, builtCommit string
	if info, ok := debug.ReadBuildInfo(); ok {
		builtVersion = info.Main.Version
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				builtCommit = fmt.Sprintf("%.12s", s.Value)
			}
		}
	}

	text := cmp.Or(version, builtVersion, "(devel)")
	if revision := cmp.Or(commit, builtCommit); revision != "" {
		text += " (commit " + revision + ")"
	}
	return text
}
