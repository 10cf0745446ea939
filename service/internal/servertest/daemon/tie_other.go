//go:build !linux

package daemon

import "os/exec"

// tieToThread does nothing on this system.
func tieToThread(*exec.Cmd) {}
