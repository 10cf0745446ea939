// Package migrate moves a hashicorp/raft node from raft-boltdb or raft-wal to package hashiraft.
// Stop the node, call [From] or run the command hashiraft-migrate, and start the node on the new
// store. Its snapshots stay where they are. The other nodes notice only a restart.
//
// This is a module of its own, so that package hashiraft depends on neither of the old stores.
package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/adapter/hashiraft/internal/bound"
	"github.com/tidemark/tidemark/adapter/hashiraft/migrate/internal/snapfiles"
	"github.com/tidemark/tidemark/internal/detach"
)

// The errors of [From]. Test them with errors.Is.
var (
	// ErrInUse: a node has the old store open.
	ErrInUse = errors.New("the store is in use: stop its node")

	// ErrAmbiguous: raft-wal has a key of the application with a value of 8 bytes. It stores a
	// uint64 in another byte order than hashiraft, and does not note which values are numbers. List
	// the key in Uint64Keys or in Keys of the options.
	ErrAmbiguous = errors.New("its 8 bytes may or may not be a uint64")
)

// From copies the store at old to a new one in dir. old is the file of raft-boltdb, or the
// directory of raft-wal. From finds the keys of the application by itself. opts may be nil.
// [hashiraft.Import] says what is durable, and has the other errors.
//
// Without Snapshots in the options, From looks for the directory "snapshots" beside old. If old has
// no entries and another store lies beside it, the node may have both. From then needs AcceptNoEntries.
//
// From only reads the file of raft-boltdb. It opens raft-wal as a node does, and raft-wal may then
// repair its files after a crash. It fails if the node gave raft-wal a codec of its own.
func From(ctx context.Context, old, dir string, opts *hashiraft.ImportOptions) (hashiraft.Imported, error) {
	o := *cmp.Or(opts, &hashiraft.ImportOptions{})
	o.Keys = slices.Clone(o.Keys)
	o.Uint64Keys = slices.Clone(o.Uint64Keys)
	var result hashiraft.Imported
	err := migrations.Do(ctx, old, func(c *detach.Caller) (err error) {
		o.Snapshots = bound.Snapshots(c, o.Snapshots)
		o.Progress = bound.Progress(c, o.Progress)
		result, err = from(ctx, old, dir, o)
		return err
	})
	if err != nil {
		return hashiraft.Imported{}, err
	}
	return result, nil
}

// migrations has the path of the old store as its key.
var migrations detach.Jobs[string]

func from(ctx context.Context, old, dir string, o hashiraft.ImportOptions) (hashiraft.Imported, error) {
	if o.Snapshots == nil {
		o.Snapshots = snapfiles.In(filepath.Join(old, ".."))
	}
	src, err := open(old, &o)
	if err != nil {
		return hashiraft.Imported{}, fmt.Errorf("migrate: open %s: %w", old, err)
	}
	defer src.Close()
	if !o.AcceptNoEntries {
		if err := checkAlone(old, src); err != nil {
			return hashiraft.Imported{}, fmt.Errorf("migrate: %s: %w", old, err)
		}
	}
	return hashiraft.Import(ctx, dir, src, &o)
}

type store interface {
	hashiraft.Source
	io.Closer
}

// boltKeys is the bucket in which raft-boltdb has the keys of its StableStore.
const boltKeys = "conf"

var readOnly = &bbolt.Options{ReadOnly: true, Timeout: 200 * time.Millisecond}

// open opens the store at path, and adds its keys to o.
func open(path string, o *hashiraft.ImportOptions) (store, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		if err := eachKey(path, boltKeys, func(key, _ []byte) error {
			o.Keys = append(o.Keys, string(key))
			return nil
		}); err != nil {
			return nil, err
		}
		return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: readOnly})
	}

	if err := checkOneStore(path); err != nil {
		return nil, err
	}
	known := slices.Concat([]string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"}, o.Keys, o.Uint64Keys)
	if err := eachKey(filepath.Join(path, metadb.FileName), metadb.StableBucket, func(key, value []byte) error {
		if len(value) == 8 && !slices.Contains(known, string(key)) {
			return fmt.Errorf("key %q: %w", key, ErrAmbiguous)
		}
		o.Keys = append(o.Keys, string(key))
		return nil
	}); err != nil {
		return nil, err
	}
	return raftwal.Open(path)
}

// eachKey calls f for each key of a bucket. Both stores keep their keys in a file of bbolt.
func eachKey(path, bucket string, f func(key, value []byte) error) error {
	const want = "want the file of raft-boltdb or the directory of raft-wal"
	db, err := bbolt.Open(path, 0, readOnly)
	if errors.Is(err, bolterrors.ErrTimeout) {
		return ErrInUse
	}
	if err != nil {
		return fmt.Errorf("%w; %s", err, want)
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		if b := tx.Bucket([]byte(bucket)); b != nil {
			return b.ForEach(f)
		}
		return fmt.Errorf("the database has no bucket %q; %s", bucket, want)
	})
}
