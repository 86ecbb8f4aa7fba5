package humanize

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/aaravsoft/leasehold/store"
)

var slotName = regexp.MustCompile(`^(.+)(?: \(([1-9]\d{0,4})\)|/reader ([1-9]\d{0,4}))$`)

// SlotName returns the name of slot n of a semaphore. Slots are numbered from 1, and the first one has the semaphore's
// own name.
func SlotName(name string, n int) string {
	if n == 1 {
		return name
	}
	return fmt.Sprintf("%s (%d)", name, n)
}

// SlotNumber is the inverse of [SlotName]. It returns 0 if slot does not have the form of one of that semaphore's
// slots.
func SlotNumber(name, slot string) int {
	if slot == name {
		return 1
	}
	if parts := slotName.FindStringSubmatch(slot); parts != nil && parts[1] == name {
		if n, _ := strconv.Atoi(parts[2]); n > 1 && n <= store.MaxSurvey {
			return n
		}
	}
	return 0
}

// Slots holds the live leases of one semaphore, or those of the readers of one read-write lock.
type Slots struct {
	Name    string
	Taken   []store.Lease
	highest int
}

// SlotsIn groups leases into semaphores. The table does not mark slots, so SlotsIn goes by the names that package mutex
// gives them, and its result is suitable only for display.
func SlotsIn(leases []store.Lease) (all []*Slots) {
	byName, first := map[string]*Slots{}, map[string]store.Lease{}
	for _, l := range leases {
		first[l.Name] = l
	}
	for _, l := range leases {
		parts := slotName.FindStringSubmatch(l.Name)
		if parts == nil || l.Left <= 0 {
			continue
		}
		s := byName[parts[1]]
		if s == nil {
			s = &Slots{Name: parts[1]}
			if byName[s.Name], all = s, append(all, s); parts[2] != "" && first[s.Name].Left > 0 {
				s.Taken = append(s.Taken, first[s.Name]) // the first slot of a semaphore is its plain name
			}
		}
		n, _ := strconv.Atoi(parts[2] + parts[3])
		s.Taken, s.highest = append(s.Taken, l), max(s.highest, n)
	}
	return all
}

// Count describes how many slots are taken. The table shows only the highest slot in use, so the total is a lower
// bound.
func (s *Slots) Count() string {
	return fmt.Sprintf("%d of at least %d slots", len(s.Taken), max(s.highest, len(s.Taken)))
}

// NextInLine returns the next-waiter rows of the given locks, by name. It returns none if the store is not a
// [store.LineInspector].
func NextInLine(ctx context.Context, st store.Inspector, held []store.Lease) (map[string]store.Lease, error) {
	line, ok := st.(store.LineInspector)
	if !ok {
		return nil, nil
	}
	var names []string
	for _, l := range held {
		names = append(names, l.Name)
	}
	nextWaiters, err := line.NextInLine(ctx, names)
	for _, l := range held {
		if nextWaiters[l.Name].Owner == l.Owner { // the holder's own next-waiter row can outlast its grant
			delete(nextWaiters, l.Name)
		}
	}
	return nextWaiters, err
}
