//go:build !race

package scale

// Race reports whether the race detector is on.
const Race = false
