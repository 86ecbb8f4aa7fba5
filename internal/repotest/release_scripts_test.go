//go:build unix

package repotest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/aaravsoft/leasehold/internal/testkit/pace"
)

// scratchTree writes files into a new directory. It returns a function that runs a shell script there.
func scratchTree(t *testing.T, files map[string]string) func(script string) (string, error) {
	pace.Long(t) // the scripts need bash and git, and the default tests need only Go
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	}

	return func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "GOWORK=off")
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
}

func TestLicensesOfAllLinkedCodeArePrinted(t *testing.T) {
	shell := scratchTree(t, map[string]string{
		"licenses":                   read(t, "tools/release/licenses"),
		"go.mod":                     "module app\ngo 1.27\nrequire example.com/lib v1.0.0\nreplace example.com/lib => \"./my lib\"\n",
		"main.go":                    "package main\nimport _ \"example.com/lib/copied/used\"\n",
		"my lib/go.mod":              "module example.com/lib\n",
		"my lib/LICENSE.txt":         "the module's terms",
		"my lib/NOTICE":              "the module's notice",
		"my lib/license.go":          "package lib",
		"my lib/copied/COPYING":      "the copy's terms",
		"my lib/copied/used/used.go": "package used",
		"my lib/unused/LICENSE":      "unused terms",
	})

	output, err := shell("bash licenses .")
	require.NoError(t, err, output)
	for _, text := range []string{"The Go Authors", "the module's terms", "the module's notice", "the copy's terms"} {
		assert.Equal(t, 1, strings.Count(output, text), text)
	}
	assert.NotContains(t, output, "unused terms")
	assert.NotContains(t, output, "my lib", "the paths of the build machine stay private")

	output, err = shell("rm 'my lib/LICENSE.txt'; bash licenses .")
	require.Error(t, err)
	assert.Contains(t, output, "example.com/lib@v1.0.0 has no license file")
}

func TestPinRequiresAVersionAfterTheLastTag(t *testing.T) {
	shell := scratchTree(t, map[string]string{
		"tools/release/pin":    read(t, "tools/release/pin"),
		"otelleasehold/go.mod": "module example.com/otel\n",
	})

	const commit, stamp = "git -c user.name=test -c user.email=test@example.com commit --allow-empty -m change", `\d{14}-\w{12}`
	for _, step := range []struct{ script, version string }{
		{"git init; " + commit, `v0\.0\.0-` + stamp},
		{"git tag v1.0.0-rc.1; " + commit, `v1\.0\.0-rc\.1\.0\.` + stamp},
		{"git tag v1.0.0-rc.2; git tag v1.0.0", `v1\.0\.0`},
		{commit + "; git tag otelleasehold/v1.0.0", `v1\.0\.1-0\.` + stamp},
		{"git tag v1.9.0; git tag v1.10.9; " + commit, `v1\.10\.10-0\.` + stamp},
	} {
		output, err := shell(step.script + "; bash tools/release/pin; cat otelleasehold/go.mod")
		require.NoError(t, err, output)
		assert.Regexp(t, "require "+module+" "+step.version+"\n", output)
	}
}
