package wal

import (
	"runtime"
	"testing"
)

// TestMain pads the heap with memory that nobody touches. Most tests have a small heap, and make many
// files in memory. The collector would run after every few of them, and return their pages to the system.
func TestMain(m *testing.M) {
	padding := make([]byte, 64<<20)
	m.Run()
	runtime.KeepAlive(padding)
}
