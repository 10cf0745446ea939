// Package memnet is a network in memory, for tests that run whole servers in the fake time of testing/synctest.
package memnet

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
)

// Network is a sockets.Network. The zero value has no listeners.
type Network struct {
	listeners sync.Map // by address
}

type listener struct {
	of      *Network
	address *net.TCPAddr
	conns   chan net.Conn
	closed  chan struct{}
}

func (n *Network) Listen(address *net.TCPAddr) (net.Listener, error) {
	l := &listener{of: n, address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
	if _, isTaken := n.listeners.LoadOrStore(address.String(), l); isTaken {
		return nil, syscall.EADDRINUSE
	}
	return l, nil
}

func (n *Network) Dial(address string) (net.Conn, error) {
	refusal := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	found, ok := n.listeners.Load(address)
	if !ok {
		return nil, refusal
	}
	l := found.(*listener)
	near, far := net.Pipe()
	select {
	case l.conns <- pipe{far, l.address}:
		return pipe{near, l.address}, nil
	case <-l.closed:
		return nil, refusal
	}
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	if l.of.listeners.CompareAndDelete(l.address.String(), l) {
		close(l.closed)
	}
	return nil
}

// pipe has the addresses and the errors of a socket on loopback.
type pipe struct {
	net.Conn
	address *net.TCPAddr
}

func (p pipe) LocalAddr() net.Addr  { return p.address }
func (p pipe) RemoteAddr() net.Addr { return p.address }

func (p pipe) Read(data []byte) (int, error) {
	n, err := p.Conn.Read(data)
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}
