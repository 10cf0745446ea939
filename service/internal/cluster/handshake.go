package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

const (
	magic       = "tidemark peer "
	preambleTCP = magic + "1 tcp\n"
	preambleTLS = magic + "1 tls\n"

	httpRefusal = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n" +
		"This port is for the members of a Tidemark cluster. Clients use the address of --listen.\n"
)

func (t *Transport) preamble() string {
	if t.config.TLS != nil {
		return preambleTLS
	}
	return preambleTCP
}

// dial starts a further attempt every redialEvery while none has ended. The kernel would repeat a
// lost SYN only after a second.
func (t *Transport) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	first, returned := make(chan result), make(chan struct{})
	defer close(returned)
	for {
		go func() {
			conn, err := t.config.Dial(ctx, "tcp", address)
			select {
			case first <- result{conn, err}:
			case <-returned:
				if err == nil {
					conn.Close()
				}
			}
		}()
		select {
		case r := <-first:
			return r.conn, r.err
		case <-time.After(redialEvery):
		}
	}
}

// greet is the dialer's half of the handshake with the member of that name.
func (t *Transport) greet(conn net.Conn, name string) (net.Conn, error) {
	conn.SetDeadline(time.Now().Add(patience))
	defer conn.SetDeadline(time.Time{})
	if _, err := io.WriteString(conn, t.preamble()); err != nil {
		return nil, err
	}
	got, err := readPreamble(conn)
	if got == "" {
		return nil, fmt.Errorf("no greeting, want the address of a running server's --peer-listen: %w", err)
	} else if err := t.checkPreamble(got); err != nil || t.config.TLS == nil {
		return conn, err
	}
	secure := tls.Client(conn, t.config.TLS.Dialer(name))
	return secure, secure.Handshake()
}

// welcome is the acceptor's half of the handshake. It returns io.EOF if the other side says
// nothing.
func (t *Transport) welcome(conn net.Conn) (net.Conn, error) {
	got, _ := readPreamble(conn)
	switch {
	case got == "":
		return nil, io.EOF
	case strings.Contains(got, " /"):
		io.WriteString(conn, httpRefusal)
		conn.Read(make([]byte, 4096)) // Close would reset a connection with unread bytes
	default:
		io.WriteString(conn, t.preamble()) // also after a mismatch, which the dialer then reports
	}
	if err := t.checkPreamble(got); err != nil || t.config.TLS == nil {
		return conn, err
	}
	secure := tls.Server(conn, t.config.TLS.Acceptor())
	return secure, secure.Handshake()
}

func readPreamble(conn net.Conn) (string, error) {
	got := make([]byte, len(preambleTCP))
	n, err := io.ReadFull(conn, got)
	return string(got[:n]), err
}

func (t *Transport) checkPreamble(got string) error {
	const alike = "set --peer-cert, --peer-key and --peer-ca on all members or on none"
	switch {
	case got == t.preamble():
		return nil
	case got == preambleTLS:
		return errors.New("the other side uses peer TLS, and this server does not: " + alike)
	case got == preambleTCP:
		return errors.New("this server uses peer TLS, and the other side does not: " + alike)
	case strings.HasPrefix(got, magic):
		return fmt.Errorf("the other side speaks %q, want %q: upgrade the older server",
			strings.TrimSpace(got), strings.TrimSpace(t.preamble()))
	}
	return fmt.Errorf("the other side is no member, it sent %q: "+
		"members use the address of --peer-listen, and clients that of --listen or --kafka-listen", got)
}

// verify checks that the member of that name is at the other end, by the CAs that are in force now.
func (t *Transport) verify(conn net.Conn, name string) error {
	if secure, ok := conn.(*tls.Conn); ok {
		return t.config.TLS.Verify(secure.ConnectionState(), name)
	}
	return nil
}
