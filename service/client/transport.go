package client

import (
	"encoding/binary"
	"io"
	"net/http"
	"net/netip"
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

// errProxyLimit stands for the HTTP status 413. The server never sends it over gRPC.
var errProxyLimit = reason.New(reason.TooLarge,
	"a proxy has refused the request as too large (HTTP 413): raise its limit, such as client_max_body_size in nginx")

// baseURL returns the URL of the server at address. It refuses an address that would expose the token.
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
	case u.Scheme == "http" && o.Token != "" && !o.PlainToken.includes(u.Hostname()):
		return "", reason.New(reason.Invalid, "a token needs TLS, and the address %q has none", address)
	case strings.ContainsFunc(o.Token, func(r rune) bool { return r <= ' ' || r > '~' }):
		return "", reason.New(reason.Invalid, "the token has a space or a character that is not printable ASCII")
	}
	return strings.TrimRight(u.String(), "/"), nil
}

func (r Reach) includes(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return r == Anywhere || r == Loopback && (ip.IsLoopback() || strings.EqualFold(host, "localhost"))
}

func newTransport(s *server) *http.Transport {
	t := &http.Transport{
		DialContext:         s.dial,
		TLSClientConfig:     s.client.options.TLS.Clone(),
		TLSHandshakeTimeout: dialTimeout,
		Protocols:           new(http.Protocols),
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
	t.Protocols.SetHTTP2(true)
	t.Protocols.SetUnencryptedHTTP2(true)
	return t
}

func newRPC(s *server) *connect.Client {
	compression := connecthttp.WithCompressors()
	if s.client.options.Gzip {
		compression = connecthttp.WithSendGzip()
	}
	return connect.NewClient(connecthttp.NewTransport(s, s.url, connecthttp.WithGRPC(), compression,
		connecthttp.WithCompressMinBytes(1<<10), connecthttp.WithReadMaxBytes(maxAnswer)))
}

// Do sends a request of connect. It follows no redirect of HTTP, which could expose the token.
func (s *server) Do(request *http.Request) (*http.Response, error) {
	if token := s.client.options.Token; token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	request.Header.Set("Tidemark-Keep-Connection", "1") // Behind a balancer, other calls may need this member.
	if strings.HasSuffix(request.URL.Path, commitlogv1connect.LogServiceAppendStreamProcedure) {
		request.Body = &joinedBody{ReadCloser: request.Body}
	}
	response, err := s.http.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	s.client.reached.Store(true)
	if response.StatusCode == http.StatusRequestEntityTooLarge {
		response.Body.Close()
		return nil, errProxyLimit
	}
	return response, nil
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
