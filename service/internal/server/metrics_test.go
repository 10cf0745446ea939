package server_test

import (
	"compress/gzip"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
)

func TestScraperChoosesFormatAndCompression(t *testing.T) {
	const protobuf = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
	r := start(t, server.Config{})
	for _, format := range []string{"text/plain; version=0.0.4", protobuf} {
		for accepted, want := range map[string]string{"gzip": "gzip", "zstd, gzip": "gzip", "*": "gzip", "gzip;q=0": "", "identity": ""} {
			response := r.request("GET /metrics", "", "Accept: "+format, "Accept-Encoding: "+accepted)
			require.Contains(t, response.Header.Get("Content-Type"), format)
			require.Equal(t, want, response.Header.Get("Content-Encoding"), accepted)
			body, err := response.Body, error(nil)
			if want == "gzip" {
				body, err = gzip.NewReader(body)
				require.NoError(t, err)
			}
			data, err := io.ReadAll(body)
			require.NoError(t, err)
			require.Contains(t, string(data), "tidemark_wal_sync_duration_seconds")
		}
	}
}
