package engine

import (
	"context"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/wal/waltest"
)

// newCommand forgets what the writer knows.
func (v *vault) newCommand() {
	v.Writer = backup.Writer{Store: v.Store, Read: v.Read, Warn: v.Warn, Keep: v.Keep}
}

// on runs fault before each call of one method of the store.
func (v *vault) on(method string, fault func(name string) error) {
	v.faults = map[string]func(string) error{method: fault}
}

func (v *vault) fault(method, name string) error {
	if fault := v.faults[method]; fault != nil {
		return fault(name)
	}
	return nil
}

func (v *vault) fails(text string) {
	v.t.Helper()
	_, err := v.Run(ctx)
	require.ErrorContains(v.t, err, text)
}

func TestARunFailsIfTheStoreLosesOrChangesAPiece(t *testing.T) {
	for _, stored := range [][]byte{nil, []byte("framed")} {
		withVault(t, small(), func(r *rig, v *vault) {
			r.fill(1, 1)
			v.run()
			r.fill(1, 1)
			v.afterPut = func() error {
				v.objects[v.names()[len(v.objects)-1]] = stored
				return nil
			}
			v.fails("loses or changes objects")
			v.restored().holds(0, 1)
			v.afterPut = nil
			v.run()
			v.restored().holds(0, 2)
		})
	}
}

func TestAStoreThatIgnoresConditionsNeedsTrust(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		v.on("Put", func(name string) error { return v.Delete(ctx, name) })
		v.fails("If-None-Match")
		r.fill(1, 1)
		v.Trust = true
		v.run()
		v.restored().holds(0, 1)
	})
}

type unlisted struct{ *vault }

func (unlisted) List(context.Context, string, string) ([]string, error) { return nil, nil }

func TestAStoreMustListItsPieces(t *testing.T) {
	withVault(t, small(), func(_ *rig, v *vault) {
		v.Store = unlisted{v}
		v.fails("does not list it")
	})
}

func TestARunningBackupNoticesLostPieces(t *testing.T) {
	for i, after := range []time.Duration{0, time.Hour} {
		withVault(t, small(), func(r *rig, v *vault) {
			r.fill(6, 1)
			v.run()
			delete(v.objects, v.names()[i])
			time.Sleep(after)
			v.fails("it is missing")
		})
	}
}

func TestARestoreOutlastsAFaultOfAMinute(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(6, 1)
		v.run()
		end := time.Now().Add(time.Minute)
		v.on("Get", func(name string) error {
			if name == v.names()[1] && time.Now().Before(end) {
				return io.ErrUnexpectedEOF
			}
			return nil
		})
		v.restored().holds(0, 6)
		end = end.Add(time.Hour)
		_, err := v.restoreOn(waltest.New(512), RestoreOptions{})
		require.ErrorIs(r.t, err, io.ErrUnexpectedEOF)
	})
}

// withTwoSeries has a vault whose next run begins series 3, and no longer needs series 1.
func withTwoSeries(t *testing.T, test func(*rig, *vault)) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(6, 1)
		v.run()
		v.Full, v.Keep = true, time.Hour
		v.run()
		time.Sleep(v.Keep)
		test(r, v)
	})
}

func TestDeletesComeAfterThePointAndLeaveTimeForRuns(t *testing.T) {
	withTwoSeries(t, func(r *rig, v *vault) {
		v.PruneFor = time.Second
		v.on("Delete", func(string) error {
			point, err := backup.Find(ctx, v, time.Time{})
			require.NoError(r.t, err)
			require.EqualValues(r.t, 3, point.Series())
			time.Sleep(time.Second)
			return nil
		})
		v.run()
		require.Equal(r.t, "123", v.series())
		for range 3 {
			v.run()
		}
		require.Equal(r.t, "23", v.series())
	})
}

func TestPendingDeletesSpareANewSeriesWithTheSameNumber(t *testing.T) {
	withTwoSeries(t, func(r *rig, v *vault) {
		v.PruneFor = time.Second
		v.on("Delete", func(string) error { time.Sleep(time.Second); return nil })
		v.run()
		clear(v.objects)
		v.run()
		v.restored().holds(0, 6)
	})
}

func TestAFailedDeleteIsRepeated(t *testing.T) {
	withTwoSeries(t, func(r *rig, v *vault) {
		v.on("Delete", func(string) error { return fs.ErrPermission })
		v.run()
		require.Len(r.t, v.warnings, 1)
		v.faults = nil
		v.newCommand()
		v.run()
		require.Equal(r.t, "23", v.series())
	})
}

func TestKeepMakesRoomInAFullStore(t *testing.T) {
	withTwoSeries(t, func(r *rig, v *vault) {
		room := len(v.objects)
		v.on("Put", func(string) error {
			if len(v.objects) >= room {
				return syscall.ENOSPC
			}
			return nil
		})
		require.True(r.t, v.run().Full)
		require.Equal(r.t, "23", v.series())
	})
}

func TestKeepDeletesAColdSeriesOnlyIfItIsOfTheCluster(t *testing.T) {
	withTwoSeries(t, func(r *rig, v *vault) {
		cold := "backup-000001"
		v.on("Get", func(name string) error {
			if strings.HasPrefix(name, cold) {
				return fs.ErrPermission
			}
			return nil
		})
		v.run()
		require.Equal(r.t, "23", v.series())
		require.Empty(r.t, v.warnings)

		v.from, v.Full = simulated(r.t, nil), true
		for v.run().Series < 6 {
			cold = "backup-000003"
			time.Sleep(v.Keep)
		}
		require.Equal(r.t, "2356", v.series())
		require.Contains(r.t, v.warnings[0], "delete backup-000003-*")
	})
}
