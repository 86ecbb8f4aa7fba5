package queue

import (
	"slices"
	"time"
)

// Beat aligns the polls for all the names that a process waits for, because a store can batch only requests that arrive
// together. The zero value is ready to use.
//
// A Beat only moves polls to an earlier time, so it never delays an acquisition. Each process has its own Beat, so
// different processes do not poll at the same moment.
type Beat struct {
	planned []time.Time // sorted
}

// join returns when to send a poll that is due at the given time. The poll joins the last one that is planned before
// it, provided that it still waits for two fifths of its interval. For example, a poll that is due in 100 ms joins one
// in 60 ms, but not one in 30 ms. If the threshold were a half, two groups that are half an interval apart would never
// merge.
func (b *Beat) join(now, due time.Time) time.Time {
	if b == nil {
		return due
	}

	past, _ := slices.BinarySearchFunc(b.planned, now, time.Time.Compare)
	b.planned = b.planned[past:]

	i, found := slices.BinarySearchFunc(b.planned, due, time.Time.Compare)
	if found {
		return due
	}
	minWait := due.Sub(now) * 2 / 5
	if i > 0 && b.planned[i-1].Sub(now) >= minWait {
		return b.planned[i-1]
	}

	b.planned = slices.Insert(b.planned, i, due)
	return due
}
