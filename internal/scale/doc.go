// Package scale is empty: the code is in internal/testkit/scale. The tests of released modules import this path, so
// without it go mod tidy would fail for a program that has such a module and a newer core.
package scale
