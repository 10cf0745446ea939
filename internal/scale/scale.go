// Package scale has the flag -scale, which sets how much the heavy tests do:
//
//	go test ./fuzz -scale ci
//
// docs/testing.md says how long `go test ./...` takes with the default.
package scale

import (
	"flag"
	"testing"
)

// Level is a value of the flag.
type Level uint8

// The levels.
const (
	Quick Level = iota // the default with -race, which makes tests ten times slower
	Test               // the default without -race
	CI                 // used by .ci/run: minutes
	Long               // hours
)

var names = [...]string{"quick", "test", "ci", "long"}

// String returns the value of the flag.
func (l Level) String() string { return names[l] }

var asked = flag.String("scale", "", "how much the heavy tests do: quick, test, ci or long; the default is test, or quick with -race")

// Of returns the level that the flag sets.
func Of(t testing.TB) Level {
	t.Helper()
	for l, name := range names {
		if *asked == name {
			return Level(l)
		}
	}
	if *asked != "" {
		t.Fatalf("-scale is %q, want quick, test, ci or long", *asked)
	}
	if Race {
		return Quick
	}
	return Test
}

// Pick returns the argument for the level that the flag sets.
func Pick[T any](t testing.TB, quick, test, ci, long T) T {
	t.Helper()
	return [...]T{quick, test, ci, long}[Of(t)]
}
