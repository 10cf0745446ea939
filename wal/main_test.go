package wal

import (
	"runtime/debug"
	"testing"
)

// TestMain lets garbage lie for longer than usual. Most tests have a small heap, and make many
// files in memory. With the default, the collector would run after every few of them.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
