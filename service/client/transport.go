package client

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	dialTimeout = 5 * time.Second  // for TCP, and again for TLS
	pingAfter   = 10 * time.Second // of silence on a connection
	pingTimeout = 10 * time.Second
	maxAnswer   = 64 << 20 // bytes; a page has up to about 8 MiB, and a list of logs may have more
)

// baseURL returns the URL of the server at address. It makes sure that a token travels over TLS.
func baseURL(address string, o *Options) (string, error) {
	full := address
	if !strings.Contains(address, "://") {
		if full = "http://" + address; o.TLS != nil {
			full = "https://" + address
		}
	}
	u, err := url.Parse(full)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
		u.User != nil || strings.ContainsAny(full, "?#") || full != address && u.Port() == "":
		return "", reason.New(reason.Invalid,
			"the address is %q, want host:port, http://host:port or https://host:port", address)
	case u.Scheme == "http" && o.TLS != nil:
		return "", reason.New(reason.Invalid, "the address %q has no TLS, but the options ask for it", address)
	case u.Scheme == "http" && o.Token != "":
		return "", reason.New(reason.Invalid, "a token needs TLS, and the address %q has none", address)
	case strings.ContainsFunc(o.Token, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "", reason.New(reason.Invalid, "the token has a space or a character that is not printable ASCII")
	}
	return strings.TrimRight(u.String(), "/"), nil
}

func newRPC(c *Client) *connect.Client {
	t := &transport{client: c}
	t.http = &http.Transport{
		DialContext:         t.dial,
		TLSClientConfig:     c.options.TLS.Clone(),
		TLSHandshakeTimeout: dialTimeout,
		Protocols:           new(http.Protocols),
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
	t.http.Protocols.SetHTTP2(true)
	t.http.Protocols.SetUnencryptedHTTP2(true)
	compression := connecthttp.WithCompressors()
	if c.options.Gzip {
		compression = connecthttp.WithSendGzip()
	}
	return connect.NewClient(connecthttp.NewTransport(t, c.address, connecthttp.WithGRPC(), compression,
		connecthttp.WithCompressMinBytes(1<<10), connecthttp.WithReadMaxBytes(maxAnswer)))
}

// transport is the HTTP client of a Client. It follows no redirect, which could expose the token.
type transport struct {
	client *Client
	http   *http.Transport
}

func (t *transport) Do(request *http.Request) (*http.Response, error) {
	if token := t.client.options.Token; token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if strings.HasSuffix(request.URL.Path, commitlogv1connect.LogServiceAppendStreamProcedure) {
		request.Body = &joinedBody{ReadCloser: request.Body}
	}
	response, err := t.http.RoundTrip(request)
	if err == nil {
		t.client.reached.Store(true)
	}
	return response, err
}

// dial returns a connection that closes with the Client, even if it is still in use.
func (t *transport) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, release := t.client.bind(ctx)
	defer release()
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &ownedConn{conn, context.AfterFunc(t.client.ctx, func() { conn.Close() })}, nil
}

type ownedConn struct {
	net.Conn
	disown func() bool
}

func (c *ownedConn) Close() error {
	c.disown()
	return c.Conn.Close()
}

// joinedBody returns the prefix of a gRPC message together with the bytes after it. Connect writes
// them separately, and HTTP/2 would spend a frame and a system call on each.
type joinedBody struct {
	io.ReadCloser
	left int // bytes of the current message
}

func (b *joinedBody) Read(p []byte) (int, error) {
	const prefix = 5 // flags, and the size in 4 bytes
	if b.left > 0 {
		n, err := b.ReadCloser.Read(p[:min(len(p), b.left)])
		b.left -= n
		return n, err
	}
	if len(p) <= prefix {
		return 0, io.ErrShortBuffer
	}
	if n, err := io.ReadFull(b.ReadCloser, p[:prefix]); err != nil {
		return n, err
	}
	if b.left = int(binary.BigEndian.Uint32(p[1:])); b.left == 0 {
		return prefix, nil
	}
	n, err := b.Read(p[prefix:])
	return prefix + n, err
}
