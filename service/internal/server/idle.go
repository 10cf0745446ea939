package server

import (
	"io"
	"net"
	"net/http"
	"time"
)

// goAway is the frame with which HTTP/2 begins a graceful close (RFC 9113, 6.8). It has the highest
// stream id and no error. So the client opens no more streams, and those under way stay valid.
const goAway = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x7f\xff\xff\xff" + "\x00\x00\x00\x00"

// idleness is the state of a connection without a call.
type idleness struct {
	until  time.Time
	warned bool // it has got goAway
}

func (s *Server) noteConnection(conn net.Conn, state http.ConnState) {
	s.mu.Lock()
	warned := s.mu.idle[conn].warned
	delete(s.mu.idle, conn)
	switch delete(s.mu.silent, conn); state {
	case http.StateIdle:
		s.mu.idle[conn] = idleness{until: time.Now().Add(s.config.Limits.Idle)}
	case http.StateNew:
		s.mu.silent[conn] = struct{}{}
		s.metrics.connections.Inc()
	case http.StateClosed:
		s.metrics.connections.Dec()
	}
	s.mu.Unlock()
	if warned { // net/http answers a request after this call, so goAway cannot land inside a frame
		c := socketOf(conn)
		c.leaving.Lock()
		defer c.leaving.Unlock()
	}
}

// closeIdle replaces the IdleTimeout of net/http. If an HTTP/2 connection ends during a call,
// Go 1.26 starts that timer once more, and the timer keeps the dead connection's buffers in memory.
//
// An HTTP/2 connection first gets goAway, and stays open for a request that has crossed that frame.
func (s *Server) closeIdle() {
	now, stall := time.Now(), s.config.Limits.Stall
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn, idle := range s.mu.idle {
		switch c := socketOf(conn); {
		case now.Before(idle.until):
		case idle.warned || c.http1.Load():
			delete(s.mu.idle, conn)
			go conn.Close() // TLS may wait to write its alert
		default:
			s.mu.idle[conn] = idleness{until: now.Add(stall / 10), warned: true}
			c.leaving.Lock()
			go func() {
				defer c.leaving.Unlock()
				conn.SetWriteDeadline(now.Add(stall)) // net/http sets its own for each write
				if _, err := io.WriteString(conn, goAway); err != nil {
					conn.Close()
				}
			}()
		}
	}
}
