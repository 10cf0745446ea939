// Package sockets opens the TCP connections of the command, the client and the members.
//
// A test can put a network in memory in their place. It then runs whole commands in the fake time of testing/synctest,
// which stands still while a goroutine waits for a real socket.
package sockets

import (
	"context"
	"net"
	"sync/atomic"
)

// Network stands in for that of the operating system.
type Network interface {
	Listen(address *net.TCPAddr) (net.Listener, error)
	Dial(address string) (net.Conn, error)
}

var replacement atomic.Pointer[Network]

// Replace makes the whole process use n, until the caller calls restore.
func Replace(n Network) (restore func()) {
	replacement.Store(&n)
	return func() { replacement.Store(nil) }
}

// Listen is [net.Listen].
func Listen(address *net.TCPAddr) (net.Listener, error) {
	if n := replacement.Load(); n != nil {
		return (*n).Listen(address)
	}
	return net.Listen("tcp", address.String())
}

// Dial is [net.Dialer.DialContext].
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if n := replacement.Load(); n != nil {
		return (*n).Dial(address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}
