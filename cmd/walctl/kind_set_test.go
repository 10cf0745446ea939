package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

// odd is a name that a terminal, JSON and HTML cannot take as it is.
const odd = "<b>\x1b\n\xff\x00"

func openSetIn(t *testing.T, fsys vfs.FS, dir string) *streams.Set {
	set, err := streams.Open(dir, &streams.Options{Log: wal.Options{FS: fsys, SegmentSize: 256 << 10}}) // a small set reclaims nothing
	require.NoError(t, err)
	return set
}

func appendTo(st *streams.Stream, records ...string) {
	for _, r := range records {
		must(st.Append([]byte(r)))
	}
}

// smallSet returns a set that was closed, and the same set as its process left it when it died. Only
// the closed one has a recap of the ops from "tail meta" on. It needs [inStillTime].
func smallSet(t *testing.T) (closed, died *memfs.Mem) {
	rest := func() { // the background work may wait a moment for other committers
		time.Sleep(5 * time.Millisecond)
		synctest.Wait()
	}
	closed = memfs.NewMem()
	set := openSetIn(t, closed, dir)
	rest()
	a := must(set.Create("a", 1))
	rested := time.After(5 * time.Millisecond)
	time.Sleep(3 * time.Millisecond)
	b := must(set.Create(odd, 100)) // it may wait a millisecond for the background work, as for a second committer
	<-rested
	synctest.Wait()
	gone := must(set.Create("gone", 1))
	must(set.Create("empty", 7))
	appendTo(b, "idle")
	appendTo(a, "dead", "second", "third", "replaced")
	require.NoError(t, a.SetMeta([]byte("old meta")))
	require.NoError(t, a.TruncateFront(2))
	require.NoError(t, gone.Delete())
	require.NoError(t, set.Close())

	set = openSetIn(t, closed, dir)
	rest()
	a = must(set.Stream("a"))
	require.NoError(t, a.TruncateBack(3))
	rest()
	require.NoError(t, a.SetMeta([]byte("tail meta")))
	appendTo(a, "fourth", "fifth", "sixth")
	require.NoError(t, a.TruncateFront(3))
	appendTo(a, "seventh")
	rest()
	died = closed.Clone()
	require.NoError(t, set.Close())
	return closed, died
}

// spoil overwrites the first copy of text in the segments. No repair can undo that.
func spoil(t *testing.T, fsys vfs.FS, text string) {
	for _, name := range must(fsys.List(dir)) {
		if b := read(t, fsys, dir+"/"+name); bytes.Contains(b, []byte(text)) {
			write(t, fsys, dir+"/"+name, bytes.Replace(b, []byte(text), bytes.Repeat([]byte("?"), len(text)), 1))
			return
		}
	}
	t.Fatalf("%q is in no file", text)
}

// streamsIn opens the set as a program does, and returns its streams as text.
func streamsIn(t *testing.T, fsys vfs.FS, dir string) string {
	set := openSetIn(t, fsys, dir)
	defer set.Close()
	var s strings.Builder
	for _, st := range set.Streams() {
		fmt.Fprintf(&s, "%.3s(%s) %d:", st.Name(), st.Meta(), st.FirstLSN())
		for lsn := st.FirstLSN(); lsn <= st.LastLSN(); lsn++ {
			data, err := st.Read(lsn, nil)
			if err != nil {
				require.ErrorIs(t, err, wal.ErrCorrupt)
				data = []byte("?")
			}
			fmt.Fprintf(&s, " %s", data)
		}
		s.WriteString("; ")
	}
	return s.String()
}

const wholeSet = "<b>() 100: idle; a(tail meta) 3: third fourth fifth sixth seventh; emp() 7:; "

func TestLookAtASet(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys, _ := smallSet(t)
		golden(t, "set", session(fsys, "ls log", "ls -n 1 -json log", "ls -stream a log", "stats log", "stats -stream a log", "verify log",
			"dump log", "dump -json -from 7 -n 1 log", "dump -n 2 log/0000000000000003.seg", "dump -stream a log", "dump -stream a -last 2 -raw log",
			"dump -stream a -from 4 -to 5 -json log", "dump -stream empty log", `cat -stream "<b>\x1b\n\xff\x00" log 100`, "cat -stream a log 2 3 8",
			"cat -stream gone log 1", "dump -raw log", "dump -groups -stream a log", "ls -stream= log")+
			session(threeSegments(t), "cat -stream a log 1", "repair -accept-lost-changes log"))
		require.Contains(t, walctl(fsys, "", "cat", dir, "1").errors, "without -stream")
		require.Contains(t, walctl(fsys, "", "dump", "-n", "1", "-from", "22", dir).out, `front "a"`, "the name is from a recap")

		set := openSetIn(t, fsys, dir)
		require.NoError(t, errors.Join(set.Reclaim(t.Context()), set.Close()))
		require.Regexp(t, `move "a", LSN 3, from record 8, 5 bytes: "third"(?s:.*)places "a", first LSN 3`, walctl(fsys, "", "dump", dir).out)
	})
}

func TestMapShowsTheStreamsThatHoldTheLog(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys, _ := smallSet(t)
		page := walctl(fsys, "", "map", dir).out
		require.Contains(t, page, `&#34;&lt;b&gt;\x1b\n\xff\x00&#34;`)
		require.NotContains(t, page, "<b>")
		var m struct {
			Holders []struct {
				Name []byte `json:"stream_base64"`
			}
		}
		require.NoError(t, json.Unmarshal([]byte(walctl(fsys, "", "map", "-json", dir).out), &m))
		require.Equal(t, odd, string(m.Holders[0].Name))
		spoil(t, fsys, "third")
		require.Contains(t, walctl(fsys, "", "map", dir).out, "<h1>1 record of the streams cannot be read; the program starts.")
	})
}

func TestManyStreamsFitOnAScreen(t *testing.T) {
	fsys := memfs.NewMem()
	set, b := openSetIn(t, fsys, dir), new(streams.Batch)
	for i := range 50 {
		b.Create(fmt.Sprint("s", i), 1).Add(make([]byte, i))
	}
	require.NoError(t, set.AppendBatch(b))
	require.NoError(t, set.Close())
	for line, want := range map[string]int{"ls": 20, "ls -n -1": 50, "ls -json": 50, "ls -json -n 3": 3, "stats": 20} {
		out := walctl(fsys, "", append(strings.Fields(line), dir)...).out
		require.Equal(t, want, strings.Count(out, ` "s`)+strings.Count(out, `"stream":`), line)
	}
	require.Regexp(t, `stream\n.* "s49"\n`, walctl(fsys, "", "stats", dir).out)
}

func TestCommandsRefuseToRuinASet(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		closed, died := smallSet(t)
		out := session(closed, "export log saved", "append log", "truncate -before 3 log", "truncate -n -after 3 log", "import saved log",
			"import -renumber saved new", "import -keep-to-gap saved new", "import -from 2 saved new", "import -to 9 saved new")
		require.Equal(t, wholeSet, streamsIn(t, closed, dir))
		require.NotContains(t, must(closed.List(".")), "new")
		write(t, closed, dir+"/snapshot-00000000000000000007-3", nil)
		out += session(closed, "backup log copy", "export log exported", "recover log recovered", "verify log")
		spoil(t, died, "fourth")
		golden(t, "set-guards", out+session(died, "append log", "repair -accept-loss 1- -reuse-lsns log", "repair -accept-loss 1-99 -drop-all log"))
	})
}

func TestVerifySaysWhatDamageCostsASet(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys, _ := smallSet(t)
		spoil(t, fsys, "dead")
		spoil(t, fsys, "tail meta")
		out := session(fsys, "verify log", "repair log", "backup log copy")
		require.Equal(t, wholeSet, streamsIn(t, fsys.Clone(), dir))
		spoil(t, fsys, "fourth")
		spoil(t, fsys, "fifth")
		spoil(t, fsys, "idle")
		golden(t, "set-damaged", out+session(fsys, "verify log", "dump -stream a log", "cat -stream a log 4", "stats -stream a log",
			"recover log saved", "import saved new", "verify -json new"))
		require.Equal(t, "<b>() 100: ?; a(tail meta) 3: third ? ? sixth seventh; emp() 7:; ", streamsIn(t, fsys, "new"))
	})
}

// TestSetComesBackAfterDamageInItsNewestSegment follows the advice of verify. The truncations after
// the damage must stay.
func TestSetComesBackAfterDamageInItsNewestSegment(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		_, fsys := smallSet(t)
		spoil(t, fsys, "fifth")
		out := session(fsys, "verify log", "repair -accept-lost-changes log", "recover log saved", "import saved new", "verify new", "cat -stream a new 3", "repair new")
		_, err := streams.Open("new", &streams.Options{Log: wal.Options{FS: fsys}})
		require.ErrorIs(t, err, wal.ErrCorrupt)
		golden(t, "set-rescued", out+session(fsys, "repair -accept-lost-changes new", "verify new"))
		require.Equal(t, strings.Replace(wholeSet, "fifth", "?", 1), streamsIn(t, fsys, "new"))
	})
}

// TestNoLossIsAcceptedThatRecoverAvoids damages the opening of a segment, which hides all its records.
func TestNoLossIsAcceptedThatRecoverAvoids(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys, _ := smallSet(t)
		b := read(t, fsys, path(1))
		b[segment.HeaderSize+45] ^= 0xff
		write(t, fsys, path(1), b)
		answers(t, fsys, "repair -search 1 -accept-lost-changes log", exitError, "-rebuild gets them back")
		require.Equal(t, "from rebuild replace", stepsOf(choices(t, fsys, dir)))
		choose(t, fsys, dir, verify.Rebuild)
		require.Equal(t, wholeSet, streamsIn(t, fsys, dir))
	})
}

// groupMeta is that of a raft group with a snapshot file.
const groupMeta = "etcdraft/g1\n\x07\x00\x00\x00\x00\x00\x00\x00\x00\x05\x029\x13\x01<\x04<\x1e\x00\x00\x00"

func TestSnapshotsOfRaftGroupsAreChecked(t *testing.T) {
	const ( // as in a released sample of adapter/etcdraft
		name = dir + "/snapshot-00000000000000000030-7"
		file = "etcdraft snapshot/1\n\x0e\x0a\x08\x08\x01\x08\x02\x08\x03\x10\x04\x10\x1e\x18\x02state 30\xc8\x9f\x94\xfb"
	)
	fsys := memfs.NewMem()
	set := openSetIn(t, fsys, dir)
	group := must(set.Create("east", 20))
	appendTo(group, slices.Repeat([]string{"entry"}, 41)...)
	require.NoError(t, group.SetMeta([]byte(groupMeta)))
	require.NoError(t, set.Close())
	refused := func(why string) {
		for _, command := range []string{"verify", "repair"} {
			r := walctl(fsys, "", command, dir)
			require.Equal(t, exitCorrupt, r.exit, r.out)
			require.Regexp(t, `Group "east": .*30-7: .* is `+why, r.out)
		}
		require.Contains(t, walctl(fsys, "", "backup", dir, "copy").errors, "Groups.Checkpoint")
	}
	refused("missing")
	write(t, fsys, name, []byte(strings.Replace(file, "state", "stale", 1)))
	refused("damaged")
	write(t, fsys, name, []byte(file))
	require.Equal(t, exitSound, walctl(fsys, "", "verify", dir).exit)

	set = openSetIn(t, fsys, dir)
	require.NoError(t, must(set.Stream("east")).TruncateBack(59)) // as if a loss had cut a batch
	require.NoError(t, set.Close())
	answers(t, fsys, "verify log", exitCorrupt, `Group "east": the raft node needs the records 20 to 60. Let the node join`)
}

func TestQuotedNameMeansTheStreamThatIsPrintedSo(t *testing.T) {
	fsys := memfs.NewMem()
	set := openSetIn(t, fsys, dir)
	appendTo(must(set.Create(`east`, 1)), "plain")
	appendTo(must(set.Create(`"east"`, 1)), "quoted")
	require.NoError(t, set.Close())
	for name, want := range map[string]string{`east`: "plain", `"east"`: "plain", `"\"east\""`: "quoted"} {
		require.Equal(t, want, walctl(fsys, "", "cat", "-stream", name, dir, "1").out, name)
	}
}

// TestImportedSetNeverHidesALoss loses each segment, and cuts an export after each line. The new set
// must be whole or be called corrupt, and must open after repair.
func TestImportedSetNeverHidesALoss(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		closed, _ := smallSet(t)
		inputs := map[string]string{}
		for _, id := range []uint64{1, 2, 3} {
			fsys := closed.Clone()
			require.NoError(t, fsys.Remove(path(id)))
			inputs[path(id)] = walctl(fsys, "", "recover", "-json", dir, "-").out
		}
		lines := strings.SplitAfter(walctl(closed, "", "export", "-json", dir, "-").out, "\n")
		for n := 3; n < len(lines); n += scale.Pick(t, 3, 1, 1, 1) {
			inputs[fmt.Sprint("cut after line ", n)] = strings.Join(lines[:n], "")
			inputs[fmt.Sprint("without line ", n)] = strings.Join(lines[:n-1], "") + strings.Join(lines[n:], "")
		}
		for name, input := range inputs {
			fsys := memfs.NewMem()
			r := walctl(fsys, input, "import", "-partial", "-", dir)
			require.Equal(t, exitSound, r.exit, "%s: %s", name, r.errors)
			verdict := walctl(fsys, "", "verify", dir).exit
			walctl(fsys, "", "repair", "-accept-lost-changes", dir)
			if got := streamsIn(t, fsys, dir); got != wholeSet {
				require.Equal(t, exitCorrupt, verdict, "%s: %s", name, got)
			}
		}
		huge := strings.Join(lines[:3], "") + `{"lsn":99999999999,"data":""}`
		require.Contains(t, walctl(memfs.NewMem(), huge, "import", "-", dir).errors, "want at most")
	})
}

// TestAdviceHoldsForEachDamagedSector zeroes one sector of a set. Open must do what verify
// says, and the advice must lead to a set that opens.
func TestAdviceHoldsForEachDamagedSector(t *testing.T) {
	const sector = 512
	inStillTime(t, func(t *testing.T) {
		closed, died := smallSet(t)
		for _, origin := range []*memfs.Mem{closed, died} {
			for _, name := range []string{path(1), path(2), path(3)} {
				end := len(bytes.TrimRight(read(t, origin, name), "\x00"))
				for at := 0; at+sector < end; at += sector * scale.Pick(t, 9, 1, 1, 1) { // zeros at the very end look like no write
					fsys := origin.Clone()
					zero(t, fsys, name, at, at+sector)
					followAdvice(t, fsys, fmt.Sprint(name, " at ", at))
				}
			}
		}
	})
}

func followAdvice(t *testing.T, fsys *memfs.Mem, damage string) {
	walctl(fsys, "", "repair", "-search", "1", dir)
	r := walctl(fsys, "", "verify", dir)
	damage += "\n" + r.out + r.errors
	if !strings.Contains(r.out, "Open refuses") && !strings.Contains(r.out, "hides records") {
		require.NotEqual(t, exitError, r.exit, damage)
		got := streamsIn(t, fsys, dir)
		if strings.Contains(r.out, "lost in stream") {
			require.Contains(t, got, "?", damage)
		} else if r.exit != exitAmbiguous && r.exit != exitTorn {
			require.Equal(t, wholeSet, got, damage)
		}
		return
	}
	if strings.Contains(r.out, "Open refuses") {
		_, err := streams.Open(dir, &streams.Options{Log: wal.Options{FS: fsys.Clone()}})
		require.ErrorIs(t, err, wal.ErrCorrupt, damage)
	}
	if slices.ContainsFunc(choices(t, fsys, dir), func(c verify.Choice) bool { return c.Step == verify.LostChanges }) {
		choose(t, fsys, dir, verify.LostChanges)
		streamsIn(t, fsys, dir)
		return
	}
	require.NotContains(t, r.out, ".replaced-", damage)
	choose(t, fsys, dir, verify.Rebuild)
	followAdvice(t, fsys, damage)
}
