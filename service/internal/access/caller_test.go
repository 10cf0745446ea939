package access

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/reason"
)

// caller is a client with one set of credentials, for all protocols.
type caller struct {
	t      *testing.T
	ctx    context.Context // has the token for grpc
	url    string
	header http.Header
	grpc   *grpc.ClientConn
	h1, h2 *http.Transport
}

func (s *site) dial(certificate *devcert.Certificate, token string) *caller {
	config := &tls.Config{RootCAs: s.ca.Pool()}
	if certificate != nil { // from config.Certificates, Go would send only one that the server asks for
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate.TLS, nil }
	}
	return s.dialWith(config, token)
}

// dialWith uses no TLS if config is nil.
func (s *site) dialWith(config *tls.Config, token string) *caller {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	c := &caller{t: s.t, ctx: ctx, url: "https://" + s.Addr, header: http.Header{}}
	if token != "" {
		c.header.Set("Authorization", "Bearer "+token)
		c.ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	c.h1 = &http.Transport{TLSClientConfig: config.Clone()}
	c.h2 = &http.Transport{TLSClientConfig: config.Clone(), Protocols: new(http.Protocols)}
	c.h2.Protocols.SetHTTP2(true)
	c.h2.Protocols.SetUnencryptedHTTP2(true)
	security := credentials.NewTLS(config)
	if config == nil {
		c.url, security = "http://"+s.Addr, insecure.NewCredentials()
	}
	var err error
	c.grpc, err = grpc.NewClient("passthrough:///"+s.Addr, grpc.WithTransportCredentials(security))
	require.NoError(s.t, err)
	s.t.Cleanup(func() {
		cancel()
		c.grpc.Close()
		c.h1.CloseIdleConnections()
		c.h2.CloseIdleConnections()
	})
	return c
}

// request is one request in two forms. It may lack one of them.
type request struct {
	method  string // such as "commitlog.v1.LogService/Read"
	message string // in the JSON of protobuf
	route   string // such as "GET /v1/logs/orders/records"
	body    string
}

// answers returns the next answer of a request, in JSON if it is a message. After the last one it
// returns io.EOF, a *reason.Error, or an error of the transport.
type answers func() (string, error)

func failed(err error) answers { return func() (string, error) { return "", err } }

func single(text string) answers {
	var err error
	return func() (string, error) {
		defer func() { text, err = "", io.EOF }()
		return text, err
	}
}

// all returns the answers up to the end.
func (next answers) all() (text string, err error) {
	for err == nil {
		var answer string
		answer, err = next()
		text += answer
	}
	if err == io.EOF {
		return text, nil
	}
	return text, err
}

type protocol struct {
	name string
	send func(*caller, request) answers
}

var protocols = []protocol{
	{"gRPC", (*caller).overGRPC},
	{"gRPC-Web", (*caller).overGRPCWeb},
	{"Connect-JSON", (*caller).overConnect},
	{"HTTP 1.1", func(c *caller, r request) answers { return c.overHTTP(c.h1, r) }},
	{"HTTP 2", func(c *caller, r request) answers { return c.overHTTP(c.h2, r) }},
}

func (p protocol) carries(r request) bool {
	if strings.HasPrefix(p.name, "HTTP") {
		return r.route != ""
	}
	return r.method != ""
}

// want sends r through each protocol that can carry it, and wants that reason. None means success.
func (c *caller) want(want reason.Reason, r request) {
	c.t.Helper()
	for _, p := range protocols {
		if p.carries(r) {
			_, err := p.send(c, r).all()
			requireReason(c.t, want, err, "%s: %+v", p.name, r)
		}
	}
}

func requireReason(t *testing.T, want reason.Reason, err error, format string, args ...any) {
	t.Helper()
	if reason.Of(err) != want || want == reason.None && err != nil {
		t.Fatalf("%s: got %v, want %v", fmt.Sprintf(format, args...), err, want)
	}
}

func (c *caller) describe(r request) protoreflect.MethodDescriptor {
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.Replace(r.method, "/", ".", 1)))
	require.NoError(c.t, err, r.method)
	return d.(protoreflect.MethodDescriptor)
}

func (c *caller) message(r request) proto.Message {
	m := dynamicpb.NewMessage(c.describe(r).Input())
	require.NoError(c.t, protojson.Unmarshal([]byte(r.message), m))
	return m
}

// openGRPC sends no message yet.
func (c *caller) openGRPC(r request) (grpc.ClientStream, answers) {
	stream, err := c.grpc.NewStream(c.ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/"+r.method)
	if err != nil {
		return nil, failed(err)
	}
	output := c.describe(r).Output()
	return stream, func() (string, error) {
		m := dynamicpb.NewMessage(output)
		if err := stream.RecvMsg(m); err != nil {
			return "", fromStatus(status.Convert(err), err)
		}
		return protojson.Format(m), nil
	}
}

func (c *caller) overGRPC(r request) answers {
	stream, next := c.openGRPC(r)
	if stream != nil {
		stream.SendMsg(c.message(r)) // next returns the error
		stream.CloseSend()
	}
	return next
}

func fromStatus(s *status.Status, otherwise error) error {
	for _, detail := range s.Details() {
		if info, ok := detail.(*pb.ErrorInfo); ok {
			return &reason.Error{Info: info}
		}
	}
	return otherwise
}

func (c *caller) do(transport *http.Transport, route, contentType string, body []byte) (*http.Response, error) {
	verb, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(c.ctx, verb, c.url+path, bytes.NewReader(body))
	require.NoError(c.t, err)
	r.Header, r.Host = c.header.Clone(), c.header.Get("Host")
	r.Header.Set("Content-Type", contentType)
	return transport.RoundTrip(r) // the end of ctx closes the body
}

func frame(data []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data))), data...)
}

func readFrame(r io.Reader) (flags byte, data []byte, err error) {
	var head [5]byte
	if _, err = io.ReadFull(r, head[:]); err == nil {
		data = make([]byte, binary.BigEndian.Uint32(head[1:]))
		_, err = io.ReadFull(r, data)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("the stream has no proper end: %v", err)
	}
	return head[0], data, nil
}

func (c *caller) overGRPCWeb(r request) answers {
	data, err := proto.Marshal(c.message(r))
	require.NoError(c.t, err)
	response, err := c.do(c.h2, "POST /"+r.method, "application/grpc-web+proto", frame(data))
	if err != nil {
		return failed(err)
	} else if response.Header.Get("Grpc-Status") != "" {
		return failed(fromTrailer(response.Header))
	}
	output := c.describe(r).Output()
	return func() (string, error) {
		flags, data, err := readFrame(response.Body)
		if err != nil {
			return "", err
		} else if flags == 0x80 {
			trailer, _ := textproto.NewReader(bufio.NewReader(bytes.NewReader(data))).ReadMIMEHeader() // it has no empty line
			return "", fromTrailer(http.Header(trailer))
		}
		m := dynamicpb.NewMessage(output)
		err = proto.Unmarshal(data, m)
		return protojson.Format(m), err
	}
}

func fromTrailer(trailer http.Header) error {
	if trailer.Get("Grpc-Status") == "0" {
		return io.EOF
	}
	s := new(statuspb.Status)
	data, _ := base64.RawStdEncoding.DecodeString(trailer.Get("Grpc-Status-Details-Bin"))
	proto.Unmarshal(data, s) // after an error s has no details
	return fromStatus(status.FromProto(s), fmt.Errorf("trailer %v", trailer))
}

func (c *caller) overConnect(r request) answers {
	if c.describe(r).IsStreamingServer() {
		return c.overConnectStream(r)
	}
	response, err := c.do(c.h1, "POST /"+r.method, "application/json", []byte(r.message))
	if err != nil {
		return failed(err)
	}
	return whole(response, fromConnect)
}

func (c *caller) overConnectStream(r request) answers {
	response, err := c.do(c.h2, "POST /"+r.method, "application/connect+json", frame([]byte(r.message)))
	if err != nil {
		return failed(err)
	}
	return func() (string, error) {
		flags, data, err := readFrame(response.Body)
		if flags != 2 {
			return string(data), err
		}
		var end struct{ Error json.RawMessage }
		if json.Unmarshal(data, &end) == nil && end.Error == nil {
			return "", io.EOF
		}
		return "", fromConnect(end.Error)
	}
}

func fromConnect(text []byte) error {
	var e struct{ Details []struct{ Value string } }
	if json.Unmarshal(text, &e) == nil && len(e.Details) == 1 {
		data, _ := base64.RawStdEncoding.DecodeString(e.Details[0].Value)
		if info := new(pb.ErrorInfo); proto.Unmarshal(data, info) == nil {
			return &reason.Error{Info: info}
		}
	}
	return fmt.Errorf("an error without a reason: %s", text)
}

func (c *caller) overHTTP(transport *http.Transport, r request) answers {
	response, err := c.do(transport, r.route, "text/plain", []byte(r.body))
	if err != nil {
		return failed(err)
	} else if response.Header.Get("Content-Type") != "text/event-stream" {
		return whole(response, fromHTTP)
	}
	lines := bufio.NewScanner(response.Body)
	return func() (event string, err error) {
		for lines.Scan() && lines.Text() != "" {
			event += lines.Text() + "\n"
		}
		if data, ok := strings.CutPrefix(event, "event: failure\ndata: "); ok {
			return "", fromHTTP([]byte(data))
		} else if strings.HasPrefix(event, "event: end\n") {
			return "", io.EOF
		} else if event == "" {
			return "", fmt.Errorf("the stream has no proper end: %v", lines.Err())
		}
		return event, nil
	}
}

func fromHTTP(text []byte) error {
	var e struct{ Error json.RawMessage }
	if info := new(pb.ErrorInfo); json.Unmarshal(text, &e) == nil && protojson.Unmarshal(e.Error, info) == nil {
		return &reason.Error{Info: info}
	}
	return fmt.Errorf("an error without a reason: %s", text)
}

// whole takes the body as the one answer, or as the error.
func whole(response *http.Response, parseError func([]byte) error) answers {
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return failed(err)
	} else if response.StatusCode >= 300 {
		return failed(parseError(body))
	}
	return single(string(body))
}
