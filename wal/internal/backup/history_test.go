package backup_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/testkit/view"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// TestHistoriesKeepTheRule backs up a log that is written, truncated, restored and damaged. The
// disks fill up, calls fail, and the power fails after each call of one backup of each history.
func TestHistoriesKeepTheRule(t *testing.T) {
	counts := map[string]int{}
	histories := scale.Pick(t, 12, 100, 400, 10_000)
	for seed := range histories {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runHistory(t, uint64(seed), counts) })
		})
	}
	t.Log(histories, "histories:", counts)
	outcomes := []string{"success", "success after a rewind", "power loss: old", "power loss: new"}
	if histories >= 100 {
		outcomes = append(outcomes, "success after a restore", "success despite damage", "refused", "no space", "corrupt", "failed call", "ambiguous tail")
	}
	for _, outcome := range outcomes {
		require.NotZero(t, counts[outcome], outcome)
	}
}

// rewind is a TruncateBack or a Reset. It drops the records after last.
type rewind struct {
	step int
	last wal.LSN
}

// saved is a directory with a copy of the log.
type saved struct {
	dir     string
	view    *view.View // nil: it has no log yet
	rewinds []rewind   // that its log has had

	lost     bool // since the copy was made, the log was restored, or may have lost records
	restored bool // the log was restored from a copy that ends where this one does
}

type history struct {
	t      *testing.T
	rng    *rand.Rand
	counts map[string]int
	step   int
	links  bool
	policy wal.SyncPolicy

	disk    *memfs.Crash
	log     *wal.Log
	rewinds []rewind
	targets [2]*saved
	copies  []*saved // by other tools
	resumed string   // the newest segment of the log when it was last restored

	mu     sync.Mutex
	fault  func(vfs.Call) error
	states []*memfs.State // after each call; nil: not collected
}

func runHistory(t *testing.T, seed uint64, counts map[string]int) {
	h := &history{t: t, rng: rand.New(rand.NewPCG(seed, 1)), counts: counts, disk: memfs.NewCrash(512), targets: [2]*saved{{dir: "a"}, {dir: "b"}}}
	h.links, h.policy = h.oneIn(2), []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone}[h.rng.IntN(2)]
	require.NoError(t, h.open())
	defer func() { _ = h.log.Close() }()
	changes := []func(){h.write, h.write, h.write, h.write, h.rotate, h.truncateFront, h.reclaim, h.truncateBack, h.truncateBack, h.reset,
		h.reopen, h.copyFiles, h.restore, h.restore, h.losePower, h.damageTail}
	const rounds = 6
	crashed := h.rng.IntN(rounds)
	h.write()
	for round := range rounds {
		for range h.rng.IntN(5) {
			h.step++
			changes[h.rng.IntN(len(changes))]()
			synctest.Wait()
		}
		h.backUp(h.rng.IntN(3)/2, round == crashed)
	}
}

func (h *history) oneIn(n int) bool { return h.rng.IntN(n) == 0 }

// fs returns the disk with the faults of the history.
func (h *history) fs() wal.FS {
	disk := h.disk
	return vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if c.Op == vfs.Link && !h.links {
			return 0, syscall.EXDEV
		}
		if h.fault != nil {
			if err := h.fault(c); err != nil && c.Op != vfs.Close {
				return 0, err
			}
		}
		n, err := do(int(c.Size))
		if h.states != nil && c.Op.Mutates() {
			h.states = append(h.states, disk.State())
		}
		return n, err
	})
}

func (h *history) open() error {
	l, err := wal.Open("log", &wal.Options{FS: h.fs(), SegmentSize: wal.MinSegmentSize, Sync: h.policy})
	if err == nil {
		h.log = l
	}
	return err
}

func (h *history) write() {
	h.step++
	for i := range 1 + h.rng.IntN(5) {
		var b wal.Batch
		for n := range h.rng.IntN(3) {
			b.Add(fmt.Appendf(nil, "%d.%d.%d %s", h.step, i, n, strings.Repeat("x", h.rng.IntN(2)*h.rng.IntN(3000))))
		}
		if b.Len() == 0 {
			b.SetMeta(fmt.Appendf(nil, "meta %d.%d", h.step, i))
		}
		_, err := h.log.AppendBatch(&b)
		require.NoError(h.t, err)
		synctest.Wait()
	}
}

func (h *history) rotate() { require.NoError(h.t, h.log.Rotate()) }

// someLSN returns an LSN from the one before the first to the last.
func (h *history) someLSN() wal.LSN {
	first, last := h.log.Bounds()
	return first - 1 + wal.LSN(h.rng.IntN(int(last+2-first)))
}

func (h *history) truncateFront() {
	require.NoError(h.t, h.log.TruncateFront(h.someLSN()+1))
}

func (h *history) reclaim() { require.NoError(h.t, h.log.Reclaim(h.t.Context())) }

func (h *history) truncateBack() {
	if last := h.someLSN(); last < h.log.LastLSN() {
		require.NoError(h.t, h.log.TruncateBack(last))
		h.rewinds = append(slices.Clip(h.rewinds), rewind{h.step, last})
	}
}

func (h *history) reset() {
	require.NoError(h.t, h.log.Reset(1+wal.LSN(h.rng.IntN(int(h.log.LastLSN())+3))))
	h.rewinds = append(slices.Clip(h.rewinds), rewind{h.step, 0})
}

func (h *history) reopen() {
	require.NoError(h.t, h.log.Close())
	require.NoError(h.t, h.open())
}

// copyFiles copies the log as a snapshot of its disk does.
func (h *history) copyFiles() {
	s := &saved{dir: fmt.Sprint("copy ", h.step), rewinds: h.rewinds}
	put(h.t, h.disk, s.dir, filesIn(h.t, h.disk, "log"))
	h.copies = append(h.copies, s)
}

func (h *history) restore() {
	all := slices.Concat(h.copies, slices.DeleteFunc(slices.Clone(h.targets[:]), func(s *saved) bool { return s.view == nil }))
	if len(all) == 0 {
		return
	}
	from := all[h.rng.IntN(len(all))]
	require.NoError(h.t, h.log.Close())
	put(h.t, h.disk, "log", filesIn(h.t, h.disk, from.dir))
	require.NoError(h.t, h.open())
	h.rewinds = from.rewinds
	h.resumed = h.newest()
	h.noteLoss()
	from.lost = false
	from.restored = true
}

// newest returns the path of the log's newest segment.
func (h *history) newest() string {
	if all := h.log.Segments(); len(all) > 0 {
		return all[len(all)-1].Path
	}
	return ""
}

func (h *history) noteLoss() {
	for _, s := range h.targets {
		s.lost = true
	}
}

// crash ends the process. The disk is left as picks says.
func (h *history) crash(picks func(*memfs.State) []int) {
	state := h.disk.State()
	_ = h.log.Close() // on the disk that is given up
	h.disk = memfs.NewCrashFrom(state.Image(picks(state)), 512)
}

func (h *history) losePower() {
	h.crash((*memfs.State).Oldest)
	require.NoError(h.t, h.open())
	if h.policy == wal.SyncNone {
		h.noteLoss()
	}
}

// damageTail kills the process, and damages the newest record.
func (h *history) damageTail() {
	now := viewOf(h.t, h.log)
	if len(now.Records) == 0 {
		return
	}
	newest := h.newest()
	h.crash((*memfs.State).Newest)
	undo := func() {}
	if at := strings.LastIndex(filesIn(h.t, h.disk, "log")[filepath.Base(newest)], now.Records[len(now.Records)-1]); at >= 0 && linksOf(h.t, h.disk, newest) == 1 {
		undo = damage(h.t, h.disk, newest, int64(at))
	}
	if err := h.open(); errors.Is(err, wal.ErrCorrupt) { // the log knows that the record was durable
		undo()
		require.NoError(h.t, h.open())
	} else if require.NoError(h.t, err); h.log.LastLSN() < now.Last() {
		h.counts["ambiguous tail"]++
		h.noteLoss()
	}
}

// trouble is what is done to one backup.
type trouble struct {
	name string
	want error // that the backup may return
	end  func()
}

func (h *history) makeTrouble(s *saved) trouble {
	setFault := func(fault func(vfs.Call) error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.fault = fault
	}
	heal := func() { setFault(nil) }
	switch kind := h.rng.IntN(12); {
	case kind < 2:
		dir, room := []string{"log", s.dir}[kind], h.rng.Int64N(20<<10)
		setFault(func(c vfs.Call) error {
			if filepath.Dir(c.Name) == dir && (c.Op == vfs.Allocate || c.Op == vfs.WriteAt && dir != "log") {
				if room -= c.Size; room < 0 {
					return syscall.ENOSPC
				}
			}
			return nil
		})
		return trouble{"no space", wal.ErrNoSpace, heal}
	case kind == 2:
		left := h.rng.IntN(12)
		setFault(func(c vfs.Call) error {
			if c.Op.Mutates() && c.Op != vfs.Remove && (c.Name == s.dir || filepath.Dir(c.Name) == s.dir) {
				if left--; left == -1 {
					return syscall.EIO
				}
			}
			return nil
		})
		return trouble{"failed call", syscall.EIO, heal}
	case kind < 6:
		dir := "log"
		if kind == 3 && s.view != nil {
			dir = s.dir
		}
		files := filesIn(h.t, h.disk, dir)
		if names := segmentsOf(files); len(names) > 0 {
			name := names[h.rng.IntN(len(names))]
			if used := len(strings.TrimRight(files[name], "\x00")) - segment.HeaderSize - 4; used > 0 {
				at := segment.HeaderSize + h.rng.IntN(used)
				return trouble{"corrupt", wal.ErrCorrupt, damage(h.t, h.disk, filepath.Join(dir, name), int64(at))}
			}
		}
	}
	return trouble{end: func() {}}
}

// backUp backs the log up to one of the targets, and checks the outcome.
func (h *history) backUp(target int, crashes bool) {
	t, s := h.t, h.targets[target]
	beside := h.oneIn(2)
	if h.oneIn(2) {
		h.write()
		require.NoError(t, h.log.Sync())
		h.write() // its watermark notes the sync
	}
	source := viewOf(t, h.log)
	var tr trouble
	if crashes {
		tr.end, h.states = func() {}, []*memfs.State{h.disk.State()}
	} else {
		tr = h.makeTrouble(s)
	}
	before := filesIn(t, h.disk, s.dir)
	last, err := h.checkpoint(s.dir, beside)
	synctest.Wait()
	states := h.states
	h.states = nil

	if err != nil {
		h.checkFailure(s, tr, err, before)
		h.checkPowerLoss(states, s, s.view)
		if errors.Is(err, fs.ErrExist) {
			h.step++
			h.targets[target] = &saved{dir: fmt.Sprint("new ", h.step)}
		}
		return
	}
	got := verified(t, h.disk, s.dir)
	tr.end()
	require.NotNil(t, got)
	require.Equal(t, got.Last(), last)
	if tr.name == "corrupt" && beside && !got.Equal(source) { // to the backup, the tail was ambiguous
		h.checkKept(s, *got)
		h.step++
		h.targets[target] = &saved{dir: fmt.Sprint("new ", h.step)}
		return
	}
	require.True(t, got.Equal(source), "the backup is %v, and the log %v", got, source)
	h.checkKept(s, source)
	h.checkPowerLoss(states, s, got)
	h.count("success", true)
	h.count("success despite damage", tr.name == "corrupt")
	h.count("success after a rewind", s.view != nil && !slices.Equal(s.rewinds, h.rewinds))
	h.count("success after a restore", s.view != nil && s.lost)
	*s = saved{dir: s.dir, view: got, rewinds: h.rewinds, restored: h.newest() == h.resumed}
}

func (h *history) count(outcome string, happened bool) {
	if happened {
		h.counts[outcome]++
	}
}

func (h *history) checkpoint(dir string, beside bool) (wal.LSN, error) {
	if !beside {
		return h.log.Checkpoint(dir)
	}
	l, err := wal.Open("log", &wal.Options{FS: h.fs(), ReadOnly: true})
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Checkpoint(dir)
}

// checkKept checks that now has each record of s that the log has not dropped.
func (h *history) checkKept(s *saved, now view.View) {
	if s.view == nil {
		return
	}
	for i, record := range s.view.Records {
		lsn := s.view.First + wal.LSN(i)
		got, _ := now.At(lsn)
		rewound := slices.ContainsFunc(h.rewinds, func(r rewind) bool { return lsn > r.last && !slices.Contains(s.rewinds, r) })
		require.True(h.t, got == record || lsn < now.First || rewound, "the backup has lost record %d: it was %v, and is %v", lsn, s.view, now)
	}
}

// checkFailure checks that err has a reason, and that s is as it was.
func (h *history) checkFailure(s *saved, tr trouble, err error, before map[string]string) {
	after := filesIn(h.t, h.disk, s.dir)
	tr.end()
	rewound := !slices.Equal(s.rewinds, h.rewinds)
	switch refused := errors.Is(err, fs.ErrExist) && s.view != nil; {
	case refused && (s.lost || tr.name == "corrupt"):
		h.counts["refused"]++
	case refused && rewound && s.restored: // no file shows that the restore was not from an older copy
		h.counts["refused: a rewind of its restored log"]++
	default:
		require.True(h.t, tr.want != nil && errors.Is(err, tr.want), "the backup fails without a reason: %v", err)
		h.counts[tr.name]++
	}
	maps.DeleteFunc(before, func(name, _ string) bool { return filepath.Ext(name) == segment.TempExt && after[name] == "" }) // of a crash
	if tr.name != "failed call" {
		require.True(h.t, maps.Equal(before, after), "the backup has changed files, and returns %v: they were %v, and are %v",
			err, slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
	} else if now := verified(h.t, h.disk, s.dir); s.view != nil {
		require.Equal(h.t, s.view, now, "the backup has changed records, and returns %v", err)
	} else if now != nil || len(after) > 0 { // there was nothing to keep
		put(h.t, h.disk, s.dir, nil)
	}
}

// checkPowerLoss checks that a power loss in each of the states leaves the earlier backup or now.
// In the last one the backup has returned.
func (h *history) checkPowerLoss(states []*memfs.State, s *saved, now *view.View) {
	seen := map[uint64]bool{}
	for i, state := range slices.Backward(states) {
		state.Each(3, h.rng.Uint64(), func(picks []int) bool {
			if hash := state.Hash(picks); !seen[hash] {
				seen[hash] = true
				got := verified(h.t, state.Image(picks), s.dir)
				isNew, isOld := same(got, now), same(got, s.view)
				require.True(h.t, isNew || isOld && i < len(states)-1, "a power loss after call %d of %d leaves %v", i, len(states)-1, got)
				h.count("power loss: old", !isNew)
				h.count("power loss: new", !isOld)
			}
			return true
		})
	}
}

func same(a, b *view.View) bool { return a == b || a != nil && b != nil && a.Equal(*b) }
