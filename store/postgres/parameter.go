package postgres

import (
	"slices"
	"strconv"
	"time"

	"github.com/aaravsoft/leasehold/store"
)

// column returns one value of each element, for example as the array parameter of a statement.
func column[T, V any](list []T, value func(T) V) []V {
	values := make([]V, len(list))
	for i, element := range list {
		values[i] = value(element)
	}
	return values
}

// sparse is column for a value that is usually "". If it always is, the array is NULL, which costs nothing to send.
func sparse(claims []store.Claim, value func(store.Claim) string) []string {
	if !slices.ContainsFunc(claims, func(c store.Claim) bool { return value(c) != "" }) {
		return nil
	}
	return column(claims, value)
}

// unusualPlace returns the name of the claim's place, or "" if the server can derive it from the claim's name.
func unusualPlace(c store.Claim) string {
	if place := c.Place(); place[len(placePrefix):] != c.Name {
		return place
	}
	return ""
}

// setting returns a duration as the value of a setting.
func setting(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) + "ms" }

func nameOf(c store.Claim) string  { return c.Name }
func ownerOf(c store.Claim) string { return c.Owner }
func millisOf(c store.Claim) int64 { return c.TTL.Milliseconds() }
func waitedOf(c store.Claim) int64 { return max(c.Waited, 0).Milliseconds() }
