package server

import (
	"errors"
	"net"
	"sync"

	"github.com/tidemark/tidemark/service/engine"
)

// defaultConnections leaves descriptors for the logs, which could not begin a segment without one.
func defaultConnections() int {
	descriptors := maxDescriptors()
	return int(min(16_384, max(descriptors/2, descriptors-4*engine.MaxPartitions)))
}

// limited is a listener that shares a limit on connections with other listeners.
type limited struct {
	net.Listener
	slots  chan struct{}
	closed chan struct{}
	once   sync.Once
}

func limit(l net.Listener, slots chan struct{}) net.Listener {
	return &limited{Listener: l, slots: slots, closed: make(chan struct{})}
}

// Accept takes a slot only once it has a connection. Otherwise an idle listener would hold one.
func (l *limited) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &slotConn{conn, sync.OnceFunc(func() { <-l.slots })}
	select {
	case l.slots <- struct{}{}:
		return c, nil
	case <-l.closed:
		c.SetLinger(0) // a reset, as for the connections that were not accepted
		conn.Close()
		return nil, net.ErrClosed
	}
}

func (l *limited) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

type slotConn struct {
	net.Conn
	release func()
}

func (c *slotConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

func (c *slotConn) SetLinger(seconds int) error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.SetLinger(seconds)
	}
	return errors.ErrUnsupported
}

func (c *slotConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
