package procgroup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"unicode"
	"unicode/utf16"

	"golang.org/x/sys/windows"
)

// maxBatchLine is the longest command line that cmd.exe takes.
const maxBatchLine = 8191

// command has the arguments of CreateProcess.
type command struct {
	Path string
	Line string
	Env  []string
}

// findCommand finds a program or a batch file, by the PATH and PATHEXT of this process.
func findCommand(argv, env []string) (command, error) {
	path, err := exec.LookPath(argv[0])
	if err == nil {
		path, err = filepath.Abs(path) // Abs also drops trailing dots and spaces, which would hide the extension.
	}
	if err != nil {
		return command{}, notFound(argv[0], err)
	}
	if ext := strings.ToLower(filepath.Ext(path)); ext != ".cmd" && ext != ".bat" {
		return command{Path: path, Line: windows.ComposeCommandLine(argv), Env: env}, nil
	}
	line, err := batchLine(append([]string{path}, argv[1:]...))
	if err != nil {
		return command{}, &ExecError{Name: argv[0], Code: CodeNotExecutable, Err: err}
	}
	system, err := windows.GetSystemDirectory()
	return command{Path: filepath.Join(system, "cmd.exe"), Line: line, Env: env}, err
}

// notFound explains an error of LookPath.
func notFound(name string, err error) error {
	e := &ExecError{Name: cmp.Or(name, `""`), Code: CodeNotFound}
	_, statErr := os.Stat(name)
	switch hasDirectory := strings.ContainsAny(name, `:\/`); {
	case errors.Is(err, exec.ErrDot):
		e.Err = fmt.Errorf(`not found in PATH; for the one in this directory, write .\%s`, name)
	case hasDirectory && statErr == nil:
		e.Code = CodeNotExecutable
		e.Err = errNoProgram
	case strings.ContainsAny(name, " \t|&<>"):
		e.Err = errors.New(`not found; for a shell command, write -- cmd /c "COMMAND"`)
	case hasDirectory:
		e.Err = errors.New("no such file")
	default:
		e.Err = errors.New("not found in PATH")
	}
	return e
}

var errNoProgram = errors.New("not a program or a batch file; a script needs its interpreter, as in -- powershell -File SCRIPT")

// explain says why Windows did not start a file that exists.
func (command) explain(errno syscall.Errno) error {
	if errno == windows.ERROR_BAD_EXE_FORMAT {
		return errNoProgram
	}
	return errno
}

// batchLine returns the command line that runs a batch file. cmd.exe has its own parsing rules: with the usual quoting
// for programs, the argument a&b would run the command b. batchLine refuses words that no quoting can protect.
func batchLine(words []string) (string, error) {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(`-_.:/\+`, r)
	}
	quoted := make([]string, len(words))
	for i, word := range words {
		what := fmt.Sprint("argument ", i) // Errors must not quote the argument, which may be a secret.
		if i == 0 {
			what = "its path"
		}
		switch {
		case strings.ContainsAny(word, "%\"\r\n"):
			return "", fmt.Errorf(`%s has %%, " or a line break, which cmd.exe would interpret; `+
				`pass such text in a variable of the environment`, what)
		case word != "" && !strings.ContainsFunc(word, special):
			quoted[i] = word
		case strings.HasSuffix(word, `\`): // a program to which the batch file passes it would read \" as a quote in the text
			return "", fmt.Errorf(`%s needs quotes and ends with \, which a batch file cannot pass on; `+
				`leave out the last \`, what)
		default:
			quoted[i] = `"` + word + `"`
		}
	}

	// The option /d skips AutoRun commands, /v:off makes "!" an ordinary character, and /s removes only the outer
	// quotes.
	line := `cmd.exe /d /v:off /s /c "` + strings.Join(quoted, " ") + `"`
	if n := len(utf16.Encode([]rune(line))); n > maxBatchLine {
		return "", fmt.Errorf("its command line has %d characters, and cmd.exe takes %d", n, maxBatchLine)
	}
	return line, nil
}
