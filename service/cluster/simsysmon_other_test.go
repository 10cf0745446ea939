//go:build !linux

package cluster_test

import (
	"errors"
	"os"
)

// sysmon works only on Linux: see simsysmon_linux_test.go.
type sysmon struct{}

func findSysmon() (*sysmon, error) { return nil, errors.ErrUnsupported }

func (*sysmon) close()         {}
func (*sysmon) lull() error    { return errors.ErrUnsupported }
func (*sysmon) hasSlept() bool { return false }

type quietStdout struct{}

func (quietStdout) Write(p []byte) (int, error) { return os.Stdout.Write(p) }
