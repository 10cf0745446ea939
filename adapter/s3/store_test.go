package s3store_test

import (
	"context"
	"crypto/rand"
	"io/fs"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/require"

	s3store "github.com/tidemark/tidemark/adapter/s3"
	"github.com/tidemark/tidemark/internal/testkit/storetest"
	"github.com/tidemark/tidemark/wal/archive"
)

// pagesOf makes a client ask for at most n keys a page.
func pagesOf(n int32) func(*s3.Options) {
	limit := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		if list, ok := in.Parameters.(*s3.ListObjectsV2Input); ok {
			list.MaxKeys = &n
		}
		return next.HandleInitialize(ctx, in)
	}
	return s3.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("pages", limit), middleware.Before)
	})
}

func TestSeaweedFSKeepsTheContract(t *testing.T) {
	t.Parallel()
	endpoint := seaweed(t)
	storetest.Run(t, func(t *testing.T) (first, second archive.Store) {
		t.Parallel()
		prefix := rand.Text()
		return open(t, at(endpoint, prefix)), s3store.New(client(endpoint, "writer", pagesOf(storetest.Listed/4)), bucket, prefix)
	})
}

func TestPrefixesDoNotSeeEachOther(t *testing.T) {
	t.Parallel()
	c, ctx, root := client(seaweed(t), "writer", pagesOf(2)), t.Context(), rand.Text()+"/"
	prefixes := []string{"", root, root + "a", root + "ab", root + "a/A", root + "a/B", root + "a/b/c", root + "a b+ü%"}
	for _, prefix := range prefixes {
		must(s3store.New(c, bucket, prefix).Put(ctx, "HEAD", []byte(prefix), ""))
	}
	for _, key := range []string{"a/", "a/A.txt"} {
		must(c.PutObject(ctx, &s3.PutObjectInput{Bucket: aws.String(bucket), Key: aws.String(root + key)}))
	}
	for _, prefix := range prefixes {
		store := s3store.New(c, bucket, "/"+prefix+"/")
		require.Equal(t, []string{"HEAD"}, must(store.List(ctx, "", "")), prefix)
		require.Empty(t, must(store.List(ctx, "", "HEAD")), prefix)
		data, _, err := store.Get(ctx, "HEAD", 0, nil)
		require.NoError(t, err)
		require.Equal(t, prefix, string(data))
		require.NoError(t, store.Delete(ctx, "HEAD"))
	}
}

func TestAMissingBucketOrRightIsNoMissingObject(t *testing.T) {
	t.Parallel()
	endpoint, ctx := seaweed(t), t.Context()
	for says, store := range map[string]archive.Store{
		"NoSuchBucket":       s3store.New(client(endpoint, "writer"), "absent", "log"),
		"InvalidAccessKeyId": s3store.New(client(endpoint, "stranger"), bucket, "log"),
	} {
		_, _, getErr := store.Get(ctx, "HEAD", 0, nil)
		_, listErr := store.List(ctx, "", "")
		_, putErr := store.Put(ctx, "HEAD", nil, "")
		for _, err := range []error{getErr, listErr, putErr, store.Delete(ctx, "HEAD")} {
			require.Error(t, err, says)
			require.NotErrorIs(t, err, fs.ErrNotExist)
			require.NotErrorIs(t, err, archive.ErrConflict)
		}
		require.ErrorContains(t, getErr, says)
	}
}
