package probe

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMountinfoIsParsed(t *testing.T) {
	const text = `36 35 98:0 /mnt1 /mnt\0402 rw,noatime master:1 propagate_from:7 - ext3 /dev/root rw,errors=continue
37 35 0:40 / /empty rw -  tmpfs
38 35 0:41 / /nosource rw - tmpfs  rw,size=4k
39 35 0:42 / /a\134b rw shared:3 - fuse.my\040fs x\011y rw
40 35 0:43 / /o rw - overlay overlay rw,upperdir=/x\054y\040z,lowerdir=/l
x 35 0:43 / /o rw - overlay overlay rw
`
	mounts := ParseMounts(text)
	require.Len(t, mounts, 4, "the line without a type, and the one without an id, are left out")
	require.Equal(t, Mount{36, "98:0", "/mnt1", "/mnt 2", []string{"rw", "noatime"}, "ext3", "/dev/root", []string{"rw", "errors=continue"}}, mounts[0])
	require.Equal(t, Mount{38, "0:41", "/", "/nosource", []string{"rw"}, "tmpfs", "", []string{"rw", "size=4k"}}, mounts[1])
	require.Equal(t, Mount{39, "0:42", "/", `/a\b`, []string{"rw"}, "fuse.my fs", "x\ty", []string{"rw"}}, mounts[2])
	require.Equal(t, "/x,y z", mounts[3].value("upperdir"))
}

func TestMountOfAPath(t *testing.T) {
	mounts := []Mount{{ID: 1, Point: "/"}, {ID: 2, Point: "/srv"}, {ID: 3, Point: "/srv/log"}, {ID: 4, Point: "/srv/log"}, {ID: 5, Point: "/srv/log/deep"}}
	for name, id := range map[string]int{"/": 1, "/srvx": 1, "/srv": 2, "/srv/logs": 2, "/srv/log": 4, "/srv/log/x": 4, "/srv/log/deep/x": 5} {
		require.Equal(t, id, mountOf(mounts, name).ID, name)
	}
	require.Nil(t, mountOf(nil, "/"))
	root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte("1 0 0:1 / / rw - ext4 a rw\n2 1 0:2 / /srv rw - xfs b rw\n")}}
	require.Equal(t, "xfs", placesOf(root, "/srv/log", 0)[0].Mount.Type)
	require.Equal(t, "ext4", placesOf(root, "/srv/log", 1)[0].Mount.Type, "the kernel knows it better than the path")
}

// findingsOf returns the findings about a place, by check.
func findingsOf(p Place) map[string]Level {
	f := Facts{System: "linux", Places: []Place{p}, Cost: Cost{Synced: time.Millisecond}}
	levels := map[string]Level{}
	for _, finding := range f.Findings() {
		levels[finding.Check] = finding.Level
	}
	return levels
}

func TestMountOptionsThatLoseData(t *testing.T) {
	mount := func(kind string, options ...string) Place {
		return Place{Mount: Mount{Type: kind, Point: "/srv", Options: append(options, "rw")}}
	}
	through := mount("xfs", "nobarrier")
	through.Disk = &Disk{Name: "sda", Cache: "write through"}
	aborted := mount("ext4", "ro")
	for _, c := range []struct {
		place Place
		check string
		level Level
	}{
		{mount("ext4", "nobarrier"), "barriers", Bad},
		{mount("btrfs", "nobarrier"), "barriers", Bad},
		{mount("f2fs", "fsync_mode=nobarrier"), "barriers", Bad},
		{through, "barriers", Note},
		{mount("overlay", "volatile"), "volatile", Bad},
		{mount("ext4", "data=journal"), "data_journal", Note},
		{mount("ext4", "sync"), "mount_sync", Note},
		{mount("zfs"), "zfs_sync", Note},
		{mount("xfs", "prjquota"), "quota", Note},
		{aborted, "read_only", Bad},
		{mount("fuse.sshfs"), "file_system", Bad},
		{mount("fuse.mergerfs"), "file_system", Warning},
		{mount("f2fs"), "file_system", Warning},
		{mount("9p"), "file_system", Bad},
		{mount("fakeowner"), "file_system", Bad}, // Docker Desktop for Mac stacks it on virtiofs
		{mount("drvfs"), "file_system", Bad},     // a drive of Windows under WSL 1
		{mount("vfat"), "file_system", Bad},
		{mount("newfs"), "file_system", Note},
		{mount("xfs"), "file_system", OK},
		{mount("xfs"), "barriers", ""},
	} {
		require.Equal(t, c.level, findingsOf(c.place)[c.check], "%v %s", c.place.Mount, c.check)
	}
}

func TestLayerThatHidesAWriteCache(t *testing.T) {
	disk := &Disk{Name: "dm-0", Cache: "write through", Under: []Disk{{Name: "sda", Cache: "write back"}}}
	place := Place{Mount: Mount{Type: "xfs"}, Disk: disk}
	f := Facts{Places: []Place{place}}
	worst, checks := Worst(f.Findings())
	require.Equal(t, Bad, worst)
	require.Equal(t, []string{"write_cache"}, checks)
	disk.Cache = "write back"
	require.Equal(t, OK, findingsOf(place)["write_cache"])
}

func TestFastCommitIsKnownAfterASync(t *testing.T) {
	used, none := fastCommits("fc stats:\n98 commits\n2 ineligible\n")
	require.Equal(t, []any{Yes, false}, []any{used, none})
	used, none = fastCommits("fc stats:\n0 commits\n0 ineligible\n98 numblks\n")
	require.Equal(t, []any{Unknown, true}, []any{used, none})
	_, none = fastCommits("")
	require.False(t, none)
	level := func(e Ext4, err error) Level {
		f := Facts{Places: []Place{{Mount: Mount{Type: "ext4"}, Ext4: e}}, CostErr: err}
		for _, finding := range f.Findings() {
			if finding.Check == "fast_commit" {
				return finding.Level
			}
		}
		return ""
	}
	require.Equal(t, OK, level(Ext4{Counted: true}, nil))
	require.Equal(t, Note, level(Ext4{Counted: true}, fs.ErrPermission))
	require.Equal(t, Note, level(Ext4{}, nil), "no counters")
	require.Equal(t, Bad, level(Ext4{FastCommit: Yes}, fs.ErrPermission))
	require.Equal(t, OK, level(Ext4{FastCommit: No}, fs.ErrPermission))
}

func TestSuperblock(t *testing.T) {
	b := make([]byte, superblockSize)
	var e Ext4
	e.readSuperblock(b)
	require.Equal(t, Ext4{}, e, "no magic")
	b[0x38], b[0x39], b[0x5c], b[0x5d] = 0x53, 0xef, 0x3c, 0x04
	e.readSuperblock(b)
	require.Equal(t, Ext4{Journal: Yes, FastCommit: Yes}, e)
	b[0x5c], b[0x5d] = 0x38, 0x02
	e.readSuperblock(b)
	require.Equal(t, Ext4{Journal: No, FastCommit: No}, e)
	e.readSuperblock(b[:100])
}

func TestWhatATriedSyncSays(t *testing.T) {
	for _, c := range []struct {
		cost  Cost
		err   error
		check string
		level Level
	}{
		{Cost{Synced: 2 * time.Microsecond, Unsynced: time.Microsecond}, nil, "sync", Bad},
		{Cost{Synced: 20 * time.Microsecond, Unsynced: 19 * time.Microsecond}, nil, "sync", Bad},
		{Cost{Synced: 20 * time.Microsecond, Unsynced: time.Microsecond}, nil, "sync", OK},
		{Cost{}, &fs.PathError{Err: syscall.EROFS}, "sync", Note},
		{Cost{}, &fs.PathError{Err: syscall.EACCES}, "permission", Warning},
		{Cost{}, &fs.PathError{Err: syscall.ENOSPC}, "space", Bad},
		{Cost{}, &fs.PathError{Err: syscall.EIO}, "sync", Bad},
	} {
		f := Facts{Cost: c.cost, CostErr: c.err}
		l := new(findings)
		f.checkSync(l)
		require.Len(t, *l, 1)
		require.Equal(t, []any{c.check, c.level}, []any{(*l)[0].Check, (*l)[0].Level}, "%v %v", c.cost, c.err)
	}
}

func TestSpaceAndLimits(t *testing.T) {
	level := func(f Facts, check string) (level Level) {
		for _, finding := range f.Findings() {
			if finding.Check == check {
				level = finding.Level
			}
		}
		return level
	}
	space := func(bytes, inodes uint64) Facts { return Facts{Space: Space{true, bytes, inodes, true}} }
	require.Equal(t, Bad, level(space(1000, 1e6), "space"))
	require.Equal(t, Warning, level(space(200<<20, 1e6), "space"))
	require.Equal(t, OK, level(space(1<<30, 1e6), "space"))
	require.Equal(t, Bad, level(space(1<<30, 0), "inodes"))
	require.Equal(t, Warning, level(space(1<<30, 9), "inodes"))
	require.Empty(t, level(Facts{Space: Space{Known: true, Bytes: 1 << 30}}, "inodes"), "btrfs has no fixed number")
	require.Equal(t, Warning, level(Facts{OpenFiles: 256}, "open_files"))
	require.Equal(t, Warning, level(Facts{FileSize: 1 << 20}, "file_size"))
}

func TestSummaryHasPercentiles(t *testing.T) {
	times := make([]time.Duration, 2000)
	for i := range times {
		times[len(times)-1-i] = time.Duration(i+1) * time.Microsecond
	}
	s := summary(times)
	require.Equal(t, []time.Duration{1000, 1800, 1980, 1998, 2000},
		[]time.Duration{s.P50 / 1e3, s.P90 / 1e3, s.P99 / 1e3, s.P999 / 1e3, s.Max / 1e3})
	require.InDelta(t, 999.5, s.PerSecond, 0.1)
	one := summary([]time.Duration{7})
	require.Equal(t, []time.Duration{7, 7, 7}, []time.Duration{one.P50, one.P999, one.Max})
	require.Zero(t, summary(nil))
}

func TestCallsShorterThanAStepOfTheClockGetTheirTime(t *testing.T) {
	for _, step := range []time.Duration{1, 500 * time.Microsecond, 15600 * time.Microsecond} {
		median := func(call time.Duration) time.Duration {
			var watch stopwatch
			for now := step / 3; watch.readings < 32; now += call {
				watch.note((now + call).Truncate(step) - now.Truncate(step))
			}
			return summary(watch.times).P50
		}
		inMemory := Cost{Synced: median(6 * time.Microsecond), Unsynced: median(5 * time.Microsecond)}
		require.True(t, inMemory.Free(), "step %v: %+v", step, inMemory)
		onDisk := Cost{Synced: median(50 * time.Microsecond), Unsynced: inMemory.Unsynced}
		require.InEpsilon(t, 50*time.Microsecond, onDisk.Synced, 0.01, step)
		require.False(t, onDisk.Free(), "step %v: %+v", step, onDisk)
	}
}

func TestMicroHasThreeDigits(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0.00 µs", 1234: "1.23 µs", 9994: "9.99 µs", 9996: "10.0 µs", 99940: "99.9 µs", 99960: "100 µs", 999400: "999 µs",
		999600: "1.00 ms", 12345678: "12.3 ms", 2 * time.Second: "2.00 s", 100 * time.Second: "100 s",
	} {
		require.Equal(t, want, Micro(d))
	}
}

func TestMeasureTriesAllWaysAndLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	var named []string
	all, err := Measure(context.Background(), dir, 1, func(way string) { named = append(named, way) })
	require.NoError(t, err)
	require.Len(t, all, len(ways))
	for i, m := range all {
		require.Equal(t, []string{ways[i].name, ways[i].name}, []string{named[i], m.Way})
		require.True(t, (m.Err != nil) != (m.PerSecond > 0), "%+v", m)
	}
	rate, err := Appends(context.Background(), dir, 3, 1)
	require.NoError(t, err)
	require.Positive(t, rate)
	require.Empty(t, names(t, dir))
}

func TestInterruptedMeasurementLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(context.Background())
	calls := 0
	_, err := Measure(ctx, dir, time.Hour, func(string) {
		calls++
		require.Len(t, names(t, dir), 1, "in a directory whose name a log ignores")
		require.Equal(t, byte('.'), names(t, dir)[0][0])
		cancel()
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, 1, calls)
	_, err = Appends(ctx, dir, 3, time.Hour)
	require.ErrorIs(t, err, context.Canceled)
	_, err = Examine(ctx, dir)
	require.ErrorIs(t, err, context.Canceled)
	require.Empty(t, names(t, dir))
}

func TestExamineWantsADirectory(t *testing.T) {
	dir := t.TempDir()
	_, err := Examine(context.Background(), dir+"/none")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, os.WriteFile(dir+"/file", nil, 0o666))
	_, err = Examine(context.Background(), dir+"/file")
	require.True(t, errors.Is(err, syscall.ENOTDIR), err)
}

func names(t *testing.T, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestDeviceOfASource(t *testing.T) {
	root := fstest.MapFS{
		"sys/class/block/dm-0/dm/name": {Data: []byte("vg-a\n")}, "sys/class/block/dm-0/dev": {Data: []byte("253:0\n")},
		"sys/class/block/dm-1/dm/name": {Data: []byte("vg-b\n")}, "sys/class/block/dm-1/dev": {Data: []byte("253:1\n")},
		"sys/class/block/sda1/dev": {Data: []byte("8:1\n")},
	}
	for source, want := range map[string]string{"/dev/mapper/vg-b": "253:1", "/dev/sda1": "8:1", "/dev/mapper/none": "", "/dev/none": "", "overlay": "", "": ""} {
		require.Equal(t, want, deviceNumber(root, source), source)
	}
}
