package s3store_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/archive"
)

func TestEachCallEndsWithItsContextWhileTheServerHangs(t *testing.T) {
	for name, call := range map[string]func(context.Context, archive.Store) error{
		"Put": func(ctx context.Context, s archive.Store) error {
			_, err := s.Put(ctx, "HEAD", []byte("x"), "")
			return err
		},
		"Get": func(ctx context.Context, s archive.Store) error {
			_, _, err := s.Get(ctx, "HEAD", 0, nil)
			return err
		},
		"List": func(ctx context.Context, s archive.Store) error {
			_, err := s.List(ctx, "", "")
			return err
		},
		"Delete": func(ctx context.Context, s archive.Store) error { return s.Delete(ctx, "HEAD") },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			store := scripted(t, func(http.ResponseWriter, *http.Request) {
				cancel()
				<-t.Context().Done()
			})
			require.ErrorIs(t, call(ctx, store), context.Canceled)
		})
	}
}
