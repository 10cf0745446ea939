package main

import (
	"flag"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" { // a benchmark reports the size of the heap
		testheap.Pad(16 << 20)
	}
	m.Run()
}
