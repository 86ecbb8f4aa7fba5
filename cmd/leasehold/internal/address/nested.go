package address

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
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

	// Replaced is the [fingerprint] of the store that was exported to the runs, if Store is another one.
	Replaced string `json:",omitempty"`

	// Schema and Table are the flags of the innermost run.
	Schema, Table tableFlag

	// Replicas has the replicas of all runs, by the place of their store.
	Replicas map[string][]replica `json:",omitempty"`

	// Removed says which passwords the runs have kept out of the environment.
	Removed removedPasswords `json:",omitzero"`
}

// tableFlag is the --schema or the --table of a run.
type tableFlag struct {
	Value      string `json:",omitempty"`
	NotDefault bool   `json:",omitempty"`
}

// replica is a --replica of a run.
type replica struct {
	Address     string // without its password
	HadPassword bool   `json:",omitempty"`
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
	defaults := s.Server().Dialect
	e := enclosing{
		Store:    s.name,
		Schema:   newTableFlag(s.schema, cmp.Or(defaults.DefaultSchema, s.url.Database())),
		Table:    newTableFlag(s.table, defaults.DefaultTable),
		Replicas: map[string][]replica{},
		Removed:  s.removedPasswords(),
	}

	if exported, _ := s.env.Lookup(StoreVar); dsn.Trim(exported) != "" {
		meant := fingerprint(exported)
		if exported == outer.Store {
			meant = cmp.Or(outer.Replaced, meant)
		}
		if meant != fingerprint(s.name) {
			e.Replaced = meant
		}
	}

	maps.Copy(e.Replicas, outer.Replicas)
	delete(e.Replicas, place)
	for _, address := range s.replicas {
		safe, _ := withoutPassword(address) // Open has parsed it
		e.Replicas[place] = append(e.Replicas[place], replica{Address: safe, HadPassword: HasPassword(address)})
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

// fingerprint is like [placeOf], for a connection string that no store has accepted. A mistake in such a string can make
// its password a part of the place.
func fingerprint(target string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(placeOf(target))))
}

func newTableFlag(value, byDefault string) tableFlag {
	return tableFlag{Value: value, NotDefault: value != "" && value != byDefault}
}

// isRepeatedBy reports whether a nested call's flag only repeats this one.
func (f tableFlag) isRepeatedBy(value string) bool { return value != "" && value == f.Value }

// inheritedReplicas returns the replicas of the enclosing run on the same store. Without them, a failover could lose the
// locks of a nested call.
func (s *Settings) inheritedReplicas() (addresses []string, _ error) {
	for _, r := range s.enclosing().Replicas[s.url.Place()] {
		switch {
		case !r.HadPassword:
			addresses = append(addresses, r.Address)
		case s.mode != ReadOnly: // the store's password must not be sent in its place
			return nil, errorf("a replica of the enclosing run has a password of its own, which this call does not inherit: " +
				"repeat --replica for each node")
		}
	}
	return addresses, nil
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
			`for the store of that run, pass --store "$%[1]s", and repeat any --schema and --table; `+
			`for the other one, pass its --store, and its --password-file if it has one`, StoreVar)
	}

	namesSchema := s.flags.Changed("schema")
	namesTable := s.flags.Changed("table")
	lacksSchema := outer.Schema.NotDefault && !namesSchema
	lacksTable := outer.Table.NotDefault && !namesTable

	// A flag that only repeats that of the run does not say that the call means another table.
	choosesSchema := namesSchema && !outer.Schema.isRepeatedBy(s.schema)
	choosesTable := namesTable && !outer.Table.isRepeatedBy(s.table)
	if (lacksSchema || lacksTable) && !choosesSchema && !choosesTable {
		return errorf(`the enclosing run has --schema or --table, which this call does not inherit: ` +
			`repeat them, or pass --table "" for the default table`)
	}

	// PostgreSQL's store refuses a search_path unless the table is named. The run has done that, so a call that means the
	// default table does not have to.
	runNamesTable := outer.Schema.Value != "" || outer.Table.Value != ""
	meansDefault := s.schema == "" && s.table == ""
	if runNamesTable && meansDefault && s.Server() == drivers.Postgres {
		s.schema = dsn.Postgres.DefaultSchema
	}
	return nil
}
