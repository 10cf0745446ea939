package server_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

// BenchmarkHTTPAppend includes a client that does little more than parse the answer.
func BenchmarkHTTPAppend(b *testing.B) {
	s := servertest.Start(b, servertest.Options{Engine: engine.Options{Memory: 1 << 30}})
	conn, err := net.Dial("tcp", s.Addr)
	require.NoError(b, err)
	defer conn.Close()
	request := fmt.Appendf(nil, "POST /v1/logs/default/records HTTP/1.1\r\nHost: localhost\r\n"+
		"Content-Type: application/octet-stream\r\nContent-Length: 256\r\n\r\n%s", strings.Repeat("x", 256))
	b.ReportAllocs()
	for answers := bufio.NewReader(conn); b.Loop(); {
		conn.Write(request)
		answer, err := http.ReadResponse(answers, nil)
		if err != nil || answer.StatusCode != http.StatusCreated {
			b.Fatal(answer, err)
		}
		io.Copy(io.Discard, answer.Body)
	}
}

// BenchmarkScrape asks for the default metrics of 10,000 partitions, with gzip as Prometheus does.
func BenchmarkScrape(b *testing.B) {
	s := servertest.Start(b, servertest.Options{Engine: engine.Options{Memory: 1 << 30}})
	_, err := s.Engine.UpdateLog("default", &pb.LogConfig{Partitions: 10_000})
	require.NoError(b, err)
	request, err := http.NewRequest("GET", s.URL+"/metrics", nil)
	require.NoError(b, err)
	request.Header.Set("Accept-Encoding", "gzip")
	request.Close = true
	b.ReportAllocs()
	for b.Loop() {
		answer, err := http.DefaultTransport.RoundTrip(request)
		if err != nil || answer.StatusCode != http.StatusOK {
			b.Fatal(answer, err)
		}
		io.Copy(io.Discard, answer.Body)
		answer.Body.Close()
	}
}
