//go:build !nos3

package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func inBucket(t *testing.T, s *httptest.Server) string {
	t.Cleanup(s.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	return "s3://b/p?endpoint=" + s.URL
}

func TestExpiredCredentialsEndARunningBackup(t *testing.T) {
	connect(t)
	var expired atomic.Bool
	url := inBucket(t, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case expired.Load():
			http.Error(w, "<Error><Code>ExpiredToken</Code></Error>", http.StatusBadRequest)
		case r.Method == http.MethodPut:
			w.Header().Set("ETag", `"1"`)
			expired.Store(true)
		default:
			io.WriteString(w, "<ListBucketResult></ListBucketResult>")
		}
	})))
	tidemark("backup", url, "--every=1ms", "--trust-store").fails(t, exitError, "Start the command with new ones")
}
