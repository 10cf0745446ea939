package journal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const modelLogs = 4

// content is a log: the LSN of its first record, and its records.
type content struct {
	first   wal.LSN
	records [][]byte
}

func (c content) next() wal.LSN { return c.first + wal.LSN(len(c.records)) }

func (c content) equal(o content) bool {
	return c.first == o.first && slices.EqualFunc(c.records, o.records, bytes.Equal)
}

// moment is what a crash may leave of the disk, and what each log may then have.
type moment struct {
	state   *waltest.State
	allowed [modelLogs][]content
}

// model changes logs at random, and notes a moment before each change of the disk.
type model struct {
	*rig
	*rand.Rand
	logs [modelLogs]*wal.Log

	mu      sync.Mutex
	allowed [modelLogs][]content // the acknowledged one comes first
	moments []moment
}

func (m *model) note(waltest.Call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moments = append(m.moments, moment{m.disk.State(), m.allowed})
}

func (m *model) allow(n int, all ...content) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.allowed[n] = all
}

// change calls do, which turns log n into after. If the outcome is unknown, the log takes no more changes.
func (m *model) change(n int, after content, do func() error) {
	before := m.allowed[n][0]
	m.allow(n, before, after)
	switch err := do(); {
	case err == nil:
		m.allow(n, after)
	case !errors.Is(err, wal.ErrUnknownOutcome):
		m.allow(n, before)
	}
}

func (m *model) step() {
	n := m.IntN(modelLogs)
	log, was := m.logs[n], m.allowed[n][0]
	if log == nil || len(m.allowed[n]) > 1 {
		return
	}
	switch op := m.IntN(40); {
	case op < 28:
		record := make([]byte, []int{10, 300, 3000, 5000, 5000, 5000, 5000, piece}[m.IntN(8)])
		for i := range m.IntN(len(record)) { // it ends in zeros
			record[i] = byte(1 + (i+op)%200)
		}
		m.sharing.Store(int64(m.IntN(4) * 2))
		m.change(n, content{was.first, append(slices.Clip(was.records), record)}, func() error { _, err := log.Append(record); return err })
	case op < 33:
		drop := max(0, len(was.records)-m.IntN(3))
		m.change(n, content{was.first + wal.LSN(drop), was.records[drop:]}, func() error { return log.TruncateFront(was.first + wal.LSN(drop)) })
	case op < 34:
		after := content{was.first, was.records[:m.IntN(len(was.records)+1)]}
		m.change(n, after, func() error { return log.TruncateBack(after.next() - 1) })
	case op < 35:
		_ = m.Checkpoint() // it may meet a fault
	case op < 36 && log.Err() == nil:
		_ = log.Close() // the same
		m.logs[n], _ = m.tryLog(n)
	case op < 38:
		time.Sleep(time.Duration(m.IntN(600)) * time.Millisecond) // for marks and checkpoints
	default:
		if got, err := read(log); m.disk.Failed() == 0 {
			require.NoError(m, err)
			require.True(m, was.equal(got), "log %d", n)
		}
	}
	synctest.Wait()
}

// play returns the moments of one run. It calls trouble once the logs are open.
func play(t *testing.T, seed uint64, trouble func(*waltest.Disk, *rand.Rand)) (moments []moment) {
	synctest.Test(t, func(t *testing.T) {
		m := &model{rig: newRig(t), Rand: rand.New(rand.NewPCG(seed, 0))}
		m.options.Descriptors, m.writeThrough = []int{2, 100}[seed%2], seed%3 == 2
		m.start()
		for n := range m.logs {
			m.logs[n], m.allowed[n] = m.openLog(n), []content{{first: 1}}
		}
		m.disk.OnChange(m.note)
		trouble(m.disk, m.Rand)
		for range 150 {
			m.step()
		}
		m.stop()
		m.note(waltest.Call{})
		moments = m.moments
	})
	return moments
}

// check compares the logs on a disk with the moment: from outside, and after a replay.
func (m moment) check(t *testing.T, disk *waltest.Disk, about string) {
	synctest.Test(t, func(t *testing.T) { m.compare(t, disk, about) }) // Outside sleeps
}

func (m moment) compare(t *testing.T, disk *waltest.Disk, about string) {
	r := &rig{T: t, disk: disk}
	outside := NewOutside(disk.FS())
	var seen [modelLogs]content
	for n := range seen {
		log, err := wal.Open(logDir(n), &wal.Options{FS: outside.FS(), ReadOnly: true})
		require.NoError(t, err, about)
		seen[n], err = read(log)
		require.NoError(t, errors.Join(err, log.Close()), about)
	}
	require.NoError(t, errors.Join(outside.Err(), outside.Close()), about)
	r.start()
	defer r.stop()
	for n, allowed := range m.allowed {
		log, err := r.tryLog(n)
		require.NoError(t, err, about)
		got, err := read(log)
		require.NoError(t, err, about)
		require.True(t, slices.ContainsFunc(allowed, got.equal), "log %d has %d to %d, want up to %d: %s", n, got.first, got.next(), allowed[0].next(), about)
		require.True(t, slices.ContainsFunc(allowed, seen[n].equal), "from outside, log %d has %d to %d: %s", n, seen[n].first, seen[n].next(), about)
	}
}

func TestPowerCutsLoseNothing(t *testing.T) {
	images := 0
	for seed := range uint64(scale.Pick(t, 2, 6, 6, 600)) {
		for i, m := range play(t, seed, func(*waltest.Disk, *rand.Rand) {}) {
			if i%scale.Pick(t, 79, 12, 1, 1) != 0 {
				continue
			}
			image := []waltest.Image{m.state.Oldest(), m.state.Newest(), m.state.Draw(uint64(i))}[images%3]
			disk, about := image.Disk(), fmt.Sprintf("seed %d, moment %d:\n%v", seed, i, image)
			if images++; images%4 == 0 { // a second cut, during the replay
				disk.KillAt(images / 4 % 12)
				if j, err := Open(root, &Options{FS: disk.FS()}); err == nil {
					_ = j.Close() // the process has ended
				}
				disk = disk.Kill().State().Draw(uint64(i)).Disk()
			}
			m.check(t, disk, about)
		}
	}
	t.Logf("%d images", images)
	require.GreaterOrEqual(t, images, 24)
}

func TestFailedCallsAndFullDisksLoseNothing(t *testing.T) {
	for seed := range uint64(scale.Pick(t, 3, 40, 400, 20_000)) {
		moments := play(t, seed, func(d *waltest.Disk, random *rand.Rand) {
			if seed%4 == 0 {
				d.SetLimit(d.Used() + random.Int64N(400<<10))
				return
			}
			err := []error{syscall.EIO, syscall.ENOSPC}[random.IntN(2)]
			d.Fail(waltest.Fault{Match: waltest.Call.Changes, At: random.IntN(400), Err: err, After: err == syscall.EIO && random.IntN(2) == 0})
		})
		for _, i := range []int{len(moments) * 3 / 4, len(moments) - 1} {
			disk := moments[i].state.Draw(seed).Disk()
			disk.SetLimit(0)
			moments[i].check(t, disk, fmt.Sprintf("seed %d, moment %d", seed, i))
		}
	}
}
