//go:build nos3

package main

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/wal/archive"
)

func openBucket(context.Context, string) (archive.Store, error) {
	return nil, errors.New("this tidemark was built with the tag nos3, and so without Amazon's SDK")
}
