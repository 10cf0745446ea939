package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// contents returns what a program sees of a log: first LSN, records with their batches, and meta.
func contents(t *testing.T, fsys vfs.FS, dir string) string {
	l, err := wal.Open(dir, &wal.Options{FS: fsys, ReadOnly: true})
	require.NoError(t, err)
	defer l.Close()
	var s strings.Builder
	s.WriteString(words.Span(l.FirstLSN(), l.LastLSN()) + ":")
	for r, err := range l.Records(l.FirstLSN()) {
		require.NoError(t, err)
		s.WriteString(" " + string(r.Data) + map[bool]string{true: "+"}[r.More])
	}
	return s.String() + " meta " + string(l.Meta())
}

func removeDir(t *testing.T, fsys vfs.FS, dir string) {
	for _, name := range must(fsys.List(dir)) {
		remove(t, fsys, dir+"/"+name)
	}
	remove(t, fsys, dir)
}

// batches returns a log that begins at LSN 3 and has two batches with metas.
func batches(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	inStillTime(t, func(t *testing.T) {
		l := open(t, fsys)
		appendAll(t, l, "one", "two", "three", "four")
		require.NoError(t, l.TruncateFront(3))
		for _, name := range []string{"a", "b"} {
			var b wal.Batch
			b.SetMeta([]byte("meta " + name))
			b.Add([]byte(name + "1"))
			b.Add([]byte(name + "2"))
			_, err := l.AppendBatch(&b)
			require.NoError(t, err)
			require.NoError(t, l.Rotate())
		}
		appendAll(t, l, "last")
		require.NoError(t, l.Close())
	})
	return fsys
}

func TestImportMakesTheLogThatWasSaved(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		want := "records 3 to 9: three four a1+ a2 b1+ b2 last meta meta b"
		require.Equal(t, want, contents(t, fsys, dir))
		for _, save := range []string{"export", "recover", "export -json", "recover -json"} {
			saved := walctl(fsys, "", append(strings.Fields(save), dir, "-")...)
			require.Equal(t, result{0, saved.out, "7 records, 21 bytes, from LSN 3 to 9\n"}, saved, save)
			r := walctl(fsys, saved.out, "import", "-", "copy")
			require.Equal(t, result{0, "copy: records 3 to 9\n", ""}, r)
			require.Equal(t, want, contents(t, fsys, "copy"))
			require.Equal(t, 0, walctl(fsys, "", "verify", "copy").exit)
			removeDir(t, fsys, "copy")
		}
	})
}

func TestEmptyLogKeepsItsNextLSN(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		require.NoError(t, l.Reset(501))
		require.NoError(t, l.Close())
		for _, json := range []string{"-json=true", "-json=false"} {
			saved := walctl(fsys, "", "export", json, dir, "-")
			require.Equal(t, 0, saved.exit)
			require.Equal(t, "copy: no records, the next one gets LSN 501\n", walctl(fsys, saved.out, "import", "-", "copy").out)
			removeDir(t, fsys, "copy")
		}
	})
}

func TestImportAsksWhatToDoAtAGap(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		flip(t, fsys, path(1), "a2")
		require.Equal(t, 2, walctl(fsys, "", "export", dir, "-").exit)
		r := walctl(fsys, "", "recover", dir, "saved")
		require.Equal(t, 2, r.exit)
		require.Contains(t, r.out, "6 records, 19 bytes, from LSN 3 to 9\nmissing: record 6: ")
		for flags, want := range map[string]string{
			"":             "record 6; pass -keep-to-gap",
			"-keep-to-gap": "records 3 to 4: three four meta ",
			"-renumber":    "records 3 to 8: three four a1 b1+ b2 last meta meta b",
			"-from 7":      "records 7 to 9: b1+ b2 last meta meta b",
			"-from 9":      "record 9: last meta meta b",
			"-to 4":        "records 3 to 4: three four meta ",
		} {
			r := walctl(fsys, "", append(strings.Fields("import "+flags), "saved", "copy")...)
			if flags == "" {
				require.Equal(t, 1, r.exit)
				require.Contains(t, r.errors, want)
				_, err := fsys.List("copy")
				require.Error(t, err, "nothing is left")
				continue
			}
			require.Equal(t, 0, r.exit, "%s: %s", flags, r.errors)
			require.Equal(t, want, contents(t, fsys, "copy"), flags)
			removeDir(t, fsys, "copy")
		}
	})
}

// A raft node that starts with an old meta could vote twice in one term.
func TestImportSaysThatAMetaMayBeLost(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		for damaged, isOld := range map[string]bool{"older": false, "newer": true} {
			fsys := memfs.NewMem()
			l := open(t, fsys)
			for _, meta := range []string{"older", "newer"} {
				var b wal.Batch
				b.SetMeta([]byte(meta))
				_, err := l.AppendBatch(&b)
				require.NoError(t, err)
				appendAll(t, l, "one")
			}
			require.NoError(t, l.Close())
			flip(t, fsys, path(1), damaged)
			saved := walctl(fsys, "", "recover", dir, "-")
			require.Equal(t, 2, saved.exit)
			r := walctl(fsys, saved.out, "import", "-", "copy")
			require.Equal(t, 0, r.exit, r.errors)
			require.Equal(t, isOld, strings.Contains(r.out, "may go back to an older meta"), "%s: %s", damaged, r.out)
		}
	})
}

func TestImportChangesNothingThatIsThere(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		saved := walctl(fsys, "", "export", dir, "-").out
		before := fsys.Hash()
		r := walctl(fsys, saved, "import", "-", dir)
		require.Equal(t, 1, r.exit)
		require.Contains(t, r.errors, "is not empty: it has "+"0000000000000001.seg")
		require.Equal(t, 1, walctl(fsys, "", "export", dir, path(1)).exit)
		require.Equal(t, before, fsys.Hash())
	})
}

// interrupting is an input that ends the context of the command at its third read.
type interrupting struct {
	io.Reader
	reads int
	stop  func()
}

func (i *interrupting) Read(p []byte) (int, error) {
	if i.reads++; i.reads == 3 {
		i.stop()
	}
	return i.Reader.Read(p[:min(len(p), 100)])
}

func TestInterruptedCommandLeavesNothing(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := batches(t)
		saved := walctl(fsys, "", "export", dir, "-").out
		before := fsys.Hash()
		ctx, stop := context.WithCancel(t.Context())
		var errs bytes.Buffer
		require.Equal(t, exitInterrupted, runOn(ctx, fsys, []string{"import", "-", "copy"}, &interrupting{strings.NewReader(saved), 0, stop}, io.Discard, &errs))
		require.Equal(t, exitInterrupted, runOn(ctx, fsys, []string{"recover", dir, "saved"}, nil, io.Discard, &errs))
		require.Equal(t, exitInterrupted, runOn(ctx, fsys, []string{"verify", dir}, nil, io.Discard, &errs))
		require.Equal(t, before, fsys.Hash())
	})
}

// TestKilledImportCanBeRepeated ends an import at each call that changes something. Nothing cleans up
// after it.
func TestKilledImportCanBeRepeated(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		saved := walctl(raftNode(t), "", "export", dir, "-").out
		for calls, done := 0, false; !done; calls++ {
			fsys := memfs.NewMem()
			var left atomic.Int64
			left.Store(int64(calls))
			killed := vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op.Mutates() && left.Add(-1) < 0 {
					return 0, errors.New("killed")
				}
				return do(int(c.Size))
			})
			done = walctl(killed, saved, "import", "-segment-size", "8192", "-", "copy").exit == 0
			if r := walctl(fsys, saved, "import", "-", "copy"); r.exit != 0 {
				require.Contains(t, r.errors, "is not empty", "call %d", calls)
			}
			require.Equal(t, "records 1 to 3: one two three meta "+raftMeta(1), contents(t, fsys, "copy"), "call %d", calls)
			require.Equal(t, 0, walctl(fsys, "", "verify", "copy").exit)
		}
	})
}

// TestInterruptedCommandDoesNotWaitForItsInput has a terminal at which nobody types.
func TestInterruptedCommandDoesNotWaitForItsInput(t *testing.T) {
	for _, args := range []string{"append log", "import - log"} {
		inStillTime(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			in, typed := io.Pipe()
			defer in.Close()
			exit := make(chan int)
			var out bytes.Buffer
			go func() {
				exit <- runOn(ctx, memfs.NewMem(), strings.Fields(args), in, &out, io.Discard)
			}()
			if strings.HasPrefix(args, "append") {
				_, err := typed.Write([]byte("one\ntwo\nthr"))
				require.NoError(t, err)
			}
			synctest.Wait()
			stop()
			require.Equal(t, exitInterrupted, <-exit, args)
			if strings.HasPrefix(args, "append") {
				require.Equal(t, "durable so far: 2 lines, records 1 to 2\n", out.String())
			}
		})
	}
}
