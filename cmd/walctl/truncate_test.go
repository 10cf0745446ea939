package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTruncateAndRotate(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := threeSegments(t)
		s := session(fsys, "truncate -n -before 4 log", "truncate log -json -before 4", "truncate -n -after 5 log",
			"truncate -after 5 log", "truncate -after 5 log", "truncate -before 1 log", "truncate -before 7 log", "truncate -after 2 log",
			"truncate log", "truncate -before 1 -after 2 log", "dump log", "rotate log", "rotate log -json", "truncate -before 6 log", "verify log")
		l := open(t, fsys)
		s += session(fsys, "truncate -before 6 log", "rotate log")
		require.NoError(t, l.Close())
		golden(t, "truncate", s)
	})
}
