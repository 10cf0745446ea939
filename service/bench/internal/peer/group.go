package peer

import (
	"errors"
	"time"
)

// Group is the members of a cluster, or a single server.
type Group []*Process

// CPU returns the sum of the CPU times.
func (g Group) CPU() (sum time.Duration, err error) {
	for _, p := range g {
		t, err := p.CPU()
		if err != nil {
			return 0, err
		}
		sum += t
	}
	return sum, nil
}

// Written returns the bytes that the mean member has written to files so far. The kernel counts a
// page in full each time that it becomes dirty.
func (g Group) Written() (mean int64, err error) {
	for _, p := range g {
		n, err := p.counter("io", "write_bytes")
		if err != nil {
			return 0, err
		}
		mean += n / int64(len(g))
	}
	return mean, nil
}

// Explain adds the end of each member's output to an error. It returns nil for nil.
func (g Group) Explain(err error) error {
	for _, p := range g {
		err = p.Explain(err)
	}
	return err
}

// DiskBytes returns the space of the member that takes least, and of the one that takes most.
func (g Group) DiskBytes() (least, most int64, err error) {
	for i, p := range g {
		n, err := p.DiskBytes()
		if err != nil {
			return 0, 0, err
		} else if i == 0 {
			least = n
		}
		least, most = min(least, n), max(most, n)
	}
	return least, most, nil
}

// Stop stops the members one after the other.
func (g Group) Stop() (err error) {
	for _, p := range g {
		err = errors.Join(err, p.Stop())
	}
	return err
}

// Kill ends all members at once. After Stop it does nothing.
func (g Group) Kill() {
	for _, p := range g {
		p.Kill()
	}
}
