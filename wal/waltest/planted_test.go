package waltest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// scripted returns a test of a counter that takes these steps. It also writes a file of notes that
// it never syncs or reads, and that no explanation may blame.
func scripted(steps string) waltest.Test[*counter] {
	test := counterTest
	test.Images = 1
	test.Open = func(d *waltest.Disk) (*counter, error) {
		d.SetSyncTime(time.Millisecond) // in a bubble, the log's sync then never overtakes an early answer
		return counterTest.Open(d)
	}
	test.Work = func(c *counter, w *waltest.Writes) error {
		notes, err := c.on.Create("notes")
		if err != nil {
			return err
		}
		fmt.Fprintln(notes, steps)
		s := script{counter: c, w: w}
		for step := range strings.FieldsSeq(steps) {
			if err := s.take(step); err != nil {
				return err
			}
		}
		return nil
	}
	return test
}

type script struct {
	*counter
	w    *waltest.Writes
	n    int
	file files.File
}

func (s *script) take(step string) (err error) {
	switch step {
	case "append":
		s.n = s.w.Begin()
		s.sum++
		s.lsn++
		_, err = s.log.AppendAsync([]byte("1"))
	case "wait":
		err = s.log.Sync()
	case "answer":
		s.w.Ack(s.n)
	case "create":
		s.file, err = s.on.Create("store/checkpoint.tmp")
	case "write":
		_, err = fmt.Fprintln(s.file, s.sum, s.lsn)
	case "sync":
		err = s.file.Sync()
	case "rename":
		err = s.on.Rename("store/checkpoint.tmp", "store/checkpoint")
	case "syncdir":
		err = s.on.SyncDir("store")
	case "truncate":
		err = s.log.TruncateFront(s.lsn + 1)
	default:
		panic(step)
	}
	return err
}

// says requires that text is want, in which "…" stands for any text within a line.
func says(t *testing.T, text string, want ...string) {
	t.Helper()
	require.Regexp(t, "^"+strings.ReplaceAll(regexp.QuoteMeta(strings.Join(want, "\n")), "…", ".*")+"$", text)
}

func TestPlantedBugsAreFoundAndExplained(t *testing.T) {
	const (
		rename    = `"rename store/checkpoint.tmp store/checkpoint" (planted_test.go:…)`
		renamed   = `The file was renamed before it was synced: ` + rename + `.`
		content   = `…: the content of store/checkpoint, from "write store/checkpoint.tmp 0+4" (planted_test.go:…) on.`
		truncated = `The call "write store/log/FRONT …" (TruncateFront at planted_…) came before store/checkpoint was durable.`
		name      = `Lost: the name store/checkpoint, from ` + rename + `.`
	)
	for bug, c := range map[string]struct {
		steps string
		cause []string // of each failure
	}{
		"none": {"append wait answer create write sync rename syncdir truncate", nil},
		"no sync": {
			"append wait answer create write rename syncdir truncate",
			[]string{renamed, content, `Missing: a sync of the file "store/checkpoint". None follows.`},
		},
		"no sync of the directory": {
			"append wait answer create write sync rename truncate",
			[]string{truncated, name, `Missing: a sync of the directory "store". None follows.`},
		},
		"a rename before the sync": {
			"append wait answer create write rename sync syncdir truncate",
			[]string{renamed, content, `Missing: a sync of the file "store/checkpoint". It comes too late: "sync …`},
		},
		"a truncation before the snapshot is durable": {
			"append wait answer create write sync rename truncate syncdir",
			[]string{truncated, name, `Missing: a sync of the directory "store". It comes too late: "syncdir store" (…).`},
		},
	} {
		t.Run(bug, func(t *testing.T) {
			failures := inBubble(t, c.steps)
			require.Equal(t, c.cause == nil, len(failures) == 0, "%v", failures)
			for _, f := range failures {
				says(t, f.Cause, c.cause...)
				replays(t, f)
			}
		})
	}
	t.Run("an answer before the wait", func(t *testing.T) {
		failures := inBubble(t, "append answer wait")
		require.NotEmpty(t, failures)
		for _, f := range failures { // the answer may even come before the log's write
			require.Regexp(t, `^Write 0 was acknowledged before `, f.Cause)
			replays(t, f)
		}
		says(t, failures[len(failures)-1].Cause,
			`Write 0 was acknowledged before it was durable.`,
			`Lost: the content of store/log/….seg, from "write … on.`,
			`Missing: a sync of the file "store/log/….seg". It comes too late: "sync store/log/….seg"….`)
	})
}

func inBubble(t *testing.T, steps string) (failures []waltest.Failure) {
	synctest.Test(t, func(t *testing.T) { failures = explore(t, scripted(steps)).Failures })
	return failures
}

// replays requires that the failure comes again without the work, although each log has another id.
func replays(t *testing.T, failure waltest.Failure) {
	test := counterTest
	test.Work = func(*counter, *waltest.Writes) error { panic("not in a replay") }
	test.Replay = save(t, failure)
	failure.Count = 1
	require.Equal(t, failure.String(), only(t, test).String())
}

// records is an engine that appends records of 1,300 bytes to one file. It drops a last record with wrong bytes.
type records struct {
	files.File
	n int
}

var record = bytes.Repeat([]byte("r"), 1300)

// recordsTest returns a test of that engine. With dropsPart, it also drops a record that the end of the file cuts off.
func recordsTest(dropsPart bool) waltest.Test[*records] {
	return waltest.Test[*records]{
		Open: func(d *waltest.Disk) (*records, error) {
			f, err := d.OpenFile("data", os.O_RDWR|os.O_CREATE, 0o600)
			if err != nil {
				return nil, err
			}
			data, err := io.ReadAll(f)
			if err == nil && len(data)%len(record) != 0 && !dropsPart {
				err = io.ErrUnexpectedEOF
			}
			if err != nil {
				return nil, errors.Join(err, f.Close())
			}
			r := &records{File: f}
			for bytes.HasPrefix(data[r.n*len(record):], record) {
				r.n++
			}
			return r, d.SyncDir(".")
		},
		Work: func(r *records, w *waltest.Writes) error {
			add := func(int) error {
				_, err := r.WriteAt(record, int64(r.n*len(record)))
				r.n++
				return errors.Join(err, r.Sync())
			}
			return errors.Join(w.Do(add), w.Do(add))
		},
		Check:  func(r *records, h waltest.History) error { return h.CheckCount(r.n) },
		Images: 1,
	}
}

func TestFileThatEndsWithinAWriteIsFoundWithAnySeed(t *testing.T) {
	for seed := range uint64(10) {
		sound, broken := recordsTest(true), recordsTest(false)
		sound.Seed, broken.Seed = seed, seed
		require.Empty(t, explore(t, sound).Failures)
		failures := explore(t, broken).Failures
		require.NotEmpty(t, failures)
		says(t, failures[0].Cause,
			`The engine does not recover if "write data 0+1300" (planted_test.go:…) reaches the disk only in part.`,
			`Torn, and cut off after 512 bytes: the content of data, from "write data 0+1300" (planted_test.go:…) on.`)
	}
}
