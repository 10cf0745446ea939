package journal

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

func longRecords(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprintf("<%d>%500s", i, ""))
	}
	return list
}

// hasOrBlames checks that a log has all records, or that page is the reason for each one that it lacks.
func hasOrBlames(t *testing.T, page badpage.Page, want []string, log *wal.Log, err error) {
	t.Helper()
	if err != nil {
		page.IsBlamed(t, err)
		return
	}
	if log.LastLSN() < wal.LSN(len(want)) {
		page.IsBlamed(t, log.Err())
		return
	}
	lost := 0
	for i, record := range want {
		got, err := log.Read(wal.LSN(i+1), nil)
		if err != nil {
			page.IsBlamed(t, err)
			lost++
			require.Less(t, lost, 10, "more records than the page has")
			continue
		}
		require.NoError(t, err)
		require.Equal(t, record, string(got))
	}
}

func TestBadPageLosesNoRecordSilently(t *testing.T) {
	want := longRecords(30)
	isLive := func(p badpage.Page) bool {
		return slices.ContainsFunc(append(want[20:], "other"), func(r string) bool { return p.Hides([]byte(r)) })
	}
	for name, end := range map[string]func(*rig){"closed": (*rig).stop, "power loss": (*rig).losePower} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := always(t)
				log := r.fill(0, want[:20]...)
				require.NoError(t, r.Checkpoint())
				for _, record := range want[20:] {
					_, err := log.Append([]byte(record))
					require.NoError(t, err)
				}
				r.fill(1, "other")
				// Let the log seal its segments. A segment without a seal needs the first page of the next one.
				time.Sleep(10 * time.Millisecond)
				end(r)
				for _, page := range badpage.All(t, r.disk, root) {
					for _, readOnly := range []bool{true, false} { // without the journal
						log, err := wal.Open(logDir(0), &wal.Options{FS: page.Copy(r.disk).FS(), ReadOnly: readOnly})
						if !errors.Is(err, wal.ErrNeedsJournal) {
							hasOrBlames(t, page, want, log, err)
						}
						if err == nil {
							require.NoError(t, log.Close())
						}
					}
					after := &rig{T: t, disk: page.Copy(r.disk)}
					var err error
					if after.Journal, err = Open(root, &Options{FS: after.disk.FS()}); err == nil {
						log, err := after.tryLog(0)
						hasOrBlames(t, page, want, log, err)
						require.NoError(t, after.Err(), "the replay")
						if !strings.HasPrefix(page.Path, logDir(1)) {
							after.requireRecords(after.openLog(1), "other")
						}
						after.stop()
					} else {
						require.True(t, page.Off == segment.HeaderSize || isLive(page), "dead records cost the journal: %v", err)
						page.IsBlamed(t, err)
					}
					after.disk.Heal()
					after.start()
					after.requireRecords(after.openLog(0), want...)
					after.stop()
				}
			})
		})
	}
}

// A kernel reads a page before it writes a part of it.
func TestReplayIntoABadPageWaitsForACopyOfTheFile(t *testing.T) {
	r := always(t)
	log := r.fill(0, "<synced>")
	require.NoError(t, r.Checkpoint())
	_, err := log.Append([]byte("<journaled>"))
	require.NoError(t, err)
	r.losePower()
	page := badpage.With(t, r.disk, logDir(0), "<synced>")
	file, err := r.disk.ReadFile(page.Path)
	require.NoError(t, err)
	r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Write && c.Name == page.Path }})
	r.start()
	page.IsBlamed(t, r.Err())
	_, err = r.tryLog(0)
	require.ErrorContains(t, err, "replace the file by a copy with zeros")
	r.fill(1, "other")
	r.stop()

	r.disk.Heal()
	clear(file[page.Off:page.End])
	require.NoError(t, files.Replace(r.disk, page.Path, 0o600, func(w io.Writer) error {
		_, err := w.Write(file)
		return err
	}))
	r.start()
	require.NoError(t, r.Err())
	file, err = r.disk.ReadFile(page.Path)
	require.NoError(t, err)
	require.Contains(t, string(file), "<journaled>")
}
