package wal

import (
	"io/fs"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// viewed opens the log beside itself, to read, and returns a reader that has read the first
// record, with the file open.
func (l *testLog) viewed() (v *testLog, r *Reader) {
	v = l.view()
	r = v.reader(v.FirstLSN(), v.FirstLSN())
	v.read(v.FirstLSN() + 1)
	return v, r
}

// TestReadOnlyLogSaysTruncatedWhenItsFileIsUsedAgain: it has the file open, and has not
// looked since the writer made another segment of it, as the clock stands still.
func TestReadOnlyLogSaysTruncatedWhenItsFileIsUsedAgain(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.fillSegments(3)
		v, _ := l.viewed()
		_, r := l.viewed()
		l.turnOver(4)
		require.NotZero(t, l.reused())
		require.ErrorIs(t, second(v.Read(3, nil)), ErrTruncated)
		for r.Next() { // what was read ahead
			require.Equal(t, text(r.Record().LSN, 0), string(r.Record().Data))
		}
		require.ErrorIs(t, r.Err(), ErrTruncated)
	})
}

// TestReadOnlyLogFindsARecordWhoseFileIsUsedAgain: a TruncateBack took it, and it was
// appended once more, while the read-only log did not look.
func TestReadOnlyLogFindsARecordWhoseFileIsUsedAgain(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.fillSegments(4)
		synctest.Wait()
		two := l.Segments()[1]
		lsn := two.First + 5
		v := l.view()
		w := l.view()
		r := w.readerAt(two.First)
		v.read(lsn) // and has the file open
		w.read(lsn)
		l.life++
		l.truncateBack(two.First - 1)
		synctest.Wait()
		require.NotEmpty(t, l.spares())
		for l.fill(1); l.reused() < 2; {
			l.fill(1)
			synctest.Wait()
		}
		require.Greater(t, l.LastLSN(), lsn)
		v.looked() // it has looked just now
		require.Equal(t, l.want[lsn], string(v.read(lsn)))
		require.True(t, r.Next(), "%v", r.Err())
		require.Equal(t, l.want[two.First], string(r.Record().Data))
	})
}

// TestReadOnlyLogMeetsAFileThatIsUsedAgainOnItsWay to a record in another one: it has opened
// the file, and the writer makes another segment of it before the header is read.
func TestReadOnlyLogMeetsAFileThatIsUsedAgainOnItsWay(t *testing.T) {
	for how, read := range map[string]func(v *testLog, lsn LSN) (string, error){
		"Read": func(v *testLog, lsn LSN) (string, error) {
			data, err := v.Read(lsn, nil)
			return string(data), err
		},
		"Next": func(v *testLog, lsn LSN) (string, error) {
			r, err := v.NewReader(lsn)
			require.NoError(v.t, err)
			r.Next()
			return string(r.Record().Data), r.Err()
		},
	} {
		t.Run(how, func(t *testing.T) {
			bubble(t, reusing, func(t *testing.T, l *testLog) {
				l.fillSegments(7) // a read in the newest one opens no other
				synctest.Wait()
				list := l.Segments()
				met := false
				v := l.viewOn(intercept(l.opts.FS, func(c vfs.Call) error {
					if c.Op == vfs.Stat && c.Name == list[4].Path && !met {
						met = true
						for _, s := range list[4:6] {
							l.truncateFront(s.First)
							for synctest.Wait(); len(l.spares()) > 0; synctest.Wait() {
								l.fill(1)
							}
						}
					}
					return nil
				}))
				got, err := read(v, list[5].First)
				require.True(t, met)
				require.NoError(t, err)
				require.Equal(t, l.want[list[5].First], got)
			})
		})
	}
}

// TestReadOnlyLogThatCannotLookBelievesNoDamage: the file may be another segment.
func TestReadOnlyLogThatCannotLookBelievesNoDamage(t *testing.T) {
	bubble(t, reusing, func(t *testing.T, l *testLog) {
		l.fillSegments(3)
		fail := 0
		for _, c := range []struct {
			looks int // that fail
			want  error
		}{{1 << 20, fs.ErrPermission}, {2, ErrTruncated}} {
			v := l.viewOn(intercept(l.opts.FS, func(c vfs.Call) error {
				if c.Op == vfs.List && fail > 0 {
					fail--
					return &fs.PathError{Op: "open", Path: c.Name, Err: fs.ErrPermission}
				}
				return nil
			}))
			first := l.FirstLSN()
			v.read(first)
			l.turnOver(4)
			fail = c.looks
			v.looked() // it has looked just now
			require.ErrorIs(t, second(v.Read(first+2, nil)), c.want)
			fail = 0
			require.NoError(t, v.Close())
		}
	})
}
