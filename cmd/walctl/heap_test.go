package main

import (
	"flag"
	"runtime"
	"testing"
)

// TestMain pads the heap with memory that nobody touches. The tests have a small heap and make much
// garbage, so the collector would run all the time.
func TestMain(m *testing.M) {
	flag.Parse()
	var padding []byte
	if flag.Lookup("test.bench").Value.String() == "" { // a benchmark reports the size of the heap
		padding = make([]byte, 16<<20)
	}
	m.Run()
	runtime.KeepAlive(padding)
}
