//go:build !linux && !darwin

package clock

import "time"

// suspendedBounds returns zero, because this system has no clock from which to compute the suspended time. Here only
// the wall clock shows that the machine was suspended.
func suspendedBounds() (low, high time.Duration) { return 0, 0 }
