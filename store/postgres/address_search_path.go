package postgres

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/aaravsoft/leasehold/store"
)

var errSearchPath = fmt.Errorf("%w search_path in the connection string, PGOPTIONS or a service file: "+
	"it names a schema, but does not choose the lock table, so all tenants of the database would share their locks and jobs; "+
	"for separate locks, pass the tenant's schema as --schema (in Go, Config.Schema); "+
	"to share the locks, or to keep the existing locks and history, pass --schema %[2]s (in Go, Schema: %[2]q)",
	store.ErrInvalid, dialect.DefaultSchema)

// checkSearchPath returns an error if a search_path seems to separate tenants, unless cfg chooses the lock table. Using the
// path instead would move the locks of running programs. settings are the driver's run-time parameters, which include
// PGOPTIONS and those of a service.
func checkSearchPath(settings map[string]string, cfg Config) error {
	if !cfg.choosesTable() && separatesTenants(searchPath(settings)) {
		return errSearchPath
	}
	return nil
}

// searchPathOption matches a search_path in the parameter options, in which a backslash escapes a space.
var searchPathOption = regexp.MustCompile(`(?i)(?:^|\s)(?:-c\s*|--)search[_-]path=((?:\\.|\S)*)`)

// searchPath returns the search_path that a session would start with, or "" if settings have none. The server applies the
// options from left to right, and then the other parameters.
func searchPath(settings map[string]string) (path string) {
	for key, value := range settings {
		if strings.EqualFold(key, "search_path") {
			return value
		}
	}
	for _, option := range searchPathOption.FindAllStringSubmatch(settings["options"], -1) {
		path = escaped.ReplaceAllString(option[1], "$1")
	}
	return path
}

// separatesTenants reports whether a search_path has a schema that other programs in the database may not share.
func separatesTenants(path string) bool {
	common := []string{"", dialect.DefaultSchema, "pg_catalog", "pg_temp"}

	var schemas []string
	for entry := range strings.SplitSeq(path, ",") {
		entry = strings.TrimSpace(entry)
		if !strings.HasPrefix(entry, `"`) {
			entry = strings.ToLower(entry)
		}
		if schema := strings.Trim(entry, `"'`); !slices.Contains(common, schema) {
			schemas = append(schemas, schema)
		}
	}

	onlyPublic := slices.Equal(schemas, []string{"public"})
	serverDefault := slices.Equal(schemas, []string{"$user", "public"})
	return len(schemas) > 0 && !onlyPublic && !serverDefault
}
