package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/backup"
	"github.com/tidemark/tidemark/service/internal/engine/internal/restore"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/waltest"
)

// vault is a store in memory, and the backup of a rig in it. Its listings have two names a page.
type vault struct {
	backup.Writer
	t        *testing.T
	objects  map[string][]byte
	from     *rig
	between  func() // runs before each call of the server; may be nil
	afterPut func() error
	faults   map[string]func(name string) error // by the method of the store
	warnings []string
}

// vaultOf backs up r in pieces of a few records.
func vaultOf(r *rig) *vault {
	v := &vault{t: r.t, objects: map[string][]byte{}, from: r}
	v.Store, v.Warn = v, func(text string) { v.warnings = append(v.warnings, text) }
	v.Read = func(ctx context.Context, req *pb.ReadBackupRequest) (*pb.BackupPiece, error) {
		if v.between != nil {
			v.between()
		}
		v.from.Engine.options.BackupPieceSize = 500
		return v.from.ReadBackup(ctx, req)
	}
	return v
}

func withVault(t *testing.T, config *pb.LogConfig, test func(*rig, *vault)) {
	synctest.Test(t, func(t *testing.T) {
		r := simulated(t, config)
		test(r, vaultOf(r))
	})
}

func (v *vault) Put(_ context.Context, name string, data []byte, _ string) (string, error) {
	if err := v.fault("Put", name); err != nil {
		return "", err
	}
	if v.objects[name] != nil {
		return "", archive.ErrConflict
	}
	if v.objects[name] = bytes.Clone(data); v.afterPut != nil {
		return "", v.afterPut()
	}
	return "", nil
}

func (v *vault) Get(_ context.Context, name string, _ int, dst []byte) ([]byte, string, error) {
	if err := v.fault("Get", name); err != nil {
		return dst, "", err
	}
	if v.objects[name] == nil {
		return dst, "", fs.ErrNotExist
	}
	return append(dst, v.objects[name]...), "", nil
}

func (v *vault) List(_ context.Context, _, after string) ([]string, error) {
	names := slices.DeleteFunc(v.names(), func(name string) bool { return name <= after })
	return names[:min(2, len(names))], nil
}

func (v *vault) Delete(_ context.Context, name string) error {
	if err := v.fault("Delete", name); err != nil {
		return err
	}
	delete(v.objects, name)
	return nil
}

func (v *vault) names() []string { return slices.Sorted(maps.Keys(v.objects)) }

// series returns the numbers of the series in the store.
func (v *vault) series() (numbers string) {
	for _, name := range v.names() {
		if strings.HasSuffix(name, "-0000000001") {
			numbers += strings.TrimLeft(name[7:13], "0")
		}
	}
	return numbers
}

// run makes a point, with a second before and after it.
func (v *vault) run() backup.Result {
	v.t.Helper()
	time.Sleep(time.Second)
	r, err := v.Run(ctx)
	require.NoError(v.t, err)
	time.Sleep(time.Second)
	return r
}

func (v *vault) restoreOn(d *waltest.Disk, o RestoreOptions) (Restored, error) {
	o.Dir = "data"
	o.Disk = diskOf(d)
	return Restore(ctx, v, o)
}

// restore starts a restored server, after a power loss.
func (v *vault) restore(o RestoreOptions) (*rig, Restored) {
	v.t.Helper()
	d := waltest.New(512)
	result, err := v.restoreOn(d, o)
	require.NoError(v.t, err)
	d = d.Kill().State().Oldest().Disk()
	r := &rig{t: v.t, disk: d, options: Options{Dir: "data", Disk: diskOf(d), Codec: o.Codec, MaintainEvery: 1000 * time.Hour}}
	r.open()
	return r, result
}

func (v *vault) restored() *rig {
	v.t.Helper()
	r, result := v.restore(RestoreOptions{})
	require.Empty(v.t, result.Short)
	return r
}

// refuses requires that a restore fails, and leaves no file.
func (v *vault) refuses(o RestoreOptions, want reason.Reason, text string) {
	v.t.Helper()
	d := waltest.New(512)
	_, err := v.restoreOn(d, o)
	requireReason(v.t, want, err)
	require.ErrorContains(v.t, err, text)
	left, _ := d.ReadDir("data")
	require.Empty(v.t, left)
}

func readAll(r *rig) (records []*pb.Record) {
	c, err := r.a().Cursor(r.bounds().Start)
	require.NoError(r.t, err)
	require.NoError(r.t, scan(c, func(record *pb.Record) { records = append(records, record) }))
	return records
}

func codecOf(t testing.TB, keys ...wal.Key) *wal.Codec {
	c, err := wal.NewCodec(wal.CodecOptions{Keys: func() ([]wal.Key, error) { return keys, nil }, AcceptPlain: true})
	require.NoError(t, err)
	return c
}

func TestRestoreHasLogsSettingsProducersAndGroups(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		config := &pb.LogConfig{Partitions: 3, Compression: "zstd", Delete: true, RetentionBytes: 1 << 30}
		_, err := r.CreateLog("b", config)
		require.NoError(r.t, err)
		named, err := r.InitProducer("p")
		require.NoError(r.t, err)
		r.put(batchAt(0, 4), by(7, 0, 0))
		r.put(batchAt(4, 4), Conditions{Producer: named})
		r.trim(5) // no entry of producer 7 is left
		require.NoError(r.t, r.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Offset: 6, Metadata: "m"}, {Log: "b", Partition: 2, Offset: 9}}))
		require.NoError(r.t, r.SetMembership("g", &pb.Membership{Members: []*pb.MemberState{{}}}))
		require.True(r.t, v.run().Full)

		n := v.restored()
		n.holds(5, 8)
		require.NotEqual(r.t, r.Logs()[0].ID, n.Logs()[0].ID)
		require.Equal(r.t, config.String(), n.Logs()[1].Config.String())
		g := n.Group("g")
		require.Equal(r.t, "6 m 0", fmt.Sprint(g.Offsets[0].Offset, " m ", g.Offsets[1].Offset), "no offset is beyond the end")
		require.Equal(r.t, "m", g.Offsets[0].Metadata)
		require.Nil(r.t, g.Membership)

		require.True(r.t, n.put(batchAt(0, 4), by(7, 0, 0)).Duplicate)
		require.False(r.t, n.put(batchAt(8, 1), by(7, 0, 4)).Duplicate)
		n.refuses(reason.Fenced, batchAt(9, 1), by(named.ID, named.Epoch, 4))
		n.refuses(reason.Fenced, batchAt(9, 1), by(named.ID, named.Epoch+1, 0)) // the lost server may have given it out
		again, err := n.InitProducer("p")
		require.NoError(r.t, err)
		require.Equal(r.t, named.ID, again.ID)
		n.put(batchAt(9, 1), Conditions{Producer: again})
		_, err = n.CreateLog("c", nil)
		require.NoError(r.t, err)
		n.losePower()
		n.holds(5, 10)
	})
}

func TestARunAddsOnlyWhatIsNew(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.setMany("k", 100)
		first := v.run()
		require.Zero(r.t, v.run().Pieces)
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		r.restart()
		r.set("x")
		require.Less(r.t, v.run().Bytes, first.Bytes/50)
		r.trim(50)
		require.Equal(r.t, 1, v.run().Pieces)
		v.restored().holds(50, 101)
	})
}

func TestAPointHasTheSuccessorOfEachRecordThatCompactionDropsDuringTheRun(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.set("a b c d e f g")
		calls := 0
		v.between = func() {
			if calls++; calls == 2 {
				r.set("f")
				require.NoError(r.t, r.CompactLog(ctx, "a"))
			}
		}
		v.run()
		require.Equal(r.t, "0a 1b 2c 3d 4e 6g 7f", v.restored().words())
	})
}

func TestAKeyStaysDeletedIfItsTombstoneExpiresBetweenTwoRuns(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.set("a b")
		v.run()
		r.set("-a c")
		r.compactTo("1b 2-a 3c")
		time.Sleep(48 * time.Hour)
		r.compactTo("1b 3c")
		v.run()
		require.Equal(r.t, "1b 3c", v.restored().words())
		require.Zero(r.t, v.run().Pieces)
	})
}

func TestARunEndsIfTombstonesExpireFasterThanItCopies(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		r.setMany("k", 20)
		v.between = func() {
			r.set("-x y")
			require.NoError(r.t, r.CompactLog(ctx, "a"))
			time.Sleep(48 * time.Hour)
			require.NoError(r.t, r.CompactLog(ctx, "a"))
		}
		require.True(r.t, v.run().Incomplete)
		require.Contains(r.t, v.warnings[0], "raise delete_retention_ms")
	})
}

func TestARunEndsIfCompactionStaysAheadOfIt(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		v.between = func() {
			r.setMany("k", 10)
			require.NoError(r.t, r.CompactLog(ctx, "a"))
		}
		v.between()
		require.True(r.t, v.run().Incomplete)
		require.Contains(r.t, v.warnings[0], "raise min_compaction_lag_ms")
		v.between = nil
		require.False(r.t, v.run().Incomplete)
		require.Equal(r.t, values(readAll(r)), values(readAll(v.restored())))
	})
}

func TestALogThatIsDeletedDuringARunIsLeftOut(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(9, 1)
		require.NoError(r.t, r.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Offset: 6}}))
		v.between = func() {
			if len(v.objects) == 1 {
				require.NoError(r.t, r.DeleteLog("a"))
				_, err := r.CreateLog("a", nil)
				require.NoError(r.t, err)
			}
		}
		v.run()
		n := v.restored()
		require.Empty(r.t, n.Logs())
		require.Empty(r.t, n.Groups())
	})
}

func TestADamagedPartitionDoesNotStopTheBackupOfTheOthers(t *testing.T) {
	r := onFiles(t, small())
	_, err := r.CreateLog("b", nil)
	require.NoError(t, err)
	_, err = try(partitionOf(t, r.Engine, "b"), batchAt(0, 2), Conditions{})
	require.NoError(t, err)
	r.fill(9, 1)
	v := vaultOf(r)
	_, err = v.Run(ctx)
	require.NoError(t, err)
	r.flip(4)
	time.Sleep(50 * time.Millisecond) // real time: the times of small pieces run ahead of the clock
	v.Full = true
	result, err := v.Run(ctx)
	require.NoError(t, err)
	require.True(t, result.Incomplete)
	require.Contains(t, v.warnings[0], "log a")

	n, restored := v.restore(RestoreOptions{})
	require.Equal(t, []restore.Short{{Log: "a", Next: 4, Why: "the backup could not read it"}}, restored.Short)
	n.holds(0, 4)
	require.NoError(t, checkValues(partitionOf(t, n.Engine, "b"), 0, 2))
	n, _ = v.restore(RestoreOptions{At: restored.Older})
	n.holds(0, 9)
}

func TestABackupSplicesNoHistoriesAfterAServerHasGoneBackToACopy(t *testing.T) {
	for _, appended := range []int{1, 2, 5} {
		withVault(t, compacting(), func(r *rig, v *vault) {
			r.set("a")
			older := r.disk.State().Oldest().Disk()
			r.set("lost gone")
			v.run()
			r.Close()
			r.options.Disk = diskOf(older)
			r.open()
			r.setMany("k", appended)
			v.run()
			require.Equal(r.t, r.words(), v.restored().words())
		})
	}
}

func TestABackupCopiesAllAgainAfterAForcedPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		f.manual = true
		f.grow(1, compacting())
		a, b := f.nodes[0], f.standby()
		a.set("a")
		f.settle()
		a.isolate()
		a.set("lost")
		_, err := a.CreateLog("lost", nil)
		require.NoError(t, err)
		_, err = try(partitionOf(t, a.Engine, "lost"), batchAt(0, 1), Conditions{})
		require.NoError(t, err)
		v := vaultOf(a.rig)
		v.run()
		b.force()
		b.set("k k")
		b.compactTo("0a 2k")               // no record at offset 1 shows the difference
		_, err = b.CreateLog("empty", nil) // it gets the id of the lost log
		require.NoError(t, err)
		v.from = b.rig
		v.run()
		require.Equal(t, "0a 2k", v.restored().words())
	})
}

func TestAMemberThatLagsServesAllAcknowledgedRecordsOrNone(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		f.update(func(f *fleet) { f.tamper = func(to string, m Message) bool { return to != "c" || m.Group == 0 } })
		a.fill(3, 1)
		v := vaultOf(c.rig)
		require.True(f.t, v.run().Incomplete)
		f.update(func(f *fleet) { f.tamper = nil })
		f.settle()
		require.False(f.t, v.run().Incomplete)
		v.restored().holds(0, 3)
	})
}

func TestMembersThatJoinARestoredServerGetItsRecordsAndProducers(t *testing.T) {
	withTunedFleet(t, 2, tuning{}, compacting(), func(lost *fleet) {
		a := lost.nodes[0]
		a.put(pack(&pb.Record{Key: []byte("a")}), by(7, 0, 0))
		a.set("x b c b a")
		a.trim(2)
		a.compactTo("3c 4b 5a")
		v := vaultOf(a.rig)
		v.run()
		d := waltest.New(512)
		_, err := v.restoreOn(d, RestoreOptions{})
		require.NoError(lost.t, err)

		f := newFleet(lost.t)
		f.spare(d)
		f.add(f.spare(waltest.New(512)))
		f.settle()
		b := f.nodes[1]
		require.NoError(f.t, b.TransferLeadership(ctx, "b"))
		require.True(f.t, b.put(pack(&pb.Record{Key: []byte("a")}), by(7, 0, 0)).Duplicate)
		b.set("c")
		b.compactTo("4b 5a 6c")
		require.EqualValues(f.t, 2, b.bounds().Start)
	})
}

func TestRestoreToATime(t *testing.T) {
	withVault(t, compacting(), func(r *rig, v *vault) {
		before := time.Now()
		r.set("a b")
		v.run()
		r.set("c")
		_, err := r.CreateLog("new", nil)
		require.NoError(r.t, err)
		_, err = try(partitionOf(r.t, r.Engine, "new"), batchAt(0, 1), Conditions{})
		require.NoError(r.t, err)
		at := time.Now()
		time.Sleep(time.Millisecond)
		r.set("d")
		r.trim(2)
		_, err = r.CreateLog("too-new", nil)
		require.NoError(r.t, err)
		v.run()

		n, result := v.restore(RestoreOptions{At: at})
		require.Equal(r.t, "0a 1b 2c", n.words())
		require.Len(r.t, n.Logs(), 2)
		require.NoError(r.t, checkValues(partitionOf(r.t, n.Engine, "new"), 0, 1))
		require.Empty(r.t, result.Short)
		require.True(r.t, at.Equal(result.AsOf))
		v.refuses(RestoreOptions{At: before}, reason.Invalid, "its oldest one is at 2000-01-01T00:00:01.")

		r.set("e f")
		at = time.Now()
		time.Sleep(time.Millisecond)
		r.set("e")
		require.NoError(r.t, r.CompactLog(ctx, "a"))
		require.NoError(r.t, r.DeleteLog("new"))
		_, err = r.CreateLog("trimmed", nil) // nothing shows that its records were too new
		require.NoError(r.t, err)
		trimmed := partitionOf(r.t, r.Engine, "trimmed")
		try(trimmed, batchAt(0, 1), Conditions{})
		trimmed.Trim(ctx, 1)
		v.run()
		n, result = v.restore(RestoreOptions{At: at})
		require.Equal(r.t, "2c 3d", n.words(), "with 5f, the key e would be missing")
		require.Len(r.t, result.Short, 3)
		require.Contains(r.t, result.Short[1].Why, "deleted")
	})
}

func TestRestoreNamesTheLogsThatRetentionWouldEmpty(t *testing.T) {
	withVault(t, &pb.LogConfig{Delete: true, RetentionMs: 60_000}, func(r *rig, v *vault) {
		r.fill(2, 1)
		v.run()
		_, result := v.restore(RestoreOptions{})
		require.Empty(r.t, result.Expired)
		time.Sleep(time.Hour)
		_, result = v.restore(RestoreOptions{})
		require.Equal(r.t, []string{"a"}, result.Expired)
		n, _ := v.restore(RestoreOptions{NoRetention: true})
		require.NoError(r.t, n.Maintain(ctx))
		n.holds(0, 2)
	})
}

func TestKeepDeletesOnlyWhatNoRestoreNeeds(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		v.Keep = 3 * time.Hour
		var seen []string
		for hour := range 10 {
			r.fill(1, 1)
			v.run()
			if seen = append(seen, v.series()); hour >= 3 {
				n, _ := v.restore(RestoreOptions{At: time.Now().Add(-v.Keep)})
				n.holds(0, uint64(hour-2))
			}
			time.Sleep(time.Hour)
		}
		require.Equal(r.t, "1 1 1 12 12 12 23 23 23 34", strings.Join(seen, " "))

		time.Sleep(v.Keep)
		v.from = simulated(r.t, nil) // an empty server has the old address
		_, err := v.Run(ctx)
		require.Contains(r.t, requireReason(r.t, reason.Conflict, err).Message, "--full")
		for v.Full = true; v.run().Series < 7; {
			time.Sleep(v.Keep)
		}
		require.Equal(r.t, "3467", v.series())
	})
}

func TestNoPlainPieceGetsIntoAnEncryptedSeries(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		plain := r.disk.State().Oldest().Disk()
		r.options.Codec = codecOf(r.t, wal.Key{1})
		r.restart()
		r.fill(3, 1)
		v.run()
		v.refuses(RestoreOptions{}, reason.Failed, "no keys")
		v.refuses(RestoreOptions{Codec: codecOf(r.t, wal.Key{2})}, reason.Failed, wal.Key{1}.ID().String())
		r.Close()
		r.options.Codec, r.options.Disk = nil, diskOf(plain)
		r.open()
		_, err := v.Run(ctx)
		require.ErrorContains(r.t, err, "this server has no --keys")
	})
}

func TestEachDamagedOrMissingPieceFailsTheRestore(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(2, 1)
		v.run()
		early := len(v.objects)
		r.fill(8, 1)
		v.run()
		other := vaultOf(r)
		other.run()
		names := v.names()
		for i, name := range names {
			whole := v.objects[name]
			flipped := bytes.Clone(whole)
			flipped[len(whole)/2] ^= 1
			for _, bad := range [][]byte{flipped, whole[:len(whole)-1], {}, v.objects[names[(i+1)%len(names)]], other.objects[name], nil} {
				if v.objects[name] = bad; bad == nil {
					delete(v.objects, name)
				}
				if bad != nil || i < len(names)-1 { // without its last piece, a series is only shorter
					v.refuses(RestoreOptions{}, reason.Corrupt, "the backup is damaged")
				}
			}
			v.objects[name] = whole
		}

		v.objects[names[early]] = []byte("x")
		_, err := v.restoreOn(waltest.New(512), RestoreOptions{})
		_, advised, _ := strings.Cut(err.Error(), "use --at ")
		at, err := time.Parse(time.RFC3339, advised)
		require.NoError(r.t, err)
		n, _ := v.restore(RestoreOptions{At: at})
		n.holds(0, 2)

		delete(v.objects, names[early])
		v.Writer = backup.Writer{Store: v, Read: v.Read}
		_, err = v.Run(ctx)
		require.ErrorContains(r.t, err, "begin a new series with --full")
		v.Full = true
		v.run()
		v.restored().holds(0, 10)
	})
}

func TestASecondWriterFailsAndARepeatedPutDoesNot(t *testing.T) {
	withVault(t, small(), func(r *rig, v *vault) {
		v.afterPut = func() error { return archive.ErrConflict }
		v.run()
		r.fill(1, 1)
		second := backup.Writer{Store: v, Read: v.Read}
		_, err := second.Run(ctx)
		require.NoError(r.t, err)
		r.fill(1, 1)
		_, err = v.Run(ctx)
		requireReason(r.t, reason.Conflict, err)
		v.run()

		second.Full = true
		_, err = second.Run(ctx)
		require.NoError(r.t, err)
		r.fill(1, 1)
		require.EqualValues(r.t, 2, v.run().Series)
		v.restored().holds(0, 3)
	})
}

func TestACrashOrAFullDiskLeavesNoPartOfARestoreInUse(t *testing.T) {
	t.Parallel()
	withVault(t, small(), func(r *rig, v *vault) {
		r.fill(4, 1)
		v.run()
		for n, ended := 1, false; !ended; n++ {
			d := waltest.New(512)
			d.KillAt(n)
			_, err := v.restoreOn(d, RestoreOptions{})
			ended = err == nil
			state := d.Kill().State()
			for _, d := range []*waltest.Disk{state.Oldest().Disk(), state.Newest().Disk()} {
				left, _ := d.ReadDir("data")
				if e, err := Open(Options{Dir: "data", Disk: diskOf(d)}); err != nil {
					require.ErrorContains(r.t, err, "has not ended")
					require.False(r.t, ended)
				} else if r.t.Cleanup(func() { e.Close() }); len(left) > 0 || ended {
					(&rig{Engine: e, t: r.t}).holds(0, 4)
				}
			}
		}
		for limit, ended := int64(1), false; !ended; limit += limit/2 + 512 {
			d := waltest.New(512)
			d.SetLimit(limit)
			_, err := v.restoreOn(d, RestoreOptions{})
			left, _ := d.ReadDir("data")
			if ended = err == nil; !ended {
				require.True(r.t, reason.Of(err) == reason.NoSpace || errors.Is(err, syscall.ENOSPC), err)
				require.Empty(r.t, left)
			}
		}
		_, err := v.restoreOn(r.disk, RestoreOptions{})
		require.ErrorContains(r.t, err, "is not empty")
		r.restart()
		r.holds(0, 4)
	})
}

func FuzzReadBackup(f *testing.F) {
	e, err := Open(Options{Memory: 1 << 20})
	require.NoError(f, err)
	f.Cleanup(func() { e.Close() })
	_, err = e.CreateLog("a", nil)
	require.NoError(f, err)
	_, err = try(partitionOf(f, e, "a"), batchAt(0, 3), Conditions{Producer: entry.Producer{ID: 1}})
	require.NoError(f, err)
	first, err := e.ReadBackup(ctx, new(pb.ReadBackupRequest))
	require.NoError(f, err)
	f.Add(first.Cursor[bytes.Index(first.Cursor, []byte(e.ClusterID()))+len(e.ClusterID()):], true)
	f.Fuzz(func(t *testing.T, rest []byte, begin bool) {
		cursor := append(fmt.Appendf(nil, "\x08\x01\x22%c%s", len(e.ClusterID()), e.ClusterID()), rest...) // the number 1, and this cluster
		if _, err := e.ReadBackup(ctx, &pb.ReadBackupRequest{Cursor: cursor, Begin: begin, Skip: true}); err != nil {
			require.NotEqual(t, reason.None, reason.Of(err))
		}
	})
}

func TestARestoreToATimeNamesANewLogThatTheNextRunCouldNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := onFiles(t, nil)
		require.NoError(t, r.DeleteLog("a"))
		v := vaultAfterARun(r)
		r.create("a", small())
		r.fill(9, 1)
		at := moment()
		r.flipIn(r.log().WALDir, 0)
		require.True(t, v.run().Incomplete)

		_, result := v.restore(RestoreOptions{At: at})
		require.Equal(t, []restore.Short{{Log: "a", Why: "the backup could not read it"}}, result.Short)
	})
}
