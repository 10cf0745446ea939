package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

// The tests of this file have a store that loses, changes or hides objects, or fails for a while.

func TestLostObjectShowsInStatusAndHidesNoOtherPoint(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.write(60)
		m.snapshot()
		m.save(1)
		lose := func(name string) {
			m.ok(m.link.Delete(t.Context(), name))
			pass(auditEvery)
			require.ErrorContains(t, m.archiver.Status().Err, name)
		}
		lose(pieceName(1))
		m.ok(m.upload()) // the newest point does not need it
		spans, err := History(t.Context(), m.link)
		require.ErrorIs(t, err, wal.ErrCorrupt)
		require.EqualValues(t, 2, spans[0].From.Piece)

		lose(m.link.names(snapshotPrefix)[1])
		require.ErrorIs(t, m.upload(), wal.ErrCorrupt)
		m.snapshot()
		m.ok(m.upload())

		lose(pieceName(m.archiver.writer.tip.Run.Start))
		m.restart()
		require.ErrorContains(t, m.upload(), "the newest point cannot be restored")
		require.EqualValues(t, 2, m.archiver.Status().Lost)

		m.write(60)
		m.snapshot()
		m.ok(m.upload())
		pass(2 * time.Hour)
		m.prune()
		m.ok(m.archiver.Status().Err)
	}, byHand)
}

// oddStore is a bucket with one flaw.
type oddStore struct {
	*bucket
	flaw string // a part of the error that names it
}

func (s oddStore) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	switch {
	case s.flaw == "changes the objects":
		data = append([]byte("1f\r\n"), data...)
	case s.flaw == "does not return":
		return "version", nil
	case s.flaw == "conditions of a put" && replaces != "":
		return "", ErrConflict
	}
	return s.bucket.Put(ctx, name, data, replaces)
}

func (s oddStore) List(ctx context.Context, prefix, after string) ([]string, error) {
	if s.flaw == "does not list" {
		return nil, nil
	}
	return s.bucket.List(ctx, prefix, after)
}

func TestStoreThatCannotBeSafeIsRefusedByName(t *testing.T) {
	for _, flaw := range []string{"changes the objects", "does not return", "does not list", "conditions of a put"} {
		m := newMachine(t, newBucket(), "a")
		m.open()
		o := &Options{Logger: slog.New(slog.DiscardHandler)}
		a, err := Start(m.Log, oddStore{m.link.bucket, flaw}, o)
		m.ok(err)
		require.ErrorIs(t, a.Sync(t.Context()), errors.ErrUnsupported)
		require.True(t, a.Status().Stopped)
		require.ErrorContains(t, a.Close(t.Context()), flaw)

		a, err = Start(m.Log, m.link, o)
		m.ok(err)
		require.NoError(t, a.Close(t.Context()), "once the store is repaired")
	}
}

func TestCallThatWaitsForItsTurnLearnsWhyTheArchiverStopped(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		a, err := Start(m.Log, newBucket(), &Options{Logger: m.archiver.opts.Logger})
		m.ok(err)
		go a.do(t.Context(), func(context.Context) (bool, error) {
			pass(2 * time.Millisecond)
			return false, errUnsafe
		})
		pass(time.Millisecond)
		err = a.do(t.Context(), func(context.Context) (bool, error) { return false, nil })
		require.ErrorIs(t, err, errUnsafe, "a stopped Archiver has worked")
		require.ErrorIs(t, a.Close(t.Context()), errUnsafe)
	})
}

type httpError int

func (e httpError) Error() string       { return fmt.Sprint("status ", int(e)) }
func (e httpError) HTTPStatusCode() int { return int(e) }

func TestRestoreWaitsOnlyForAFaultThatMayPass(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(5)
		m.stop()
		during := func(length time.Duration, prefix string, fault error) error {
			end := time.Now().Add(length)
			m.link.set(func(c call, do func() error) error {
				if strings.HasPrefix(c.name, prefix) && time.Now().Before(end) {
					return fault
				}
				return do()
			})
			return m.rehearse(RestoreOptions{})
		}
		m.ok(during(time.Minute, "", httpError(500)))
		m.ok(during(time.Minute, piecePrefix, io.ErrUnexpectedEOF))
		require.ErrorIs(t, during(3*time.Minute, "", httpError(503)), httpError(503))
		require.ErrorIs(t, during(time.Second, piecePrefix, httpError(403)), httpError(403))
		require.ErrorIs(t, during(time.Second, "", errDown), errDown, "the address may be wrong")
	})
}

func TestStoreThatWasPutBackOrIsNotMountedIsNamed(t *testing.T) {
	scenario(t, func(t *testing.T, m *machine) {
		m.save(1)
		older := maps.Clone(m.link.objects)
		m.save(1)
		m.link.objects = older
		require.ErrorContains(t, m.upload(), "older copy")

		m.opts.MustExist = true
		m.link.objects = map[string][]byte{}
		m.restart()
		require.ErrorIs(t, m.upload(), fs.ErrNotExist)
		require.Empty(t, m.link.objects)
		m.link.objects = older
		m.ok(m.upload())
		require.Equal(t, "a1-a2", m.restores(RestoreOptions{}))
	}, byHand)
}

func TestDirStaysWhereItWasAfterAChangeOfTheWorkingDirectory(t *testing.T) {
	home := t.TempDir()
	t.Chdir(home)
	store := Dir("store")
	t.Chdir(t.TempDir())
	_, err := store.Put(t.Context(), headName, nil, "")
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(home, "store", headName))
}
