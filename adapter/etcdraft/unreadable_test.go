package etcdraft_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Raft would take ErrCompacted and ErrUnavailable for facts about the log.
func TestBadPageCostsOnlyItsEntries(t *testing.T) {
	data := func(index uint64) []byte { return fmt.Appendf(nil, "<%d>%1500s", index, "") }
	onBoth(t, func(t *testing.T, k kind) {
		d := waltest.New(512)
		o := on(d)
		o.Log.SegmentSize = 64 << 10
		s := k.open(t, o)
		for index := uint64(1); index <= 60; index++ {
			u := update{HardState: hard(index, 1, index), Entries: entries(index, index)}
			u.Entries[0].Data = data(index)
			require.NoError(t, s.Save(u))
		}
		require.NoError(t, s.Close())
		lost := 0
		for _, page := range badpage.All(t, d, dir) {
			s, err := k.try(on(page.Copy(d)))
			if err != nil { // the page may hide the end
				page.IsBlamed(t, err)
				continue
			}
			state, _, err := s.InitialState()
			require.NoError(t, err)
			require.Equal(t, uint64(60), state.GetTerm())
			for index := uint64(1); index <= 60; index++ {
				got, err := s.Entries(index, index+1, noLimit)
				if err != nil && page.Hides(data(index)) {
					page.IsBlamed(t, err)
					lost++
					continue
				}
				require.NoError(t, err)
				require.Equal(t, data(index), got[0].Data)
			}
			require.NoError(t, s.CreateSnapshot(60, voters(1), nil))
			require.NoError(t, s.Compact(60))
			require.NoError(t, s.Close())
		}
		require.NotZero(t, lost)
	})
}

func TestSnapshotInABadPageIsLoudUntilARemedy(t *testing.T) {
	for remedy, obey := range map[string]func(s opened, d *waltest.Disk, path string, copied []byte) error{
		"call CreateSnapshot with a later index": func(s opened, _ *waltest.Disk, _ string, _ []byte) error {
			return s.CreateSnapshot(2, voters(1), []byte("<state>"))
		},
		"copy that file from a checkpoint": func(_ opened, d *waltest.Disk, path string, copied []byte) error {
			return files.Replace(d, path, 0o600, func(w io.Writer) error { return errOf(w.Write(copied)) })
		},
	} {
		onBoth(t, func(t *testing.T, k kind) {
			var lines bytes.Buffer
			d := waltest.New(512)
			o := on(d)
			o.Log.Logger = slog.New(slog.NewTextHandler(&lines, nil))
			s := k.open(t, o)
			require.NoError(t, s.Save(update{HardState: hard(1, 1, 2), Entries: entries(1, 1, 1)}))
			require.NoError(t, s.CreateSnapshot(1, voters(1), []byte("<state>")))
			require.NoError(t, s.Close())
			page := badpage.With(t, d, dir, "<state>")
			copied := must(d.ReadFile(page.Path))
			page.Fail(d)

			s = k.open(t, o)
			for range 2 {
				sameError(t, raft.ErrSnapshotTemporarilyUnavailable, errOf(s.Snapshot()))
			}
			if k == inLog {
				page.IsBlamed(t, errOf(etcdraft.ReadSnapshot(d, dir, 1, nil)))
				page.IsBlamed(t, errOf(s.Checkpoint("copy")))
			} else {
				page.IsBlamed(t, s.groups.Checkpoint("copy"))
			}
			require.NoError(t, obey(s, d, page.Path, copied))
			require.Equal(t, "<state>", string(must(s.Snapshot()).Data))
			require.NoError(t, s.Close()) // until then, the log may write lines
			require.Equal(t, 1, strings.Count(lines.String(), remedy), "lines of the logger")
			require.Contains(t, lines.String(), page.Path)
		})
	}
}
