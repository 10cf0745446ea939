// Command groups compares 1,000 raft groups in etcdraft.Groups with the same groups in one Pebble,
// and in one bbolt. A save is durable, and has one entry of 256 random bytes and a HardState. Each
// group compacts its log after every 200 entries. A second table has a ceiling: a plain log that only
// appends these bytes.
//
//	go run ./groups -dir /on/the/disk
//
// Pebble has memtables of 64 MiB and never stalls. So a short round ends before Pebble has done
// most of its compactions.
package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/bench/engines/internal/compare"
)

const (
	entrySize    = 256 // bytes of data
	compactEvery = 200 // entries of a group

	onTidemark, onPebble, onBolt = "etcdraft", "Pebble", "bbolt"
	onLog                        = "a plain log"
)

func main() { compare.Main(tables(1000)...) }

func tables(groups int) []compare.Table {
	t := table(groups)
	return []compare.Table{
		t,
		{Unit: t.Unit, Targets: []string{onLog, onPebble}, Rows: t.Rows},
	}
}

func table(groups int) compare.Table {
	t := compare.Table{Unit: "saves/s", Targets: []string{onTidemark, onPebble, onBolt}, Goal: 2}
	for _, l := range []load{{groups, 1, groups}, {groups, 1, 64}, {groups, 64, 1}} {
		name := fmt.Sprintf("%d groups, writers %d, groups in a step %d", l.groups, l.writers, l.step)
		t.Rows = append(t.Rows, compare.Row{Name: name, Measure: l.measure})
	}
	return t
}

// save is the work of one group in a step.
type save struct {
	group   int
	entry   *pb.Entry
	hard    *pb.HardState
	compact uint64 // drop the entries up to this index; 0: none
}

// stepper takes the saves. Concurrent steps have different groups.
type stepper interface {
	step([]save) error // returns once the saves are durable
	settle() error     // waits for the compactions that steps have asked for
	Close() error
}

// store has the groups.
type store interface {
	stepper
	bounds(group int) (first, last uint64, _ error) // of its entries
}

// load has writers that each own a share of the groups, and take these in turn.
type load struct{ groups, writers, step int }

func (l load) open(target, dir string) (stepper, error) {
	switch target {
	case onLog:
		return openLog(dir)
	case onPebble:
		return openPebble(dir)
	case onBolt:
		return openBolt(dir, l.writers)
	}
	return openGroups(dir, l.groups)
}

func (l load) measure(target, dir string, d time.Duration) (rate float64, err error) {
	s, err := l.open(target, dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	data, last := make([]byte, 1<<20), make([]uint64, l.groups)
	rand.Read(data)
	saves, errs := make([]int, l.writers), make([]error, l.writers+1)
	var writers sync.WaitGroup
	start := time.Now()
	for w := range l.writers {
		writers.Go(func() {
			step, group := make([]save, l.step), w
			for more := true; more; more = errs[w] == nil && time.Since(start) < d {
				for i := range step {
					last[group]++
					step[i] = saveOf(group, last[group], data)
					if group += l.writers; group >= l.groups {
						group = w
					}
				}
				errs[w], saves[w] = s.step(step), saves[w]+l.step
			}
		})
	}
	writers.Wait()
	errs[l.writers] = s.settle()
	seconds := time.Since(start).Seconds()
	for _, n := range saves {
		rate += float64(n) / seconds
	}
	return rate, errors.Join(errs...)
}

// saveOf returns the save of that entry, which commits the one before. The groups compact in turn.
func saveOf(group int, index uint64, random []byte) save {
	term, at := new(uint64(1)), (uint64(group)*4099+index*entrySize)%uint64(len(random)-entrySize)
	s := save{
		group: group,
		entry: &pb.Entry{Term: term, Index: &index, Data: random[at:][:entrySize]},
		hard:  &pb.HardState{Term: term, Vote: term, Commit: new(index - 1)},
	}
	if (index+uint64(group))%compactEvery == 0 {
		s.compact = index - 1
	}
	return s
}
