package client_test

import (
	"bytes"
	"io"
	"math"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// direction is the way that bytes take through a proxy.
type direction int

const (
	up   direction = iota // to the server
	down                  // to the client
)

// proxy forwards TCP connections, and breaks them on demand.
type proxy struct {
	t       *testing.T
	address string

	mu     sync.Mutex
	links  []*link
	budget [2]int // bytes until the next cut
	cuts   int
}

// link is one connection through a proxy. The proxy's mutex guards holding and held.
type link struct {
	to      [2]net.Conn
	holding [2]bool
	held    [2][]byte
}

func newProxy(t *testing.T, target string) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &proxy{t: t, address: listener.Addr().String(), budget: [2]int{math.MaxInt, math.MaxInt}}
	t.Cleanup(func() {
		listener.Close()
		p.each(func(l *link) { l.close() })
	})
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				client.Close()
				continue
			}
			l := &link{to: [2]net.Conn{server, client}}
			p.mu.Lock()
			p.links = append(p.links, l)
			p.mu.Unlock()
			go p.forward(l, up)
			go p.forward(l, down)
		}
	}()
	return p
}

func (l *link) close() {
	l.to[up].Close()
	l.to[down].Close()
}

func (p *proxy) forward(l *link, d direction) {
	for buffer := make([]byte, 32<<10); ; {
		n, err := l.to[1-d].Read(buffer)
		p.mu.Lock()
		holding := l.holding[up] || l.holding[down]
		if l.holding[d] {
			l.held[d], n = append(l.held[d], buffer[:n]...), 0
		}
		if p.budget[d] -= n; p.budget[d] < 0 {
			n, err = n+p.budget[d], io.EOF
			p.budget[d] = math.MaxInt
			p.cuts++
		}
		p.mu.Unlock()
		l.to[d].Write(buffer[:n])
		if err != nil {
			if !holding {
				l.close()
			}
			return
		}
	}
}

func (p *proxy) each(do func(*link)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		do(l)
	}
}

// cutAfter closes the connection that carries byte number n from now, and drops that byte.
func (p *proxy) cutAfter(d direction, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.budget[d] = n
}

func (p *proxy) counts() (connections, cuts int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.links), p.cuts
}

// hold makes the present connections keep all further bytes in one direction.
func (p *proxy) hold(d direction) { p.each(func(l *link) { l.holding[d] = true }) }

// awaitHeld waits until the client has sent text on a held connection.
func (p *proxy) awaitHeld(text string) {
	await(p.t, func() (found bool) {
		p.each(func(l *link) { found = found || bytes.Contains(l.held[up], []byte(text)) })
		return found
	})
}

// hangUp closes the client's side of the present connections.
func (p *proxy) hangUp() { p.each(func(l *link) { l.to[down].Close() }) }

// deliver sends the held requests, and waits until the server has answered with text.
func (p *proxy) deliver(text string) {
	p.each(func(l *link) {
		if l.holding[up] {
			l.holding[down] = true
			l.to[up].Write(l.held[up])
		}
	})
	await(p.t, func() (found bool) {
		p.each(func(l *link) { found = found || bytes.Contains(l.held[down], []byte(text)) })
		return found
	})
}
