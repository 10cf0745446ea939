package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

func outboxOptions(fsys vfs.FS, c *wal.Codec) *queue.Options {
	return &queue.Options{Log: wal.Options{FS: fsys, Codec: c, SegmentSize: 16 << 10, Logger: slog.New(slog.DiscardHandler)}}
}

// outbox returns an open queue with the items 1 to 5. "audit" needs all. "mail" has acknowledged 1 and 3, and delays 2.
func outbox(t *testing.T, fsys vfs.FS, c *wal.Codec) *queue.Queue {
	q := must(queue.Open(dir, outboxOptions(fsys, c)))
	t.Cleanup(func() { _ = q.Close() })
	must(q.Consumer("audit"))
	mail := must(q.Consumer("mail"))
	for id := 1; id <= 5; id++ {
		must(q.Put(t.Context(), fmt.Appendf(nil, "item%d", id)))
	}
	for range 3 {
		must(mail.Next(t.Context()))
	}
	require.NoError(t, mail.Ack(1, 3))
	require.NoError(t, mail.Nack(2, 2*time.Second))
	require.NoError(t, q.Sync())
	pass()
	return q
}

// withOutbox runs f with a closed outbox, once plain and once encrypted. keys is the flag that reads it.
func withOutbox(t *testing.T, f func(t *testing.T, fsys vfs.FS, c *wal.Codec, keys string)) {
	file := keyFile(t, 1)
	strict := must(wal.NewCodec(wal.CodecOptions{Keys: wal.KeyFile(file)}))
	for keys, c := range map[string]*wal.Codec{"": nil, " -keys " + file: strict} {
		inStillTime(t, func(t *testing.T) {
			fsys := memfs.NewMem()
			require.NoError(t, outbox(t, fsys, c).Close())
			pass()
			f(t, fsys, c, keys)
		})
	}
}

// mailed puts the item "new" into a queue, and returns all that "mail" then gets.
func mailed(t *testing.T, fsys vfs.FS, dir string, c *wal.Codec) string {
	var got []string
	o := outboxOptions(fsys, c)
	o.Damaged = func(d queue.Damage) { got = append(got, fmt.Sprint("damaged", d.First)) }
	q := must(queue.Open(dir, o))
	defer q.Close()
	mail := must(q.Consumer("mail"))
	must(q.Put(t.Context(), []byte("new")))
	for {
		item, ok, err := mail.TryNext()
		require.NoError(t, err)
		if !ok {
			return strings.Join(got, " ")
		}
		got = append(got, string(item.Data))
	}
}

// wipeItem damages an item of the outbox beyond repair.
func wipeItem(t *testing.T, fsys vfs.FS, id segment.LSN) {
	for p := range recovery.Rescue(recovery.Config{FS: fsys, Dir: dir}) {
		if p.Kind == recovery.PieceRecord && p.LSN == id {
			at := bytes.Index(read(t, fsys, p.Path), p.Data)
			zero(t, fsys, p.Path, at, at+len(p.Data))
		}
	}
}

func TestQueueSession(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		q := outbox(t, fsys, nil)
		got := session(fsys, "consumers log", "consumers -json log", "consumers absent", "drop -consumer audit log",
			"cat -json log 2", "dump -from 5 log", "dump -raw -from 4 log", "dump -json -last 1 -n 1 log")
		require.NoError(t, q.Close())
		for _, command := range []string{"ls", "stats"} {
			answers(t, fsys, command+" log", exitSound, "a queue")
			answers(t, fsys, command+" -json log", exitSound, `{"queue":true}`)
		}
		answers(t, fsys, "dump -raw "+path(1), exitSound, "item1\nitem2\n")
		got += session(fsys, "append log", "truncate -n -before 3 log", "truncate -after 2 log", "append plain", "consumers plain",
			"drop -consumer audit plain", "drop -consumer adit log", "drop -consumer= log")
		wipeItem(t, fsys, 2)
		got += session(fsys, "verify log", "consumers log", "cat log 2 4", "repair -json log",
			"repair -accept-loss 2-5 -reuse-lsns log", "export log out", "backup log copy", "recover log out",
			"import -renumber out new", "import out new", "cat new 2",
			"drop -consumer audit log", "drop -json -consumer mail log", "consumers log")
		requireDocumented(t, got)
		golden(t, "queue", got)
	})
}

func TestConsumersWritesNothing(t *testing.T) {
	withOutbox(t, func(t *testing.T, fsys vfs.FS, _ *wal.Codec, _ string) {
		wipeItem(t, fsys, 1)
		watched := vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op.Mutates() || c.Op == vfs.Lock {
				t.Error(c.Op, c.Name)
			}
			return do(int(c.Size))
		})
		answers(t, watched, "consumers log", exitSound, "items 1 to 5")
	})
}

func TestEachCopyOfAQueueHasItsItemsAndConsumers(t *testing.T) {
	withOutbox(t, func(t *testing.T, fsys vfs.FS, c *wal.Codec, keys string) {
		store := t.TempDir()
		for _, line := range []string{"rotate log", "repair log", "verify log", "map log", "holds log", "drop log", "keys log" + keys,
			"backup log copy", "diff log copy" + keys, "export log out", "import out imported", "import -to 2 out early",
			"archive log " + store, "history " + store, "restore " + store + " restored", "restore -lsn 2 " + store + " second"} {
			answers(t, fsys, line, exitSound, "")
		}
		dumped := succeeds(t, fsys, strings.Fields("dump -json log"+keys)...)
		require.Zero(t, walctl(fsys, dumped, "import", "-", "plain").exit)
		require.Equal(t, "item2 item4 item5 new", mailed(t, fsys, "plain", nil))
		for _, made := range []string{"log", "copy", "imported", "restored"} {
			require.Equal(t, "item2 item4 item5 new", mailed(t, fsys, made, c), made)
		}
		for _, made := range []string{"early", "second"} {
			require.Equal(t, "item1 item2 new", mailed(t, fsys, made, c), made)
		}

		short := regexp.MustCompile(`{"lsn":[3-5].*\n`).ReplaceAllString(dumped, "")
		require.Contains(t, walctl(fsys, short, "import", "-", "short").errors, "has got item 3, but the queue ends at 2")
		require.Zero(t, walctl(fsys, short, "import", "-records-only", "-", "short").exit)
		answers(t, fsys, "verify short", exitCorrupt, "has got item 3")
		answers(t, fsys, "repair short", exitCorrupt, "walctl restore -replace")
	})
}

func TestEachAdviceForADamagedQueueHolds(t *testing.T) {
	withOutbox(t, func(t *testing.T, fsys vfs.FS, c *wal.Codec, keys string) {
		copyDir(t, fsys, dir, fsys, "copy")
		wipeItem(t, fsys, 4)
		copyDir(t, fsys, dir, fsys, "passed")
		answers(t, fsys, "verify passed", exitCorrupt, "the program starts, but cannot read record 4")
		require.Equal(t, "item2 damaged4 item5 new", mailed(t, fsys, "passed", c))

		copyDir(t, fsys, dir, fsys, "repaired")
		answers(t, fsys, "repair -from copy repaired", exitSound, "sound: nothing is damaged")
		require.Equal(t, "item2 item4 item5 new", mailed(t, fsys, "repaired", c))

		require.NoError(t, fsys.Remove("log/FRONT"))
		answers(t, fsys, "verify log", exitCorrupt, "Open refuses this log")
		answers(t, fsys, "recover log out", exitCorrupt, "")
		for _, flag := range []string{"-renumber", "-keep-to-gap", "-from 5"} {
			answers(t, fsys, "import out new "+flag, exitError, "this is a queue")
		}
		answers(t, fsys, "import out new", exitSound, "lacks 1 item")
		answers(t, fsys, "verify new", exitCorrupt, "the program starts, but lacks 1 item")
		store := t.TempDir()
		answers(t, fsys, "archive new "+store, exitSound, "")
		if c != nil {
			answers(t, fsys, "restore "+store+" restored"+keys, exitCorrupt, "-accept-loss")
		}
		answers(t, fsys, "restore "+store+" restored", exitSound, "")
		require.Equal(t, "item2 damaged4 item5 new", mailed(t, fsys, "new", c))
		answers(t, fsys, "import -to 4 out early", exitSound, "")
		require.Equal(t, "item1 item2 item3 damaged4 new", mailed(t, fsys, "early", c))
	})
}

func TestImportFillsAGapBeforeTheFirstLedger(t *testing.T) {
	withOutbox(t, func(t *testing.T, fsys vfs.FS, c *wal.Codec, _ string) {
		mailed(t, fsys, dir, c)
		require.NoError(t, fsys.Remove(path(1)))
		answers(t, fsys, "consumers log", exitSound, "items 1 to 6")
		answers(t, fsys, "recover log out", exitCorrupt, "")
		answers(t, fsys, "import out new", exitSound, "lacks 5 items")
		require.Equal(t, "damaged2 damaged4 damaged5 new new", mailed(t, fsys, "new", c))
	})
}

func TestDropOfAConsumerKeepsTheCodec(t *testing.T) {
	withOutbox(t, func(t *testing.T, fsys vfs.FS, c *wal.Codec, keys string) {
		answers(t, fsys, "drop -consumer audit log -keys "+keyFile(t, 2), exitError, "")
		if c != nil {
			answers(t, fsys, "drop -consumer audit log", exitError, "pass -keys")
			answers(t, fsys, "consumers log", exitSound, "pass -keys")
			answers(t, fsys, "consumers -json log", exitSound, `"age_seconds":null`)
		}
		answers(t, fsys, "consumers -json log"+keys, exitSound, `"age_seconds":2`)
		answers(t, fsys, "drop -consumer audit log"+keys, exitSound, "5 items")
		answers(t, fsys, "consumers log", exitSound, "items 2 to 5")
		require.Equal(t, "item2 item4 item5 new", mailed(t, fsys, dir, c))
	})
}

func TestDropOfAConsumerFreesAFullDisk(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		disk := waltest.New(4096)
		q := outbox(t, disk.FS(), nil)
		require.NoError(t, q.DeleteConsumer("mail"))
		for range 20 {
			must(q.Put(t.Context(), make([]byte, 100<<10)))
		}
		require.NoError(t, q.Close())
		full := disk.Used()
		disk.SetLimit(full)
		answers(t, disk.FS(), "drop -consumer audit log", exitSound, "25 items")
		require.Less(t, disk.Used(), full/2)
	})
}
