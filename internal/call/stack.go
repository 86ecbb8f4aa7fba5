package call

// GrowStack makes room for a call to a store on a new goroutine. Otherwise the stack would be doubled several times, and
// all its frames moved each time, which takes a quarter of a lock's processor time.
func GrowStack() { occupy(0) }

// occupy has a frame that needs a stack of 8 KB. Its argument keeps the compiler from removing the frame.
//
//go:noinline
func occupy(i int) byte {
	if i > 0 {
		var frame [5000]byte
		return frame[i]
	}
	return 0
}
