// Package environ reads and changes a copy of a process's environment.
package environ

import (
	"runtime"
	"slices"
	"strings"
)

// List is an environment in the form of [os.Environ], with entries such as "name=value".
type List []string

// Lookup returns the first value of a variable, as getenv does.
func (l List) Lookup(name string) (string, bool) {
	for _, entry := range l {
		if value, ok := valueOf(entry, name, runtime.GOOS); ok {
			return value, true
		}
	}
	return "", false
}

// With returns a copy in which the variable is set to value. Any earlier entries for the variable are removed.
func (l List) With(name, value string) List { return append(l.Without(name), name+"="+value) }

// Without returns a copy without the variable.
func (l List) Without(name string) List {
	return slices.DeleteFunc(append(List{}, l...), func(entry string) bool {
		_, ok := valueOf(entry, name, runtime.GOOS)
		return ok
	})
}

// valueOf returns the value of an entry if it has this name. Windows ignores the case of names.
func valueOf(entry, name, goos string) (string, bool) {
	key, value, assigns := strings.Cut(entry, "=")
	if goos == "windows" {
		return value, assigns && strings.EqualFold(key, name)
	}
	return value, assigns && key == name
}
