// Package proc reads the counters that Linux keeps for this process.
package proc

import (
	"fmt"
	"os"
	"strings"
)

// Read returns the bytes that the process has read, also from the page cache.
func Read() (float64, error) { return field("/proc/self/io", "rchar:") }

// Written returns the bytes that the process has passed to write calls.
func Written() (float64, error) { return field("/proc/self/io", "wchar:") }

// PeakResident returns the most bytes that the process has had in memory, with its code and its mapped files.
func PeakResident() (float64, error) {
	kib, err := field("/proc/self/status", "VmHWM:")
	return kib * 1024, err
}

func field(path, name string) (float64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), name)
	var value float64
	if _, err := fmt.Sscan(rest, &value); err != nil {
		return 0, fmt.Errorf("%s: %s %w", path, name, err)
	}
	return value, nil
}
