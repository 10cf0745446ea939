package s3store_test

import (
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/archive"
)

// The tests of this file have servers that differ from Amazon's, or that need more than a URL.

func TestABareETagIsTriedOnlyForTheCurrentVersion(t *testing.T) {
	matching := func(etag string, answer http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			assert.Equal(t, etag, r.Header.Get("If-Match"))
			answer(w, r)
		}
	}
	stale, current := refuse(412, "PreconditionFailed"), object("x")
	store := scripted(t, matching(`"u"`, stale), current, matching(`"v"`, stale), current, matching("v", object("")), matching("v", object("")))
	_, err := store.Put(t.Context(), "HEAD", nil, `"u"`)
	require.ErrorIs(t, err, archive.ErrConflict)
	for range 2 {
		_, err = store.Put(t.Context(), "HEAD", nil, `"v"`)
		require.NoError(t, err)
	}
}

func TestAListingMayBeginWithTheNameAfterWhichItStarts(t *testing.T) {
	require.Equal(t, []string{"b"}, must(scripted(t, page("", "log/a", "log/b")).List(t.Context(), "", "a")))
}

func TestErrorsNameTheRegionAndAServerWithoutConditions(t *testing.T) {
	store := scripted(t, reply(301, "", "X-Amz-Bucket-Region", "eu-west-1"), refuse(501, "NotImplemented"))
	_, _, err := store.Get(t.Context(), "HEAD", 0, nil)
	requireOther(t, err, "eu-west-1")
	_, err = store.Put(t.Context(), "HEAD", nil, "")
	require.ErrorIs(t, err, errors.ErrUnsupported)
}

// overTLS returns the endpoint of a server whose CA is in the file that AWS_CA_BUNDLE names.
func overTLS(t *testing.T, handler http.Handler) string {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	t.Setenv("AWS_CA_BUNDLE", path)
	return server.URL
}

func TestABodyHasNoFramesOverHTTPS(t *testing.T) {
	endpoint := overTLS(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "123456789", string(must(io.ReadAll(r.Body))))
		assert.Equal(t, "y/Q5Jg==", r.Header.Get("X-Amz-Checksum-Crc32")) // cbf43926, the check value of CRC-32
		object("")(w, r)
	}))
	_, err := open(t, at(endpoint, "log")).Put(t.Context(), "HEAD", []byte("123456789"), "")
	require.NoError(t, err)
}

func TestAnArchiveWorksOverHTTPSInABucketWithVersioning(t *testing.T) {
	admin, name, ctx := client(seaweed(t), "admin"), strings.ToLower(rand.Text()), t.Context()
	must(admin.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &name}))
	must(admin.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{Bucket: &name,
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}}))
	store := open(t, "s3://"+name+"/log?endpoint="+overTLS(t, httputil.NewSingleHostReverseProxy(must(url.Parse(seaweed(t))))))
	a := start(t, t.TempDir(), store, archive.Options{Keep: time.Nanosecond})
	for range 3 {
		lsn := a.grow()
		require.NoError(t, errors.Join(a.Snapshot(ctx, lsn, strings.NewReader("state")), a.log.TruncateFront(lsn+1)))
	}
	a.grow()
	require.NoError(t, errors.Join(a.Sync(ctx), a.Prune(ctx), a.Close(ctx)))
	require.Len(t, must(store.List(ctx, "snapshot-", "")), 1)
	a.restores(store, []byte("state"))
}
