// Package scale has the flag -scale, which sets how much the heavy tests do:
//
//	go test ./fuzz -scale ci
//
// The variable TEST_SCALE sets the flag's default. It serves `go test ./...`, where not every
// package has the flag.
package scale

import (
	"cmp"
	"flag"
	"os"
	"testing"
)

// Level is a value of the flag.
type Level uint8

// The levels.
const (
	Quick Level = iota // the default and the gate, and small enough for -race
	Test               // used by the mutants
	CI                 // used by .ci/nightly: minutes
	Long               // hours
)

var names = [...]string{"quick", "test", "ci", "long"}

// String returns the value of the flag.
func (l Level) String() string { return names[l] }

var asked = flag.String("scale", cmp.Or(os.Getenv("TEST_SCALE"), Quick.String()), "how much the heavy tests do: quick, test, ci or long")

// Of returns the level that the flag sets.
func Of(t testing.TB) Level {
	t.Helper()
	for l, name := range names {
		if *asked == name {
			return Level(l)
		}
	}
	t.Fatalf("-scale or TEST_SCALE is %q, want quick, test, ci or long", *asked)
	return Quick
}

// Pick returns the argument for the level that the flag sets.
func Pick[T any](t testing.TB, quick, test, ci, long T) T {
	t.Helper()
	return [...]T{quick, test, ci, long}[Of(t)]
}
