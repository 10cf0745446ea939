package fuzz

import (
	"iter"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/wal"
)

// Every sequence of two operations from pairs is a script, and so is every one from pairsNone with
// the policies that do not wait for a sync. Each script begins with two records, which later
// operations can truncate.
const (
	pairs     = "aAwymxtTrfFhBUDnNzqckisSo"
	pairsNone = "aAwmtrFBUkc"
	beginning = "aA"
)

// Every sequence of up to [Longest] operations from Kinds is a script. They are: append, append
// many, a batch with meta, a batch that truncates and appends, append asynchronously and wait,
// rotate, truncate front, truncate back, reset, close and open, and append on a full disk.
const (
	Kinds   = "avmtprfBUcq"
	Longest = 5
)

// Round is a part of the sequences of [Kinds]: all of one length, or some of them, spread evenly.
// Only crashes during the last operation of a sequence are tested, since the operations before it
// are a sequence of their own.
type Round struct {
	Like   Script // has the options and the first operations of all scripts
	Length int
	Count  int // most scripts; 0: no limit
	Images int // most images for each point
}

// All returns how many sequences of this length there are.
func (r Round) All() int {
	n := 1
	for range r.Length {
		n *= len(Kinds)
	}
	return n
}

// Scripts returns one of parts parts of the round, always in the same order. The first is part 0.
func (r Round) Scripts(part, parts int) iter.Seq[Script] {
	return func(yield func(Script) bool) {
		all, step := r.All(), 1
		count := all
		if r.Count > 0 && r.Count < all {
			count, step = r.Count, all/r.Count
		}
		for i := part; i < count; i += parts {
			s := r.Like
			s.Ops, s.From = r.Like.Ops+sequence(i*step+i%step, r.Length), len(r.Like.Ops)+r.Length
			if !yield(s) {
				return
			}
		}
	}
}

// sequence returns the nth sequence of that length.
func sequence(n, length int) string {
	ops := make([]byte, length)
	for i := range ops {
		ops[length-1-i] = Kinds[n%len(Kinds)]
		n /= len(Kinds)
	}
	return string(ops)
}

// Settings returns scripts without operations, with the options for the sequences.
func Settings() []Script {
	list := []Script{
		{Unit: 512},
		{Unit: 4096, Lazy: true},
		{Unit: 512},
		{Unit: 4096},
		{Unit: 512, Lazy: true},
	}
	for i := range list {
		list[i].Options.SegmentSize = 8 << 10
	}
	list[2].Options.Sync = wal.SyncNone
	list[3].Options.Sync = wal.SyncInterval
	list[4].Options.SegmentSize = 16 << 10
	list[4].Options.FirstLSN = 1000
	return list
}

// Scripts returns every sequence of up to two operations after the first two records, with each
// sync policy, and n longer scripts that are drawn at random.
func Scripts(n int) []Script {
	g := &generator{rand: rand.New(rand.NewPCG(1, 2))}
	for _, unit := range []int{512, 4096} {
		g.add(Script{Ops: "", Unit: unit}) // the other scripts note no points before their last operations
		g.add(Script{Ops: beginning, Unit: unit})
	}
	for _, op := range Operations {
		g.add(Script{Ops: beginning + string(op), From: len(beginning) + 1})
	}
	for _, first := range pairs {
		for _, second := range pairs {
			g.add(Script{Ops: beginning + string(first) + string(second), From: len(beginning) + 2})
		}
	}
	for _, first := range pairsNone {
		for _, second := range pairsNone {
			s := Script{Ops: beginning + string(first) + string(second), From: 1}
			s.Options.Sync = wal.SyncNone
			if len(g.list)%3 == 0 {
				s.Options.Sync = wal.SyncInterval
			}
			g.add(s)
		}
	}
	for range n {
		g.add(g.long())
	}
	return g.list
}

// KindScripts returns scripts for each kind of operation of the oracle. In them, an operation of that
// kind comes after two records and before one of the letters in then.
func KindScripts(then string) []Script {
	var g generator
	for i, letter := range then {
		for j, kind := range oracle.Kinds() {
			for _, policy := range []wal.SyncPolicy{wal.SyncAlways, relaxed(i + j)} {
				g.add(Script{
					Ops:     beginning + string(Draw) + string(letter),
					Drawn:   []oracle.Kind{kind},
					From:    len(beginning) + 1,
					Options: wal.Options{Sync: policy},
					Seed:    uint64(len(g.list)),
				})
			}
		}
	}
	return g.list
}

// relaxed returns the two relaxed policies in turn.
func relaxed(n int) wal.SyncPolicy { return []wal.SyncPolicy{wal.SyncNone, wal.SyncInterval}[n%2] }

// ReclaimScripts returns scripts in which Reclaim replaces the newest segment: in the run that has written it, after Close,
// and after a kill.
func ReclaimScripts() []Script {
	var g generator
	for _, before := range []string{"F", "xF", "Fc", "Fk", "cF", "wF", "h", "AAAAAF"} {
		for _, o := range []wal.Options{{}, {Sync: wal.SyncNone}, {KeepReady: true}} {
			g.add(Script{
				Ops:     beginning + before + string(Draw) + "a",
				Drawn:   []oracle.Kind{oracle.Reclaim},
				From:    len(beginning+before) + 1,
				Options: o,
			})
		}
	}
	return g.list
}

// SavedScripts returns scripts in which TruncateSaved meets segments that are not synced. Each has a full one before its
// other operations, and another operation after the truncation.
func SavedScripts() []Script {
	var g generator
	for i, before := range []string{"AAA", "yAAA", "mAAAx", "AAAw", "kAAAAAA", "AAAtAAA", "SAAA", "rAAA", "AAAAAA?AAA", "qAAAAAA", "cAAAAAA"} {
		for j, then := range "akpBfcD?" {
			ops := "AAAAAA" + before + string(Draw) + string(then)
			g.add(Script{
				Ops:     ops,
				Drawn:   slices.Repeat([]oracle.Kind{oracle.TruncateSaved}, strings.Count(ops, string(Draw))),
				From:    len(ops) - 1,
				Options: wal.Options{Sync: wal.SyncNone, KeepReady: (i+j)%4 == 3},
				Seed:    uint64(len(g.list)),
			})
		}
	}
	return g.list
}

// LargeScripts returns scripts with records that are larger than a segment.
func LargeScripts() (list []Script) {
	for i, ops := range []string{"L", "aL", "LL", "aLLa", "wiL", "aLc", "aLk", "aLB", "aLt", "aLn", "arL", "arLa", "aBL", "akLa"} {
		for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
			s := Script{Ops: ops, Unit: []int{512, 4096}[i%2], Lazy: i%3 == 0, Seed: uint64(i)}
			s.Options.SegmentSize, s.Options.Sync = 16<<10, policy
			list = append(list, s)
		}
	}
	return list
}

// ReuseScripts returns scripts that recycle the files of dropped segments. Some test crashes during
// the recycling, the others after it.
func ReuseScripts() (list []Script) {
	fill := strings.Repeat("A", 16) // fills two segments and a part of the third
	again := fill + "fi" + strings.Repeat("A", 8)
	for i, ops := range []string{
		fill + "fiAAAAi", fill + "fivAvAAi", fill + "FiAAAAi", fill + "iBBiAr", fill + "UiAr", fill + "fnAAAi",
		again, again + "a", again + "v", again + "ye", again + "pw", again + "m", again + "tT", again + "B",
		again + "rr", again + "fAAAAAAAAv",
		again + "c", again + "kv", again + "z", again + "q", again + "ni", again + "hD", again + "ak", again + "vk",
	} {
		s := Script{Ops: ops, From: len(fill) + 1, Unit: []int{512, 4096}[i%2], Lazy: i%3 == 0, Seed: uint64(i)}
		if strings.HasPrefix(ops, again) {
			s.From = len(again)
		}
		s.Options.SegmentSize = 16 << 10
		list = append(list, s)
	}
	// A relaxed log recycles files once a caller has waited for a sync. Several groups in such a file may then be unsynced.
	for i, ops := range []string{"ap", "wAk", "vA"} {
		s := Script{Ops: "y" + again + ops, From: len(again) + 1, Unit: []int{512, 4096}[i%2], Seed: uint64(i)}
		s.Options = wal.Options{SegmentSize: 16 << 10, Sync: relaxed(i)}
		list = append(list, s)
	}
	return list
}

type generator struct {
	rand *rand.Rand
	list []Script
}

// add adds s. It varies the options that s leaves open from script to script.
func (g *generator) add(s Script) {
	n := len(g.list)
	s.Lazy = n%2 == 1
	s.Minimal = n%5 == 4
	if s.Unit == 0 {
		s.Unit = []int{512, 512, 4096}[n%3]
	}
	s.Options.SegmentSize = []int64{8 << 10, 8 << 10, 8 << 10, 16 << 10}[n/2%4]
	if n%7 == 3 {
		s.Options.FirstLSN = 1000
	}
	g.list = append(g.list, s)
}

// long returns a random script of four to eight operations.
func (g *generator) long() Script {
	ops, from := make([]byte, 4+g.rand.IntN(5)), strings.ReplaceAll(Operations, "L", "") // see LargeScripts
	for i := range ops {
		ops[i] = from[g.rand.IntN(len(from))]
	}
	s := Script{Ops: string(ops), From: g.rand.IntN(2), Seed: g.rand.Uint64()}
	s.Options.Sync = []wal.SyncPolicy{wal.SyncAlways, wal.SyncAlways, wal.SyncNone, wal.SyncInterval}[g.rand.IntN(4)]
	return s
}
