// Package testheap makes the garbage collector run less often in a test binary.
package testheap

import "runtime"

var padding []byte

// Pad adds size bytes to the heap that nobody touches, so they take no memory. Call it in TestMain.
//
// Most tests allocate much and keep little. With such a small heap the collector runs all the time, and
// returns pages to the system that the next test needs again. A higher GOGC would help too, but it would
// multiply the heap of the few large tests.
func Pad(size int) {
	padding = make([]byte, size)
	runtime.KeepAlive(padding)
}
