package main

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// flipBit changes the bit with that number in a file.
func flipBit(t *testing.T, fsys vfs.FS, name string, bit int) {
	b := read(t, fsys, name)
	b[bit/8] ^= 1 << (bit % 8)
	write(t, fsys, name, b)
}

func swap(t *testing.T, fsys vfs.FS, a, b string) {
	require.NoError(t, fsys.Rename(a, "log/aside"))
	require.NoError(t, fsys.Rename(b, a))
	require.NoError(t, fsys.Rename("log/aside", b))
}

// repairable are damages that cost no record.
var repairable = map[string]func(t *testing.T, fsys *memfs.Mem){
	"first copy of a header":  func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(1), 0, 2048) },
	"second copy of a header": func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(3), 2048, 4096) },
	"both copies of a header": func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(2), 0, 4096) },
	"a bit in both copies": func(t *testing.T, fsys *memfs.Mem) {
		flipBit(t, fsys, path(3), 500)
		flipBit(t, fsys, path(3), 2048*8+99)
	},
	"a slot of FRONT":     func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, "log/FRONT", 0, 4096) },
	"both slots of FRONT": func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, "log/FRONT", 0, 8192) },
	"a bit in both slots": func(t *testing.T, fsys *memfs.Mem) {
		flipBit(t, fsys, "log/FRONT", 500)
		flipBit(t, fsys, "log/FRONT", 40000)
	},
	"FRONT":                    func(t *testing.T, fsys *memfs.Mem) { remove(t, fsys, "log/FRONT") },
	"a record":                 func(t *testing.T, fsys *memfs.Mem) { flip(t, fsys, path(1), "two") },
	"two records":              func(t *testing.T, fsys *memfs.Mem) { flip(t, fsys, path(1), "two"); flip(t, fsys, path(3), "five") },
	"the header of a group":    func(t *testing.T, fsys *memfs.Mem) { flipBit(t, fsys, path(2), (4304+20)*8) },
	"an opening":               func(t *testing.T, fsys *memfs.Mem) { flipBit(t, fsys, path(2), (4160+40)*8) },
	"the header of a seal":     func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(1), 4416, 4440) },
	"a seal":                   func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(1), 4500, 4520) },
	"an index":                 func(t *testing.T, fsys *memfs.Mem) { flipBit(t, fsys, path(1), 4580*8) },
	"swapped files":            func(t *testing.T, fsys *memfs.Mem) { swap(t, fsys, path(1), path(3)) },
	"three files in a ring":    func(t *testing.T, fsys *memfs.Mem) { swap(t, fsys, path(1), path(3)); swap(t, fsys, path(1), path(2)) },
	"a renamed file":           func(t *testing.T, fsys *memfs.Mem) { require.NoError(t, fsys.Rename(path(2), "log/2.seg.old")) },
	"a swap and a lost header": func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(2), 0, 4096); swap(t, fsys, path(1), path(2)) },
}

func TestRepairLosesNothing(t *testing.T) {
	for name, harm := range repairable {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			fsys := threeSegments(t)
			want := contents(t, fsys, dir)
			harm(t, fsys)
			damaged := fsys.Hash()
			require.NotEqual(t, exitSound, walctl(fsys, "", "verify", dir).exit)
			walctl(fsys, "", "repair", "-n", dir)
			require.Equal(t, damaged, fsys.Hash(), "-n changes nothing")

			r := walctl(fsys, "", "repair", dir)
			require.Equal(t, 0, r.exit, "%s%s", r.out, r.errors)
			require.Contains(t, r.out, "sound: nothing is damaged\n")
			require.Equal(t, result{0, walctl(fsys, "", "verify", dir).out, ""}, walctl(fsys, "", "verify", dir))
			require.Equal(t, want, contents(t, fsys, dir))

			repaired := fsys.Hash()
			endsAsVerify(t, fsys, dir, walctl(fsys, "", "repair", dir))
			require.Equal(t, repaired, fsys.Hash(), "a second repair changes nothing")
		})
	}
}

var savedBytesIn = regexp.MustCompile(`written over are in (.*)`)

func TestRepairSavesWhatItWritesOver(t *testing.T) {
	fsys := threeSegments(t)
	b := read(t, fsys, path(1))
	zero(t, fsys, path(1), 0, 2048)
	r := walctl(fsys, "", "repair", dir)
	require.Regexp(t, savedBytesIn, r.out, "the repair names no copy")
	name := savedBytesIn.FindStringSubmatch(r.out)[1]
	require.Contains(t, string(read(t, fsys, name)), `{"file":"0000000000000001.seg","offset":0,"old":"AAAA`)
	require.Equal(t, b, read(t, fsys, path(1)))
}

func TestLossMustBeAccepted(t *testing.T) {
	damage := func(t *testing.T) *memfs.Mem {
		fsys := threeSegments(t)
		zero(t, fsys, path(2), 4370, 4390)
		return fsys
	}
	fsys := damage(t)
	before := fsys.Hash()
	r := walctl(fsys, "", "repair", dir)
	require.Equal(t, 2, r.exit)
	require.Contains(t, r.out, "Keeps:   records 1 to 2\n   Loses:   records 3 to 6 (3 of them not damaged)\n")
	for flags, says := range map[string]string{
		"-accept-loss 3-6":                       "-accept-loss alone is for bad sectors",
		"-accept-loss 3-5 -reuse-lsns":           "no record was given up with -accept-loss 3-5 -reuse-lsns: it would give up 3-6",
		"-accept-loss 3- -drop-all":              "would give up 3-6",
		"-accept-loss 3-6 -renumber":             "would give up 3-3",
		"-accept-loss 3-3 -rebuild":              "a plain log cannot have a gap",
		"-accept-loss three -drop-all":           "no range of LSNs",
		"-accept-loss 6-3 -drop-all":             "ends before it begins",
		"-reuse-lsns":                            "needs -accept-loss",
		"-accept-loss 3-6 -drop-all -reuse-lsns": "exclude each other",
		"-n -accept-loss 3-6 -drop-all":          "exclude each other",
	} {
		r := walctl(fsys, "", append(strings.Fields("repair "+flags), dir)...)
		require.Equal(t, 1, r.exit)
		require.Contains(t, r.errors, says)
		require.Equal(t, before, fsys.Hash())
	}
	for flag, want := range map[string]string{"-reuse-lsns": "records 1 to 2", "-drop-all": "the next one gets LSN 7"} {
		fsys := damage(t)
		r := walctl(fsys, "", "repair", "-accept-loss", "3-6", flag, dir)
		require.Equal(t, 0, r.exit, r.errors)
		require.Contains(t, r.out, want)
		require.Contains(t, contents(t, fsys, dir), want)
		require.Contains(t, r.out, "records that were given up: .replaced-1\n")
		answers(t, fsys, "keys log", exitSound, ".replaced-1 may have other keys or plain text")
		answers(t, fsys, "recover log/.replaced-1 out", exitCorrupt, "5 records")
	}
	require.Contains(t, walctl(threeSegments(t), "", "repair", "-accept-loss", "3-6", "-reuse-lsns", dir).errors, "has lost nothing")
}

func TestRepairOfALogInUseIsRefused(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		defer l.Close()
		require.Contains(t, walctl(fsys, "", "repair", dir).errors, "a program has the log in log open: end it first")
	})
}

// A log from which a truncation has dropped segments does not say whether they were dropped or lost.
func TestLostFrontOfATruncatedLogNeedsConsent(t *testing.T) {
	fsys := threeSegments(t)
	l, err := wal.Open(dir, &wal.Options{FS: fsys})
	require.NoError(t, err)
	require.NoError(t, l.TruncateFront(4))
	require.NoError(t, l.Close())
	remove(t, fsys, "log/"+segment.FrontName)
	r := walctl(fsys, "", "repair", dir)
	require.Equal(t, 2, r.exit, r.out)
	require.Contains(t, r.out, "walctl repair -accept-loss ")
}

// TestDamageThatCostsNoRecordIsNotCalledALoss destroys the opening of a segment. repair cannot write
// it again, but every record can be read.
func TestDamageThatCostsNoRecordIsNotCalledALoss(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := threeSegments(t)
		zero(t, fsys, path(2), 4096, 4096+64)
		r := walctl(fsys, "", "verify", dir)
		require.Equal(t, exitCorrupt, r.exit)
		require.NotContains(t, r.out, "missing: record")
		require.Equal(t, "from rebuild", stepsOf(choices(t, fsys, dir)))
		require.Contains(t, choose(t, fsys, dir, verify.Rebuild), "Loses:   no record\n")
		require.Equal(t, sixRecords, contents(t, fsys, dir))
	})
}

// Open would cut off the damaged record, so verify must name the repair before that.
func TestRepairBringsBackTheEndOfAnAmbiguousLog(t *testing.T) {
	fsys := crashed(t, "one", "two", "three")
	flip(t, fsys, path(1), "three")
	require.Contains(t, walctl(fsys, "", "verify", dir).out, "Run:     walctl repair log\n")
	require.Zero(t, walctl(fsys, "", "repair", dir).exit)
	require.Contains(t, walctl(fsys, "", "verify", dir).out, "records 1 to 3")
}

// The clock of Windows stands still for milliseconds, as that of synctest does.
func TestRepairsAtTheSameTimeKeepTheirOwnSavedBytes(t *testing.T) {
	fsys := threeSegments(t)
	synctest.Test(t, func(t *testing.T) {
		for _, id := range []uint64{1, 2} {
			flipBit(t, fsys, path(id), 200)
			r := walctl(fsys, "", "repair", dir)
			require.Zero(t, r.exit, r.errors)
		}
	})
	require.Contains(t, string(read(t, fsys, "log/.repaired-20000101T000000.000000000")), segment.Name(1))
	require.Contains(t, string(read(t, fsys, "log/.repaired-20000101T000000.000000001")), segment.Name(2))
}
