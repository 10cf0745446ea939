//go:build !linux

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "faults: the rig needs the namespaces of Linux")
	os.Exit(2)
}
