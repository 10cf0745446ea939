// Package ports reserves TCP ports on loopback, for tests and benchmarks.
//
// A port that a test finds by listening and closing is free for all. So is the port of a server that
// has stopped. The kernel may give it to another listener, or to a connection as its own end.
//
// A reserved port goes to nobody else, not even in another process. A server may listen on it, stop,
// and listen again. While no server listens, connections to it are refused.
package ports

import (
	"fmt"
	"io"
	"net"
	"testing"
)

// Reserve returns an address that stays reserved until the end of the test.
func Reserve(t testing.TB) string {
	t.Helper()
	var set Set
	address, err := set.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(set.Release)
	return address
}

// Set holds reservations. The zero value is empty. A Set is not safe for concurrent use.
type Set struct{ held []io.Closer }

// Reserve returns an address that stays reserved until Release, or until the process ends.
func (s *Set) Reserve() (string, error) {
	port, holder, err := reserve()
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	s.held = append(s.held, holder)
	return loopback(port), nil
}

// Release ends all reservations of the set.
func (s *Set) Release() {
	for _, holder := range s.held {
		holder.Close()
	}
	s.held = nil
}

func loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// By default no kernel picks a port in this range by itself. Chromium refuses port 10080.
const firstAgreed, lastAgreed = 10_100, 32_000

// reserveByAgreement works on all systems, but binds only the users of this package. They agree that
// the UDP port of the same number is the lock for a TCP port.
func reserveByAgreement() (port int, holder io.Closer, err error) {
	for port = firstAgreed; port <= lastAgreed; port++ {
		holder, err = lockIfFree(loopback(port))
		if err == nil {
			return port, holder, nil
		}
	}
	return 0, nil, fmt.Errorf("none from %d to %d is free: %w", firstAgreed, lastAgreed, err)
}

func lockIfFree(address string) (io.Closer, error) {
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return nil, err
	}
	probe, err := net.Listen("tcp", address)
	if err != nil {
		lock.Close()
		return nil, err
	}
	probe.Close()
	return lock, nil
}
