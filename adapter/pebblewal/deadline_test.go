package pebblewal_test

import (
	"context"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/testkit/hang"
)

func TestEachCallEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	for name, call := range map[string]func(context.Context, *pebblewal.DB) error{
		"pebblewal.DB.Flush": func(ctx context.Context, db *pebblewal.DB) error { return db.Flush(ctx) },
		"pebblewal.DB.Compact": func(ctx context.Context, db *pebblewal.DB) error {
			return db.Compact(ctx, []byte("a"), []byte("z"), false)
		},
		"pebblewal.DB.Follow": func(ctx context.Context, db *pebblewal.DB) error {
			go db.Set([]byte("c"), nil, pebble.Sync)
			for _, err := range db.Follow(ctx, db.Applied()) {
				if err != nil {
					return err
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, o := fresh()
			db := open(t, "db", o)
			add(t, db, "b=1")
			hang.Ends(t, d, func(ctx context.Context) error { return call(ctx, db) })
			require.Equal(t, "1", get(t, reopen(t, db, o), "b"))
		})
	}
}
