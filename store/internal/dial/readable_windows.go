package dial

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

var wsaPoll = windows.NewLazySystemDLL("ws2_32.dll").NewProc("WSAPoll")

// socketReadable polls the socket without blocking. WSAPoll always reports a closed or failed connection, even though
// only readable data is requested.
func socketReadable(socket uintptr) bool {
	const normalData = 0x100 // POLLRDNORM
	request := struct {      // WSAPOLLFD
		socket uintptr
		events int16
		_      int16
	}{socket: socket, events: normalData}
	ready, _, _ := wsaPoll.Call(uintptr(unsafe.Pointer(&request)), 1, 0)
	return int32(ready) > 0
}
