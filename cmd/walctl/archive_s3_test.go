//go:build !nos3

package main

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// bucket serves the S3 bucket "backups" from memory. The tests of adapter/s3 have a real server.
type bucket struct {
	mu      sync.Mutex
	objects map[string][]byte
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	name, key, _ := strings.Cut(r.URL.Path[1:], "/")
	data, exists := b.objects[key]
	switch {
	case name != "backups":
		http.Error(w, "<Error><Code>NoSuchBucket</Code></Error>", http.StatusNotFound)
	case key == "":
		b.list(w, r.FormValue("prefix"), r.FormValue("start-after"))
	case r.Method == http.MethodDelete:
		delete(b.objects, key)
	case r.Method == http.MethodPut && exists && r.Header.Get("If-Match") != etag(data):
		w.WriteHeader(http.StatusPreconditionFailed)
	case r.Method == http.MethodPut:
		b.objects[key] = must(io.ReadAll(r.Body))
		w.Header().Set("ETag", etag(b.objects[key]))
	case !exists:
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	default:
		w.Header().Set("ETag", etag(data))
		http.ServeContent(w, r, key, time.Time{}, bytes.NewReader(data))
	}
}

func (b *bucket) list(w io.Writer, prefix, after string) {
	fmt.Fprint(w, "<ListBucketResult>")
	for _, key := range slices.Sorted(maps.Keys(b.objects)) {
		if strings.HasPrefix(key, prefix) && key > after {
			fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func etag(data []byte) string { return fmt.Sprintf(`"%x"`, crc32.ChecksumIEEE(data)) }

// serveBucket returns the endpoint of an empty bucket, and sets its credentials.
func serveBucket(t *testing.T) string {
	server := httptest.NewServer(&bucket{objects: map[string][]byte{}})
	t.Cleanup(server.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "writer")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "not-a-secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CA_BUNDLE", "")
	return server.URL
}

func TestArchiveInS3IsRestored(t *testing.T) {
	fsys, url := memfs.NewMem(), "s3://backups/db?endpoint="+serveBucket(t)
	answers(t, fsys, "history "+url, exitError, "the store has no archive")
	answers(t, fsys, "append log", exitSound, "")
	answers(t, fsys, "archive log "+url, exitSound, "up to LSN 2")
	answers(t, fsys, "append log", exitSound, "")
	answers(t, fsys, "archive -keep 1ns log "+url, exitSound, "up to LSN 4")
	answers(t, fsys, "restore "+url+" restored", exitSound, "restored")
	require.Equal(t, typed+typed, succeeds(t, fsys, "dump", "-raw", "restored"))
}

func TestErrorsOfS3NameTheirCause(t *testing.T) {
	fsys, query := memfs.NewMem(), "?endpoint="+serveBucket(t)
	answers(t, fsys, "history s3://absent/db"+query, exitError, "NoSuchBucket")
	answers(t, fsys, "history s3://backups/db"+query+"&colour=red", exitError, `unknown parameter "colour"`)
}
