package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/streams"
)

// waysToCopy make the directory "copy" from the log in dir.
var waysToCopy = map[string]func(t *testing.T, fsys vfs.FS){
	"backup": func(t *testing.T, fsys vfs.FS) { succeeds(t, fsys, "backup", dir, "copy") },
	"export": func(t *testing.T, fsys vfs.FS) { importCopy(t, fsys) },
	"archive": func(t *testing.T, fsys vfs.FS) {
		store := t.TempDir()
		succeeds(t, fsys, "archive", dir, store)
		succeeds(t, fsys, "restore", store, "copy")
	},
}

func importCopy(t *testing.T, fsys vfs.FS, flags ...string) {
	const saved = "saved"
	succeeds(t, fsys, "export", dir, saved)
	succeeds(t, fsys, append(append([]string{"import"}, flags...), saved, "copy")...)
	remove(t, fsys, saved)
}

// obeyRefusal runs the command at the end of a refusal.
func obeyRefusal(t *testing.T, fsys vfs.FS, refusal error) {
	t.Helper()
	require.ErrorIs(t, refusal, wal.ErrRestored)
	_, command, found := strings.Cut(refusal.Error(), "run: walctl ")
	require.True(t, found, refusal)
	require.Contains(t, succeeds(t, fsys, strings.Fields(strings.ReplaceAll(command, "'", ""))...), "accepted")
}

func openAndClose(dir string, o wal.Options) error {
	l, err := wal.Open(dir, &o)
	if err != nil {
		return err
	}
	return l.Close()
}

func TestEachCopyOfARaftNodeNeedsOneConsent(t *testing.T) {
	k := kind.Of([]byte(metaOf["hashiraft"]))
	for way, makeCopy := range waysToCopy {
		t.Run(way, func(t *testing.T) {
			fsys := logOfKind(t, k, nil)
			makeCopy(t, fsys)
			require.NoError(t, startNode(fsys, dir), "the original needs none")
			require.Contains(t, succeeds(t, fsys, "verify", "copy"), "walctl accept copy")
			succeeds(t, fsys, "rotate", "copy")
			succeeds(t, fsys, "repair", "copy")
			obeyRefusal(t, fsys, startNode(fsys, "copy"))
			require.NoError(t, startNode(fsys, "copy"))
			answers(t, fsys, "accept copy", exitSound, "nothing to accept")

			succeeds(t, fsys, "backup", "copy", "next")
			require.ErrorIs(t, startNode(fsys, "next"), wal.ErrRestored)
		})
	}
}

func TestAcceptEndsTheMarksOfAllStreams(t *testing.T) {
	for way, makeCopy := range waysToCopy {
		t.Run(way, func(t *testing.T) {
			fsys := wal.NewMemFS()
			o := &streams.Options{Log: wal.Options{FS: fsys}}
			set := must(streams.Open(dir, o))
			var b streams.Batch
			b.Create("a", 1).SetMeta([]byte(metaOf["hashiraft"]))
			b.Create("b", 1).SetMeta([]byte(metaOf["hashiraft"]))
			require.NoError(t, errors.Join(set.AppendBatch(&b), set.Close()))
			makeCopy(t, fsys)
			check := func() error {
				set := must(streams.Open("copy", o))
				defer set.Close()
				return set.CheckRestored(set.Streams()...)
			}
			refusal := check()
			require.NotContains(t, succeeds(t, fsys, "verify", "copy"), "Not part of the log")
			obeyRefusal(t, fsys, refusal)
			require.NoError(t, check())
		})
	}
}

func TestNoCopyOfAQueueGivesAnIDTwice(t *testing.T) {
	for way, makeCopy := range waysToCopy {
		t.Run(way, func(t *testing.T) {
			fsys := wal.NewMemFS()
			put := func(dir, data string) queue.ID {
				q := must(queue.Open(dir, &queue.Options{Log: wal.Options{FS: fsys}}))
				defer q.Close()
				return must(q.Put(t.Context(), []byte(data)))
			}
			put(dir, "old")
			makeCopy(t, fsys)
			lost := put(dir, "lost")
			answers(t, fsys, "accept copy", exitSound, "nothing to accept")
			id := put("copy", "new")
			require.Greater(t, id, lost)
			require.Equal(t, "oldnew", succeeds(t, fsys, "cat", "copy", "1", fmt.Sprint(id)))
			r := walctl(fsys, "", "cat", "copy", fmt.Sprint(lost))
			require.Equal(t, exitError, r.exit, "the ID of a lost item names no other")
			require.Contains(t, r.errors, fmt.Sprint(id))
		})
	}
}

func TestANewerSnapshotDoesNotUndoARestore(t *testing.T) {
	for way, makeCopy := range map[string]func(*testing.T, vfs.FS){
		"archive":    waysToCopy["archive"],
		"import -to": func(t *testing.T, fsys vfs.FS) { importCopy(t, fsys, "-to", "4") },
	} {
		t.Run(way, func(t *testing.T) {
			fsys := logOfKind(t, kind.Plain, nil)
			makeCopy(t, fsys)
			succeeds(t, fsys, "truncate", "-before", "2", "copy")
			newer := wal.Options{FS: fsys, CoveredLSN: 7}
			require.ErrorIs(t, openAndClose("copy", wal.Options{FS: fsys, CoveredLSN: 7, Recovery: wal.PointInTime}), wal.ErrRestored)
			refusal := openAndClose("copy", newer)
			require.Equal(t, "four", succeeds(t, fsys, "cat", "copy", "4"))
			obeyRefusal(t, fsys, refusal)
			require.NoError(t, openAndClose("copy", newer))

			removeDir(t, fsys, "copy")
			makeCopy(t, fsys)
			require.NoError(t, openAndClose("copy", wal.Options{FS: fsys, CoveredLSN: 4}), "a state from that time needs no consent")
			require.NoError(t, openAndClose("copy", newer), "a later crash is an ordinary one")
		})
	}
}

// The manual backs up the log first, and then the snapshot.
func TestANewerSnapshotFitsABackup(t *testing.T) {
	for _, way := range []string{"backup", "export"} {
		fsys := logOfKind(t, kind.Plain, nil)
		waysToCopy[way](t, fsys)
		require.NoError(t, openAndClose("copy", wal.Options{FS: fsys, CoveredLSN: 7}), way)
	}
}

func TestAcceptSaysWhetherThereWasAMark(t *testing.T) {
	fsys := voter(t)
	succeeds(t, fsys, "backup", dir, "copy")
	golden(t, "accept", session(fsys, "accept log", "accept copy", "accept -json copy", "accept missing"))
}

func TestTheRefusalOfAQueueNamesAStepThatWorks(t *testing.T) {
	fsys := wal.NewMemFS()
	start := func(dir string, refuses bool) error {
		q, err := queue.Open(dir, &queue.Options{Log: wal.Options{FS: fsys, RefuseRestored: refuses}})
		if err != nil {
			return err
		}
		return q.Close()
	}
	require.NoError(t, start(dir, true))
	succeeds(t, fsys, "backup", dir, "copy")
	require.ErrorContains(t, start("copy", true), "open it once without Options.RefuseRestored")
	require.NoError(t, start("copy", false))
	require.NoError(t, start("copy", true))
}

// "rm DIR/*" leaves hidden files.
func TestANewNodeStartsBesideTheMarkOfItsRemovedLog(t *testing.T) {
	fsys := wal.NewMemFS()
	require.NoError(t, errors.Join(fsys.Mkdir(dir), restoremark.Set(fsys, dir)))
	for range 2 {
		require.NoError(t, startNode(fsys, dir))
	}
}

func TestARaftNodeRefusesASetThatHasEndedAtItsDamage(t *testing.T) {
	fsys := memfs.NewMem()
	set := must(streams.Open(dir, &streams.Options{Log: wal.Options{FS: fsys}}))
	var b streams.Batch
	b.Create("a", 1).SetMeta([]byte(metaOf["hashiraft"]))
	require.NoError(t, set.AppendBatch(&b))
	must(set.Streams()[0].Append([]byte("an entry")))
	require.NoError(t, set.Close())
	spoil(t, fsys, "an entry")

	for _, o := range []wal.Options{{FS: fsys, Recovery: wal.PointInTime, ReuseLSNs: true}, {FS: fsys}} {
		set := must(streams.Open(dir, &streams.Options{Log: o}))
		require.ErrorIs(t, set.CheckRestored(set.Streams()...), wal.ErrRestored)
		require.NoError(t, set.Close())
	}
}
