package address

import (
	"cmp"
	"encoding/json"
	"maps"
	"path/filepath"

	"github.com/aaravsoft/leasehold/internal/app/drivers"
	"github.com/aaravsoft/leasehold/internal/database/dsn"
)

// enclosingVar passes an [enclosing] from a run to the calls of leasehold in its command.
const enclosingVar = "LEASEHOLD_ENCLOSING"

// enclosing holds what a nested call must know about the runs around it, in addition to $LEASEHOLD_STORE. It contains no
// password.
type enclosing struct {
	// Store is the value that the innermost run has given $LEASEHOLD_STORE.
	Store string

	// Replaced identifies the store that $LEASEHOLD_STORE named before a run replaced it with its --store; see [placeOf].
	Replaced string `json:",omitempty"`

	// Schema and Table are those of the innermost run. Each is empty if it is the default.
	Schema string `json:",omitempty"`
	Table  string `json:",omitempty"`

	// Replicas holds the replicas of all enclosing runs, keyed by the result of [placeOf] for their store.
	Replicas map[string][]string `json:",omitempty"`
}

// enclosing reads enclosingVar. It returns the zero value if no run has started this process.
func (s *Settings) enclosing() (e enclosing) {
	text, _ := s.env.Lookup(enclosingVar)
	_ = json.Unmarshal([]byte(text), &e)
	return e
}

// forNested returns the value of enclosingVar for the command of a run in the open store.
func (s *Settings) forNested() string {
	outer := s.enclosing()
	place := placeOf(s.name)
	e := enclosing{Store: s.name, Replicas: map[string][]string{}}
	e.Schema, e.Table = s.unlessDefault()

	if exported, _ := s.env.Lookup(StoreVar); dsn.Trim(exported) != "" {
		meant := placeOf(exported)
		if exported == outer.Store {
			meant = cmp.Or(outer.Replaced, meant)
		}
		if meant != place {
			e.Replaced = meant
		}
	}

	maps.Copy(e.Replicas, outer.Replicas)
	delete(e.Replicas, place)
	for _, replica := range s.replicas {
		safe, _ := withoutPassword(replica) // Open has parsed it
		e.Replicas[place] = append(e.Replicas[place], safe)
	}

	text, _ := json.Marshal(e) // encoding strings cannot fail
	return string(text)
}

// placeOf returns a text that is equal for two connection strings if they differ only in their login or their tuning.
func placeOf(target string) string {
	const unknown = "unknown" // not the text itself, because a password could be anywhere in it

	target = drivers.AsURL(target)
	switch kind := drivers.Of(target); kind {
	case nil:
		return unknown
	case drivers.SQLite:
		path, err := drivers.Path(target)
		if err != nil {
			return unknown
		}
		path, _ = filepath.Abs(path)
		resolved, _ := filepath.EvalSymlinks(path) // empty if the file does not exist
		return "sqlite:" + cmp.Or(resolved, path)
	default:
		u, err := kind.ParseURL(target)
		if err != nil {
			return unknown
		}
		return u.Place()
	}
}

// unlessDefault returns the values of --schema and --table. It returns "" for a value that only spells out the default.
func (s *Settings) unlessDefault() (schema, table string) {
	defaults := s.Server().Dialect
	if s.schema != cmp.Or(defaults.DefaultSchema, s.url.Database()) {
		schema = s.schema
	}
	if s.table != defaults.DefaultTable {
		table = s.table
	}
	return schema, table
}

// checkNested refuses a call that inherits its store from a run, if it could mean two different lock tables. The call does
// not inherit the run's table, because that would move the locks of a script that means the default one.
func (s *Settings) checkNested() error {
	outer := s.enclosing()
	target, source := s.target()
	inherits := source == StoreVar && outer.Store != "" && target == outer.Store
	if !inherits {
		return nil
	}

	if outer.Replaced != "" && !s.AboutEnclosingLock {
		return errorf(`an enclosing run has replaced $%[1]s with its --store, so this call must name its store: `+
			`pass --store "$%[1]s" for the store of that run, or --store with the other one`, StoreVar)
	}

	namesSchema := s.flags.Changed("schema")
	namesTable := s.flags.Changed("table")
	lacksSchema := outer.Schema != "" && !namesSchema
	lacksTable := outer.Table != "" && !namesTable

	// A flag that only repeats that of the run does not say that the call means another table.
	choosesSchema := namesSchema && (outer.Schema == "" || s.schema != outer.Schema)
	choosesTable := namesTable && (outer.Table == "" || s.table != outer.Table)
	if (lacksSchema || lacksTable) && !choosesSchema && !choosesTable {
		return errorf(`the enclosing run has --schema or --table, which this call does not inherit: ` +
			`repeat them, or pass --table "" for the default table`)
	}
	return nil
}
