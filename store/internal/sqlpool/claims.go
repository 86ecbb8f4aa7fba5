package sqlpool

import (
	"errors"

	"golang.org/x/sync/errgroup"

	"github.com/aaravsoft/leasehold/store"
)

// Each calls f for each index in some, with at most limit calls running at a time.
func Each(some []int, limit int, f func(i int)) {
	if len(some) == 1 {
		f(some[0])
		return
	}

	var group errgroup.Group
	group.SetLimit(limit)
	for _, i := range some {
		group.Go(func() error {
			f(i)
			return nil
		})
	}

	_ = group.Wait()
}

// Results returns the results of a Renew or Release. If only one claim was valid and its statement failed, that error
// becomes the error of the whole call.
func Results(results []store.Result, valid []int) ([]store.Result, error) {
	if len(valid) == 1 {
		if err := results[valid[0]].Err; err != nil && !errors.Is(err, store.ErrLost) {
			return nil, err
		}
	}
	return results, nil
}
