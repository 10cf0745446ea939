package s3store_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	s3store "github.com/tidemark/tidemark/adapter/s3"
)

// onePutASecond answers as Cloudflare R2 does for one key. It needs no network.
type onePutASecond struct {
	code string // of a refusal
	last time.Time
}

func (s *onePutASecond) Do(r *http.Request) (*http.Response, error) {
	answer := refuse(http.StatusTooManyRequests, s.code)
	if time.Since(s.last) >= time.Second {
		s.last = time.Now()
		answer = object("")
	}
	w := httptest.NewRecorder()
	answer(w, r)
	return w.Result(), nil
}

func TestPutsWaitForAServerThatTakesOneASecond(t *testing.T) {
	for _, code := range []string{"TooManyRequests", "SlowDown"} {
		synctest.Test(t, func(t *testing.T) {
			options := client("http://bucket.invalid", "writer").Options()
			options.HTTPClient = &onePutASecond{code: code}
			store := s3store.New(s3.New(options), bucket, "log")
			for range 10 {
				_, err := store.Put(t.Context(), "HEAD", []byte("head"), `"v"`)
				require.NoError(t, err)
			}
		})
	}
}
