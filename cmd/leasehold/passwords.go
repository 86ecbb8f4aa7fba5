package main

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/aaravsoft/leasehold/cmd/leasehold/internal/address"
)

// This file keeps a password on the command line out of the messages, and out of the lock table.

// isStoreWithPassword reports whether an argument is a value for --store that contains a password.
func isStoreWithPassword(arg string) bool { return address.IsServer(arg) && address.HasPassword(arg) }

// beforePassword matches an argument that may contain a password. Each alternative has one group, after which the
// password begins. The pattern matches too much rather than too little, because a match only shortens a message.
var beforePassword = regexp.MustCompile(`(?s)` + strings.Join([]string{
	`((?i:pass|pwd|secret|token|assertion|api_?key)\w*\s*=)`, // PGPASSWORD=… or Server=db;Pwd=…
	`(://[^\s:/]*:).*@`,                      // postgres://app:…@db
	`(\w:)\S*@(?:\w*\(|/)`,                   // app:…@tcp(db)/orders
	`(?:^|\s)(-[pP]|--(?:password|token)\s)`, // mysql -p… or sqlcmd -P …
	`\s(?:-u|--user)\s*[^\s:]*(:)`,           // curl -u app:…
}, "|"))

// hidePasswords makes every message cut off an argument where a password can begin. After a mistake in the command line,
// an error can quote any argument, and cron mails or logs that error.
func (a *app) hidePasswords() {
	texts := slices.Clone(a.args)
	for _, arg := range a.args {
		if _, value, _ := strings.Cut(arg, "="); strings.HasPrefix(arg, "-") {
			texts = append(texts, value) // an error about --flag=value repeats only the value
		}
	}

	// The longest comes first, because one text may be the beginning of another.
	slices.SortFunc(texts, func(x, y string) int { return cmp.Compare(len(y), len(x)) })
	for _, text := range texts {
		if safe := beforeAnyPassword(text); safe != text {
			a.notices.Hide(text, safe)
		}
	}
}

// beforeAnyPassword returns the beginning of a text that cannot contain a password.
func beforeAnyPassword(text string) string {
	if isStoreWithPassword(text) {
		return ""
	}
	if groups := beforePassword.FindStringSubmatchIndex(text); groups != nil {
		return text[:slices.Max(groups[2:])]
	}
	return text
}

// evidentPassword matches a connection string with a password, anywhere in a text. Unlike [beforePassword], it must not
// match an ordinary name or note.
var evidentPassword = regexp.MustCompile(strings.Join([]string{
	// redis://:…@cache, but not http://ci:8080,ada@example.com
	`://[^\s:/]*:\d*(?:[^\s\d/?#"',;)][^\s/?]*)?@`,

	// In the URL of a database, the password may also have an unescaped / or ?.
	`(?:postgres|postgresql|mysql|mariadb|sqlserver)://[^\s:/]*:[^\s\d]\S*@`,

	`\w:\S+@[\w-]*\(`, // app:…@tcp(db)/orders
	`\w:[^\s/]+@/\w`,  // app:…@/orders
	`(?:(?i:\w=.*\spassword\s*=\s*)|PASSWORD=|MYSQL_PWD=)\S`, // host=db password=… or PGPASSWORD=…
	`(?i:^(?:password=|pwd=[^/]).*[;\s]\w+=)`,                // password=… host=db
	`(?i:[;?&]\s*(?:password|pwd)\s*=\s*[^\s;&])`,            // Server=db; Pwd = …
}, "|"))

// hasPassword reports whether a text must not be stored.
func hasPassword(text string) bool {
	withoutDigests := strings.ReplaceAll(text, "@sha256:", " ") // in docker://app:v1@sha256:…, v1 is a tag
	return isStoreWithPassword(text) || evidentPassword.MatchString(withoutDigests)
}

// storedFlags are the flags whose values every reader of the lock table can see.
var storedFlags = []string{"metadata", "note", "instance", "schema", "table"}

// checkStored refuses to store a password. A subcommand that does not store its NAME accepts any name, because the table
// may already have it.
func checkStored(cmd *cobra.Command, args []string) error {
	if takesLock(cmd) && len(args) > 0 && hasPassword(args[0]) {
		return usagef("NAME contains a password, and names are stored and shown: choose another name")
	}

	for _, name := range storedFlags {
		if flag := cmd.Flags().Lookup(name); flag != nil && hasPassword(flag.Value.String()) {
			return usagef("--%s contains a password, and its value is stored and shown: leave the password out", name)
		}
	}
	return nil
}
