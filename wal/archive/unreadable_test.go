package archive

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

func paged(m *machine) { m.logOpts.SegmentSize = 24 << 10 }

func (m *machine) recordOf(lsn wal.LSN) []byte { return fmt.Appendf(nil, "%s%-100d", m.tag, lsn) }

func TestUploadNeedsOnlyThePagesThatTheArchiveLacks(t *testing.T) {
	for i, more := 0, true; more; i++ {
		scenario(t, func(t *testing.T, m *machine) {
			m.save(70)
			m.link.down()
			m.write(160)
			pass(time.Second)
			pages := badpage.All(t, m.disk, logDir)
			more = i+1 < len(pages)
			page := pages[i]
			page.Fail(m.disk)
			m.link.up()
			isNeeded := false
			for lsn := wal.LSN(71); lsn <= 230; lsn++ {
				isNeeded = isNeeded || page.Hides(m.recordOf(lsn))
			}
			if err := m.upload(); isNeeded && err != nil {
				page.IsBlamed(t, err)
				m.disk.Heal()
			} else {
				m.ok(err)
			}
			m.ok(m.upload())
			require.Equal(t, "a1-a230", m.restores(RestoreOptions{}))
		}, paged)
	}
}

func TestArchiveThatWaitsForABadPageIsLoudUntilMaxHeld(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(10)
		m.link.down()
		m.write(220)
		pass(time.Second)
		page := badpage.With(t, m.disk, logDir, string(m.recordOf(70)))
		require.Greater(t, page.Off, int64(segment.HeaderSize))
		page.Fail(m.disk)
		m.link.up()
		m.ok(m.TruncateFront(220))
		pass(time.Minute)
		status := m.archiver.Status()
		page.IsBlamed(t, status.Err)
		require.Greater(t, status.Lag, time.Minute)
		require.Greater(t, status.Archived, wal.LSN(40), "the records before the page")
		require.Equal(t, 1, strings.Count(m.lines.String(), "walctl repair"), "lines of the logger")
		require.Equal(t, page.Path, m.Segments()[0].Path)

		m.stop()
		m.opts.MaxHeld = 1
		m.start()
		m.ok(m.TruncateFront(221))
		m.ok(m.upload())
		require.Equal(t, "a221-a230", m.restores(RestoreOptions{}))
	}, paged)
}
