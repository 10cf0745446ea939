package machine_test

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
)

// emptyStore is a Store without a state.
type emptyStore struct{}

func (emptyStore) Load() (wal.LSN, error)             { return 0, nil }
func (emptyStore) Apply(wal.LSN, []byte) (int, error) { return 0, nil }
func (emptyStore) Save(wal.LSN) func() error          { return func() error { return nil } }

func TestNoCheckpointLeavesAStoreOut(t *testing.T) {
	for _, onStream := range []bool{false, true} {
		o := &machine.Options{Log: wal.Options{FS: wal.NewMemFS()}}
		fsys, name := o.Log.FS, "log"
		var parts []func(dir string) error
		if onStream {
			set, err := streams.Open("log", &streams.Options{Log: o.Log})
			require.NoError(t, err)
			defer set.Close()
			o, name = &machine.Options{Set: set}, "shard"
			parts = append(parts, set.Checkpoint)
		}
		m, err := machine.OpenStore(name, emptyStore{}, o)
		require.NoError(t, err)
		defer m.Close()
		beside, err := wal.Open("log", &wal.Options{FS: fsys, ReadOnly: true})
		require.NoError(t, err)
		defer beside.Close()
		for _, l := range []*wal.Log{m.Log(), beside} {
			parts = append(parts, func(dir string) error {
				_, err := l.Checkpoint(dir)
				return err
			})
		}

		for _, checkpoint := range parts {
			require.ErrorIs(t, checkpoint("copy"), wal.ErrOwned)
		}
		_, err = fsys.List("copy")
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.NoError(t, m.Checkpoint("copy", func(string) error { return nil }))
		require.ErrorContains(t, parts[0]("copy"), "call Machine.Checkpoint", "the consent counts once")
	}
}
