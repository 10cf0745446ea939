package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// verified is a state of a directory, and what verify reports for it.
type verified struct {
	name string
	make func(t *testing.T) vfs.FS
	exit int
	says string // in its output or its error
}

// after returns a log of three segments that was closed cleanly and then changed.
func after(change func(t *testing.T, fsys *memfs.Mem)) func(*testing.T) vfs.FS {
	return func(t *testing.T) vfs.FS {
		fsys := threeSegments(t)
		change(t, fsys)
		return fsys
	}
}

// afterCrash returns a log that was left by a crash and then changed.
func afterCrash(change func(t *testing.T, fsys *memfs.Mem)) func(*testing.T) vfs.FS {
	return func(t *testing.T) vfs.FS {
		fsys := crashed(t, "one", "two", strings.Repeat("three", 500))
		change(t, fsys)
		return fsys
	}
}

var verdicts = []verified{
	{"closed in order", after(func(t *testing.T, fsys *memfs.Mem) {}), 0, "sound: nothing is damaged"},
	{"strays", after(func(t *testing.T, fsys *memfs.Mem) { write(t, fsys, "log/README", nil) }), 0, "README"},
	{"one copy of a header", after(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(2), 0, 2048) }), 5, "at 0: a copy of the header does not verify"},
	{"process died", afterCrash(func(t *testing.T, fsys *memfs.Mem) {}), 0, "Open would: rewrite and sync 0000000000000001.seg"},
	{"index of a seal", after(func(t *testing.T, fsys *memfs.Mem) {
		b := read(t, fsys, path(1))
		b[len(b)-1] ^= 1
		write(t, fsys, path(1), b)
	}), 5, "the index in the seal does not verify"},
	{"segment made ready", afterCrash(func(t *testing.T, fsys *memfs.Mem) {
		b := read(t, fsys, path(1))
		h := must(segment.DecodeHeader(b, path(1)))
		h.ID = 2
		write(t, fsys, path(2), append(h.Encode(), make([]byte, h.Size-segment.HeaderSize)...))
	}), 0, "remove 0000000000000002.seg"},

	{"missing directory", func(t *testing.T) vfs.FS { return memfs.NewMem() }, 1, "list log"},
	{"empty directory", func(t *testing.T) vfs.FS { return emptyDir(t) }, 1, "no log in log"},
	{"other files", func(t *testing.T) vfs.FS {
		fsys := emptyDir(t)
		write(t, fsys, "log/main.go", []byte("package main"))
		return fsys
	}, 1, "no log in log"},
	{"segment with another's name", after(func(t *testing.T, fsys *memfs.Mem) { write(t, fsys, "log/1.seg", nil) }), 1, "log/1.seg: not a segment's name"},
	{"newer version of a segment", after(func(t *testing.T, fsys *memfs.Mem) {
		b := read(t, fsys, path(3))
		b[8], b[2048+8] = 2, 2
		write(t, fsys, path(3), b)
	}), 1, "version 2 is not known"},
	{"newer version of FRONT", after(func(t *testing.T, fsys *memfs.Mem) {
		b := read(t, fsys, "log/FRONT")
		b[8], b[4096+8] = 7, 7
		write(t, fsys, "log/FRONT", b)
	}), 1, "version 7 is not known"},
	{"unreadable", func(t *testing.T) vfs.FS {
		fsys := memfs.NewFaulty(threeSegments(t))
		fsys.Set(memfs.Fault{Sticky: true, Match: func(c vfs.Call) bool { return c.Op == vfs.ReadAt && c.Name == path(2) }})
		return fsys
	}, 1, "unknown: a file cannot be read: read log/0000000000000002.seg: " + syscall.EIO.Error()},

	{"record in a sealed segment", after(func(t *testing.T, fsys *memfs.Mem) { flip(t, fsys, path(1), "two") }), 2, "the program starts, but cannot read record 2\n"},
	{"record below the watermark", after(func(t *testing.T, fsys *memfs.Mem) { flip(t, fsys, path(3), "five") }), 2, "missing: record 5"},
	{"missing segment", after(func(t *testing.T, fsys *memfs.Mem) { remove(t, fsys, path(2)) }), 2, "the file is missing"},
	{"missing oldest segment", after(func(t *testing.T, fsys *memfs.Mem) { remove(t, fsys, path(1)) }), 2, "the file is missing"},
	{"missing only segment", afterCrash(func(t *testing.T, fsys *memfs.Mem) { remove(t, fsys, path(1)) }), 2, "the file is missing"},
	{"missing newest segment", after(func(t *testing.T, fsys *memfs.Mem) { remove(t, fsys, path(3)) }), 2, "the records from LSN 5 on"},
	{"missing FRONT", after(func(t *testing.T, fsys *memfs.Mem) { remove(t, fsys, "log/FRONT") }), 2, "log/FRONT"},
	{"both slots of FRONT", after(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, "log/FRONT", 0, 8192) }), 2, "neither slot verifies"},
	{"header", after(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(2), 0, 4096) }), 2, "no record is lost"},
	{"opening group that was durable", after(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(3), 4096, 4200) }), 2, path(3)},
	{"segment cut short", after(func(t *testing.T, fsys *memfs.Mem) { write(t, fsys, path(1), read(t, fsys, path(1))[:4300]) }), 2, path(1)},
	{"active segment cut short", afterCrash(func(t *testing.T, fsys *memfs.Mem) {
		write(t, fsys, path(1), read(t, fsys, path(1))[:5000])
	}), 2, "it has 5000 bytes of at least 65536"},
	{"last segment of a closed log cut short", after(func(t *testing.T, fsys *memfs.Mem) {
		write(t, fsys, path(3), read(t, fsys, path(3))[:4480])
	}), 2, "it has 4480 bytes of at least 4544"},
	{"segment of another log", after(func(t *testing.T, fsys *memfs.Mem) {
		write(t, fsys, path(2), read(t, threeSegments(t), path(2)))
	}), 2, "missing: records 3 to 4"},
	{"segment under another's name", after(func(t *testing.T, fsys *memfs.Mem) {
		write(t, fsys, path(2), read(t, fsys, path(1)))
	}), 2, "missing: records 3 to 4"},

	{"one slot of FRONT", after(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, "log/FRONT", 0, 4096) }), 5, "a slot of FRONT does not verify"},
	{"one bit of the last group, unclaimed", afterCrash(func(t *testing.T, fsys *memfs.Mem) { flip(t, fsys, path(1), "three") }), 4, "ambiguous: "},
	{"a header that never arrived", afterCrash(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(1), 4416, 4608) }), 3, "torn: "},
	{"zero sectors, which a record may hold", afterCrash(func(t *testing.T, fsys *memfs.Mem) { zero(t, fsys, path(1), 4608, 6144) }), 4, "ambiguous: "},
	{"last group, unclaimed", afterCrash(func(t *testing.T, fsys *memfs.Mem) {
		b := read(t, fsys, path(1))
		copy(b[5000:], "?!*?!*")
		write(t, fsys, path(1), b)
	}), 4, "ambiguous: "},
}

func TestVerifyTellsByItsExitCode(t *testing.T) {
	for _, v := range verdicts {
		t.Run(strings.ReplaceAll(v.name, " ", "-"), func(t *testing.T) {
			r := walctl(v.make(t), "", "verify", dir)
			require.Equal(t, v.exit, r.exit, "%s%s", r.out, r.errors)
			require.Contains(t, r.out+r.errors, withSlashes(v.says))
			isUnknown := strings.HasPrefix(r.out, "unknown: ")
			require.Equal(t, v.exit == exitError, r.errors != "" || isUnknown, "an error, and nothing but an error, goes to standard error: %s", r.errors)
		})
	}
}

// If verify finds damage, Open or reading the records must fail too.
func TestOpenOrReadingAgreesWithVerify(t *testing.T) {
	for _, v := range verdicts {
		t.Run(strings.ReplaceAll(v.name, " ", "-"), func(t *testing.T) {
			err := openAndRead(&wal.Options{FS: v.make(t), MustExist: v.exit == exitError})
			switch v.exit {
			case exitSound, exitTorn, exitAmbiguous, exitDegraded:
				require.NoError(t, err)
			case exitCorrupt:
				require.ErrorIs(t, err, wal.ErrCorrupt)
			default:
				require.Error(t, err)
				require.False(t, errors.Is(err, wal.ErrCorrupt), "%v", err)
			}
		})
	}
}

func openAndRead(o *wal.Options) error {
	l, err := wal.Open(dir, o)
	if err != nil {
		return err
	}
	for _, rerr := range l.Records(l.FirstLSN()) {
		err = rerr
	}
	return errors.Join(err, l.Close())
}

func TestVerifySaysWhetherOpenWouldNotice(t *testing.T) {
	old := threeSegments(t)
	flip(t, old, path(1), "two")
	require.Contains(t, walctl(old, "", "verify", dir).out, "Open succeeds, because the damage is older")
	fresh := threeSegments(t)
	flip(t, fresh, path(3), "five")
	require.Contains(t, walctl(fresh, "", "verify", dir).out, "Open refuses this log")
}

// A point-in-time recovery does what verify says that it would.
func TestPointInTimeKeepsWhatTheChoiceSays(t *testing.T) {
	said := 0
	defer func() { require.NotZero(t, said) }()
	for _, v := range verdicts {
		if v.exit != exitCorrupt {
			continue
		}
		t.Run(strings.ReplaceAll(v.name, " ", "-"), func(t *testing.T) {
			fsys := v.make(t)
			before := must(fsys.List(dir))
			list := choices(t, fsys, dir, "-n")
			l, err := wal.Open(dir, &wal.Options{FS: fsys, SegmentSize: 8 << 10, Recovery: wal.PointInTime, ReuseLSNs: true})
			require.NoError(t, err)
			for _, c := range list {
				if c.Step == verify.ReuseLSNs && c.Kept != nil {
					require.Equal(t, []verify.Span{{First: l.FirstLSN(), Last: l.LastLSN()}}, c.Kept)
					said++
				}
			}
			appendAll(t, l, "it goes on")
			require.NoError(t, l.Close())
			require.Equal(t, 0, walctl(fsys, "", "verify", dir).exit)
			after := must(fsys.List(dir))
			for _, name := range before {
				require.True(t, slices.Contains(after, name) || slices.Contains(after, name+segment.QuarantinedExt), name)
			}
		})
	}
}

func TestExpectDecidesWhatIsAmbiguous(t *testing.T) {
	fsys := crashed(t, "one", "two", "three")
	flip(t, fsys, path(1), "three")
	require.Equal(t, 4, walctl(fsys, "", "verify", dir).exit)
	require.Equal(t, 4, walctl(fsys, "", "verify", dir, "-expect", "2").exit)
	require.Equal(t, 2, walctl(fsys, "", "verify", "-expect", "3", dir).exit)
}

func TestExpectBeyondTheEndIsCorruption(t *testing.T) {
	r := walctl(crashed(t, "one", "two"), "", "verify", "-expect", "7", dir)
	require.Equal(t, 2, r.exit)
	require.Contains(t, r.out, "Open refuses this log")
	require.Contains(t, r.out, "restore a backup")
	require.Equal(t, 1, walctl(crashed(t, "one"), "", "repair", "-accept-loss", "2-", "-reuse-lsns", dir).exit, "so verify does not advise it")
}

// A write under way looks like a torn tail, until the log has moved on.
func TestVerifyWaitsOutAWriteUnderWay(t *testing.T) {
	for name, then := range map[string]func(t *testing.T, l *wal.Log, whole func()){
		"arrival":    func(t *testing.T, l *wal.Log, whole func()) { whole() },
		"truncation": func(t *testing.T, l *wal.Log, whole func()) { require.NoError(t, l.TruncateBack(2)) },
		"reset":      func(t *testing.T, l *wal.Log, whole func()) { require.NoError(t, l.Reset(1)) },
	} {
		inStillTime(t, func(t *testing.T) {
			mem := memfs.NewMem()
			l, err := wal.Open(dir, &wal.Options{FS: mem, SegmentSize: 64 << 10})
			require.NoError(t, err)
			appendAll(t, l, "one", "two", strings.Repeat("three", 500))
			arrived := read(t, mem, path(1))
			zero(t, mem, path(1), 4608, 6144)
			looks := 0
			writer := vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op == vfs.List {
					if looks++; looks == 2 {
						then(t, l, func() { write(t, mem, path(1), arrived) })
					}
				}
				return do(int(c.Size))
			})
			r := walctl(writer, "", "verify", dir)
			require.NoError(t, l.Close())
			require.Equal(t, 0, r.exit, "%s: %s", name, r.out)
			require.Contains(t, r.out, "sound: nothing is damaged")
		})
	}
}

// A write of FRONT looks like a damaged slot. If the slot stays damaged, verify reports it.
func TestVerifyWaitsOutAWriteOfFront(t *testing.T) {
	for _, stays := range []bool{false, true} {
		inStillTime(t, func(t *testing.T) {
			mem := memfs.NewMem()
			l := open(t, mem)
			appendAll(t, l, "one")
			front := "log/" + segment.FrontName
			arrived := read(t, mem, front)
			zero(t, mem, front, 4096, 8192)
			looks := 0
			writer := vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op == vfs.List {
					if looks++; looks == 4 { // two listings are for the marks of an archive and of a journal
						appendAll(t, l, "two")
						if !stays {
							write(t, mem, front, arrived)
						}
					}
				}
				return do(int(c.Size))
			})
			r := walctl(writer, "", "verify", dir)
			require.NoError(t, l.Close())
			require.Equal(t, stays, r.exit == exitDegraded, r.out)
			require.Equal(t, !stays, r.exit == exitSound, r.out)
		})
	}
}

// The kernel may stop a writer between two pages of a seal, for longer than verify looks.
func TestSealThatIsStillGrowingIsNoDamage(t *testing.T) {
	sealed := func(record int64) (dir, first string, size int64) {
		dir = t.TempDir()
		l, err := wal.Open(dir, nil)
		require.NoError(t, err)
		_, err = l.Append(make([]byte, record))
		require.NoError(t, err)
		require.NoError(t, l.Rotate())
		require.NoError(t, l.Close())
		first = filepath.Join(dir, filepath.Base(path(1)))
		info, err := os.Stat(first)
		require.NoError(t, err)
		return dir, first, info.Size()
	}
	const page = 8192
	_, _, empty := sealed(0)
	dir, first, size := sealed(page + 32 - empty)
	require.EqualValues(t, page+32, size)

	require.NoError(t, os.Truncate(first, page+8))
	require.Equal(t, exitDegraded, run([]string{"verify", dir}, nil, io.Discard, io.Discard), "no write stops there")
	require.NoError(t, os.Truncate(first, page))
	require.Equal(t, exitSound, run([]string{"verify", dir}, nil, io.Discard, io.Discard))
}
