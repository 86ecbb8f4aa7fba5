package rows

import (
	"encoding/binary"
	"slices"
	"sync"
)

// Row has the values of a row, one for each column. It is immutable once it is stored.
type Row []any

// Database has the rows of one node.
type Database struct {
	mu         sync.Mutex
	catalog    *Catalog
	generation int64 // increases when the catalog changes
	heaps      map[int]*heap
	rowVersion uint64
	sequence   int64 // the number of the last commit
	snapshots  map[int64]int
	stale      map[place]struct{} // records with old versions that an open snapshot may need
	nextRow    uint64
	log        []Record // empty unless KeepLog was called
	logging    bool
	start      int64  // the sequence number before the first record of the log
	term       uint64 // the current term, which its own commits get
	demoted    bool
}

// heap has the rows of one table.
type heap struct {
	records map[string]*record
	order   []string // keys, sorted
}

// record has all versions of the row with one key.
type record struct {
	committed []version // oldest first; the last one is current
	writer    *Tx       // the transaction that wrote pending
	pending   Row       // uncommitted; nil = deleted
}

type version struct {
	sequence int64
	row      Row // nil = deleted
}

func (r *record) at(sequence int64) Row {
	for _, version := range slices.Backward(r.committed) {
		if version.sequence <= sequence {
			return version.row
		}
	}
	return nil
}

func (r *record) seenBy(tx *Tx) Row {
	switch {
	case tx != nil && r.writer == tx:
		return r.pending
	case len(r.committed) == 0:
		return nil
	}
	return r.committed[len(r.committed)-1].row
}

// firstRowVersion is where SQL Server's counter starts in a new database.
const firstRowVersion = 2000

// New returns an empty database.
func New() *Database {
	return &Database{catalog: newCatalog(), heaps: map[int]*heap{}, rowVersion: firstRowVersion,
		snapshots: map[int64]int{}, stale: map[place]struct{}{}}
}

// DrawRowVersion returns the next value of the database's counter.
func (d *Database) DrawRowVersion() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rowVersion++
	return d.rowVersion
}

// ReturnRowVersion returns an unused value to the counter, unless another one was drawn since.
func (d *Database) ReturnRowVersion(v uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rowVersion == v {
		d.rowVersion--
	}
}

// LastRowVersion returns the value that was drawn last, even if its transaction has not committed.
func (d *Database) LastRowVersion() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rowVersion
}

// RowVersionBytes converts a value of the counter for storing in a column.
func RowVersionBytes(v uint64) []byte { return binary.BigEndian.AppendUint64(nil, v) }

// Catalog returns the committed catalog, and a number that increases when it changes.
func (d *Database) Catalog() (*Catalog, int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.catalog, d.generation
}

// Snapshot lets a statement read the rows as they were after a certain commit. The versions that it needs are kept
// until Close.
type Snapshot struct {
	d        *Database
	sequence int64
}

// Snapshot returns a snapshot of the committed rows.
func (d *Database) Snapshot() *Snapshot {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.snapshots[d.sequence]++
	return &Snapshot{d: d, sequence: d.sequence}
}

// Close releases the versions.
func (s *Snapshot) Close() {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if s.d.snapshots[s.sequence]--; s.d.snapshots[s.sequence] > 0 {
		return
	}
	delete(s.d.snapshots, s.sequence)
	for p := range s.d.stale {
		s.d.clean(p)
	}
}

// Get returns a row as the transaction sees it: with its own change, or as committed (in the snapshot, if there is
// one). tx may be nil. Get returns nil if there is no row.
func (d *Database) Get(tx *Tx, s *Snapshot, table int, key string) Row {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.heaps[table]
	if h == nil {
		return nil
	}
	r := h.records[key]
	if r == nil {
		return nil
	}
	if s != nil && (tx == nil || r.writer != tx) {
		return r.at(s.sequence)
	}
	return r.seenBy(tx)
}

// Dirty returns a row as it was written last, committed or not.
func (d *Database) Dirty(table int, key string) Row {
	d.mu.Lock()
	defer d.mu.Unlock()
	if h := d.heaps[table]; h != nil && h.records[key] != nil {
		return h.records[key].seenBy(h.records[key].writer)
	}
	return nil
}

// Next returns the first key after the given one. Keys of deleted and uncommitted rows may be among them, so call Get
// to see whether the reader has a row there.
func (d *Database) Next(table int, after string, begin bool) (string, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.heaps[table]
	if h == nil {
		return "", false
	}
	i, found := slices.BinarySearch(h.order, after)
	if begin {
		i = 0
	} else if found {
		i++
	}
	if i >= len(h.order) {
		return "", false
	}
	return h.order[i], true
}

// Rows returns all committed rows of a table, for tests.
func (d *Database) Rows(table int) []Row {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []Row
	if h := d.heaps[table]; h != nil {
		for _, key := range h.order {
			if row := h.records[key].seenBy(nil); row != nil {
				all = append(all, row)
			}
		}
	}
	return all
}

// NewRowKey returns a key for a row of a table without a primary key.
func (d *Database) NewRowKey() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.nextRow++
	return string(binary.BigEndian.AppendUint64(nil, d.nextRow))
}

func (d *Database) heap(table int) *heap {
	h := d.heaps[table]
	if h == nil {
		h = &heap{records: map[string]*record{}}
		d.heaps[table] = h
	}
	return h
}

func (h *heap) record(key string) *record {
	r := h.records[key]
	if r == nil {
		r = &record{}
		h.records[key] = r
		i, _ := slices.BinarySearch(h.order, key)
		h.order = slices.Insert(h.order, i, key)
	}
	return r
}

// clean removes versions that no snapshot needs, and the record if it is empty then.
func (d *Database) clean(p place) {
	h := d.heaps[p.table]
	if h == nil || h.records[p.key] == nil {
		delete(d.stale, p)
		return
	}
	r := h.records[p.key]
	oldest := d.sequence
	for s := range d.snapshots {
		oldest = min(oldest, s)
	}
	for len(r.committed) > 1 && r.committed[1].sequence <= oldest {
		r.committed = r.committed[1:]
	}
	if len(r.committed) == 1 && r.committed[0].row == nil && r.committed[0].sequence <= oldest {
		r.committed = nil
	}
	if deleted := len(r.committed) == 1 && r.committed[0].row == nil; len(r.committed) > 1 || deleted {
		d.stale[p] = struct{}{}
		return
	}
	delete(d.stale, p)
	if len(r.committed) == 0 && r.writer == nil {
		delete(h.records, p.key)
		if i, found := slices.BinarySearch(h.order, p.key); found {
			h.order = slices.Delete(h.order, i, i+1)
		}
	}
}

// Present reports whether a row with this key exists or may still exist: it is committed, or a transaction has written
// or deleted it and not committed yet.
func (d *Database) Present(table int, key string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.heaps[table]
	if h == nil {
		return false
	}
	r := h.records[key]
	return r != nil && (r.writer != nil || r.seenBy(nil) != nil)
}
