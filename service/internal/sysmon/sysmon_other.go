//go:build !linux

package sysmon

import (
	"errors"
	"os"
)

// Monitor cannot be found on this system.
type Monitor struct{}

func Find() (*Monitor, error) { return nil, errors.ErrUnsupported }

func (*Monitor) Close()         {}
func (*Monitor) Lull() error    { return errors.ErrUnsupported }
func (*Monitor) HasSlept() bool { return false }

// QuietStdout writes to the standard output.
type QuietStdout struct{}

func (QuietStdout) Write(p []byte) (int, error) { return os.Stdout.Write(p) }
