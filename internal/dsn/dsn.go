// Package dsn checks the addresses of stores, for the stores and for the command line.
//
// Drivers ignore much of what they do not understand, so an address can lead to another database than it says. Two
// programs would then hold the same lock. This package refuses such an address. It never repairs one, because older
// programs with the same address would stay in the other database.
//
// No error and no warning shows the value of a parameter, or a name that may be a part of a password.
package dsn

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/aaravsoft/leasehold/store"
)

// Dialect is how the driver of one kind of server reads addresses.
type Dialect struct {
	Form     string // the right form, for messages
	schemes  []string
	prefix   string          // may stand before a scheme
	keys     []string        // the parameters that the driver reads
	spelling map[role]string // how to say it to this driver

	userKey, hostKey string   // the parameters that can replace these parts of a URL
	serverKeys       []string // the parameters that name a server
	serverVars       []string // the environment variables that do
	wrongPlaces      forms    // of what follows the login: the host, and the path with its slash

	pathIsDatabase bool // otherwise it is an instance
	refusesRepeats bool // otherwise the last value of a parameter counts

	// netURL: the driver uses package url. A # ends the address, a plus is a blank, and a parameter with a ; or a
	// wrong % is dropped without a word.
	netURL bool

	// libpq: the driver trims the parts of a URL, allows a ? in the password, knows ssl=true and options, and passes
	// unknown parameters on to the server.
	libpq bool
}

var dialects = []*Dialect{Postgres, SQLServer, MySQL}

// Of returns the dialect that the scheme of an address names, in any case, or nil.
func Of(address string) *Dialect {
	for _, d := range dialects {
		scheme, _, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(Trim(address)), d.prefix), ":")
		if slices.Contains(d.schemes, scheme) {
			return d
		}
	}
	return nil
}

// Trim cuts off what editors, env files and echo put around a text: white space, and a byte order mark.
func Trim(s string) string { return strings.TrimFunc(s, padding) }

func padding(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' }

// IsURL reports whether the driver reads an address as a URL, once it is trimmed.
func (d *Dialect) IsURL(address string) bool {
	scheme, _, found := strings.Cut(Trim(address), "://")
	return found && slices.Contains(d.schemes, strings.TrimPrefix(scheme, d.prefix))
}

// Refuse returns an error of class [store.ErrInvalid] that says what is wrong with an address, and shows the right form.
func (d *Dialect) Refuse(format string, args ...any) error {
	return fmt.Errorf("%w connection string (not shown, it may hold a password): %s; the form is %s",
		store.ErrInvalid, fmt.Sprintf(format, args...), d.Form)
}

// forms are shapes of a text, each with what is wrong with it.
type forms []struct {
	pattern *regexp.Regexp
	problem string
}

// problem returns that of the first form that matches, or "".
func (f forms) problem(text string) string {
	for _, form := range f {
		if form.pattern.MatchString(text) {
			return form.problem
		}
	}
	return ""
}

// foreignForms are addresses that neither driver understands. They would read them as parameters with odd names.
var foreignForms = forms{
	{regexp.MustCompile(`^$`), "it is empty"},
	{regexp.MustCompile(`\x00`), "it has NUL bytes, as UTF-16 does: save it as UTF-8"},
	{regexp.MustCompile("^[\"'`“‘]"), "it is in quotes: remove them"},
	{regexp.MustCompile(`^(\$[{(A-Z]|%\w+%|\{\{)`), "it is the name of a variable, not its value"},
	{regexp.MustCompile(`^(export )?(?i:[\w.]*(url|uri|dsn|store|string))=["']?[a-z+:]+://|^[A-Z]+_[A-Z_]+=["']?[a-z+:]+://`), "it begins with the name of a variable: remove that and the ="},
	{regexp.MustCompile(`(?i)^(jdbc|r2dbc):`), "it is a URL for JDBC or R2DBC"},
	{regexp.MustCompile(`^\w+\+\w+://`), "its scheme names a driver, as for SQLAlchemy: remove the + and that name"},
	{regexp.MustCompile(`^\w*[A-Z]\w*://`), "its scheme has capital letters"},
	{regexp.MustCompile(`^[\w.:-]+://|^(sqlite3|file):[^=;]*(\?|$)`), "it has the wrong scheme"},
	{regexp.MustCompile(`(?i)^(sqlserver|postgres|postgresql|mysql|mariadb):`), "the // after its scheme is missing"},
	{regexp.MustCompile(`^[^=;]*[\s"'<(](postgres|postgresql|sqlserver|mysql|mariadb)://`), "it has other text before the URL, such as a command or a bracket: give only the URL"},
	{regexp.MustCompile(`^[^=;]*([@/?]|$)`), "it has no scheme"},
}

// Foreign says what is wrong with an address that is not a URL of the driver. It returns "" for a list of key=value.
func Foreign(address string) string { return foreignForms.problem(Trim(address)) }

// WhyNoURL says what is wrong with an address where only a URL will do.
func WhyNoURL(address string) string {
	return cmp.Or(Foreign(address), "it is a list of key=value, not a URL")
}

// Warning is about a part of an address that does no harm, but does not do what its author expects.
func Warning(found, remedy string) store.Finding {
	return store.Finding{Check: "address", Found: found, Remedy: remedy}
}

// AnyCertificate is the warning about a mode that checks only who has signed a certificate, if the address names no
// authority. The servers' own clients refuse that. file is the parameter for the authority.
func AnyCertificate(file, stricterMode string) store.Finding {
	return Warning("without "+file+", the server may show a certificate for any host, from any authority that the system trusts",
		"name the server's authority with "+file+"=FILE, or write "+stricterMode)
}

// Warnings are what a store has noticed when it was opened.
type Warnings []store.Finding

// Add adds the warnings that are new. The addresses of replicas often repeat that of the store.
func (w *Warnings) Add(more ...store.Finding) {
	for _, f := range more {
		if !slices.Contains(*w, f) {
			*w = append(*w, f)
		}
	}
}

// Advice returns the warnings for a [store.Adviser], one on each line.
func (w Warnings) Advice() string {
	lines := make([]string, len(w))
	for i, f := range w {
		lines[i] = f.Found + ": " + f.Remedy
	}
	return strings.Join(lines, "\n")
}
