package engine

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// filesWith returns the files below dir that contain text.
func filesWith(t *testing.T, d *waltest.Disk, dir, text string) (found []string) {
	list, err := d.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range list {
		if name := filepath.Join(dir, e.Name()); e.IsDir() {
			found = append(found, filesWith(t, d, name, text)...)
		} else if data, _ := d.ReadFile(name); bytes.Contains(data, []byte(text)) {
			found = append(found, name)
		}
	}
	return found
}

func TestNoFileOfAnEncryptedMemberHasAPlantedValue(t *testing.T) {
	const planted = "~~~~~~~~" // see valueAt
	for _, encrypted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			f.manual, f.tuning.sharing = true, journal.Always
			f.grow(1, compacting())
			a, b := f.nodes[0], f.standby()
			for _, n := range f.nodes {
				if n.stop(); encrypted {
					n.options.Codec = codecOf(t, wal.Key{n.name[0]})
				}
				n.start()
			}
			f.settle()
			b.isolate()
			a.set("a b a")
			a.compactTo("1b 2a")
			b.connect()
			f.settle()
			a.isolate()
			a.set("lost")
			b.force()
			b.compactTo("1b 2a")
			b.set("c")
			a.connect()
			f.settle()

			running := filesWith(t, a.disk, "data", planted)
			b.stop() // it moves the records of the journal to their segments
			found := fmt.Sprint(running, filesWith(t, b.disk, "data", planted))
			if encrypted {
				require.Equal(t, "[] []", found)
			} else {
				require.Regexp(t, `\.diverged.*journal.*runs.*wal`, found, "the search sees each kind of file")
			}
			saved, err := a.disk.ReadFile("data/" + a.divergedFiles("a-0.")[0])
			require.NoError(t, err)
			var lines bytes.Buffer
			require.NoError(t, DumpDiverged(&lines, bytes.NewReader(saved), a.options.Codec))
			require.Contains(t, lines.String(), `"key":"lost"`)
			if encrypted {
				require.ErrorIs(t, DumpDiverged(&lines, bytes.NewReader(saved), b.options.Codec), wal.ErrKey)
			}
		})
	}
}

func TestAMissingKeyStopsTheStartAndIsNoDamage(t *testing.T) {
	wrong := []*wal.Codec{nil, codecOf(t, wal.Key{2})}
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		a.stop()
		a.options.Codec = codecOf(f.t, wal.Key{1})
		a.start()
		f.settle()
		a.fill(2, 1)
		a.crash()
		for _, a.options.Codec = range wrong {
			require.ErrorIs(f.t, a.tryStart(), wal.ErrKey)
		}
		a.options.Codec = codecOf(f.t, wal.Key{1})
		a.start()
		f.hold(0, 2)
	})

	r := simulated(t, small())
	r.options.Codec = codecOf(t, wal.Key{1})
	r.restart()
	r.fill(2, 1) // the meta log is still plain
	require.NoError(t, r.Close())
	for _, r.options.Codec = range wrong {
		_, err := Open(r.options)
		require.ErrorIs(t, err, wal.ErrKey)
	}
	r.options.Codec = codecOf(t, wal.Key{1})
	r.open()
	r.holds(0, 2)
}

func TestVerifyFindsDamageInEachEncryptedFileWithoutAKey(t *testing.T) {
	r := start(t, Options{Dir: t.TempDir(), Codec: codecOf(t, wal.Key{1})}, compacting())
	r.setMany("k", 5)
	require.NoError(t, r.CompactLog(ctx, "a"))
	r.setMany("l", 5)
	require.NoError(t, r.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Metadata: strings.Repeat("m", 4000)}}))
	require.NoError(t, r.Close())
	verify := func(codec *wal.Codec) (worst Verdict, last Report) {
		reports, err := Verify(ctx, r.options.Dir, codec, func(int64, int64) {})
		require.NoError(t, err)
		return max(reports[0].Verdict, reports[1].Verdict), reports[1]
	}
	for codec, want := range map[*wal.Codec]string{
		nil: "sound #1 true 0", r.options.Codec: "sound a false 10", codecOf(t, wal.Key{2}): "unreadable #1 true 0",
	} {
		worst, a := verify(codec)
		require.Equal(t, want, fmt.Sprint(worst, " ", a.Log, " ", a.Encrypted, " ", a.Next))
	}

	for _, pattern := range []string{"meta/*.seg", "logs/1/0/wal/*.seg", "logs/1/0/runs/*/*.seg", "logs/1/0/runs/manifest"} {
		names, _ := filepath.Glob(filepath.Join(r.options.Dir, pattern))
		whole, err := os.ReadFile(names[0])
		require.NoError(t, err)
		damaged := bytes.Clone(whole)
		copy(damaged[len(bytes.TrimRight(whole, "\x00"))*2/3:], "damage")
		require.NoError(t, os.WriteFile(names[0], damaged, 0o600))
		worst, _ := verify(nil)
		require.Equal(t, Damaged, worst, pattern)
		require.NoError(t, os.WriteFile(names[0], whole, 0o600))
	}

	require.NoError(t, os.WriteFile(filepath.Join(r.options.Dir, "logs/1/.DS_Store"), nil, 0o600))
	require.NoError(t, os.MkdirAll(filepath.Join(r.options.Dir, "logs/2/0/wal"), 0o750)) // as after a crash in CreateLog
	reports, err := Verify(ctx, r.options.Dir, nil, func(int64, int64) {})
	require.NoError(t, err)
	require.Len(t, reports, 3)
	require.Equal(t, Doubtful, reports[2].Verdict)
}
