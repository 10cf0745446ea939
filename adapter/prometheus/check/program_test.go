package check

import (
	"bytes"
	"math/rand/v2"
	"os"
	"regexp"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

var record = bytes.Repeat([]byte("r"), 100)

// program has a log on a disk of its own, which a monitor watches.
type program struct {
	*monitor
	name string
	opts wal.Options
	disk *waltest.Disk
	log  *wal.Log

	set *streams.Set // nil: the log is a plain one

	store *store // of the archive; nil until the first Archiver starts
}

func (m *monitor) start(name string, o wal.Options) *program {
	p := &program{monitor: m, name: name, opts: o, disk: waltest.New(4096)}
	p.disk.SetSyncTime(2 * time.Millisecond)
	p.opts.FS, p.opts.ScrubRate = p.disk.FS(), 1<<20
	p.open()
	return p
}

func (p *program) open() {
	l, err := wal.Open("log", &p.opts)
	require.NoError(p.t, err)
	require.NoError(p.t, p.logs.Add(p.name, l))
	p.t.Cleanup(func() { _ = l.Close() }) // it may have failed
	p.log = l
}

// startSet starts a program with a set, and without a scrub. Its stream "idle" has one record.
func (m *monitor) startSet(name string) *program {
	p := &program{monitor: m, name: name, opts: wal.Options{SegmentSize: 64 << 10}, disk: waltest.New(4096)}
	p.disk.SetSyncTime(2 * time.Millisecond)
	p.openSet(streams.Options{})
	var b streams.Batch
	b.Create("idle", 1).Add(idleRecord)
	b.Create("busy", 1)
	require.NoError(m.t, p.set.AppendBatch(&b))
	return p
}

var idleRecord = []byte("the record of the idle stream")

// openSet kills the program if it runs, and opens the set.
func (p *program) openSet(o streams.Options) {
	if p.set != nil {
		p.disk = p.disk.Kill()
		_ = p.set.Close() // its files are gone
	}
	o.Log = p.opts
	o.Log.FS = p.disk.FS()
	set, err := streams.Open("log", &o)
	require.NoError(p.t, err)
	require.NoError(p.t, p.logs.AddSet(p.name, set))
	p.t.Cleanup(func() { _ = set.Close() }) // it may have failed
	p.set, p.log = set, set.Log()
}

// churn appends to the stream "busy" and truncates it, so that the set has to move the idle record.
// That takes two dead segments, and so a little over two minutes.
func (p *program) churn() {
	set := p.set
	p.repeat(10*time.Second, func() {
		if st, err := set.Stream("busy"); err == nil {
			lsn, _ := st.Append(make([]byte, 10<<10))
			_ = st.TruncateFront(lsn)
		}
	})
}

// damageIdleRecord ends the segment first, since the log itself judges damage in the newest one.
func (p *program) damageIdleRecord() {
	path := p.log.Segments()[0].Path
	require.NoError(p.t, p.log.Rotate())
	data, err := p.disk.ReadFile(path)
	require.NoError(p.t, err)
	p.damage(path, int64(bytes.Index(data, idleRecord)))
}

// loseChange creates a stream, closes the set, and damages each copy of that change.
func (p *program) loseChange() {
	const name = "the lost stream"
	_, err := p.set.Create(name, 1)
	require.NoError(p.t, err)
	segments := p.log.Segments()
	path := segments[len(segments)-1].Path
	require.NoError(p.t, p.set.Close())
	data, err := p.disk.ReadFile(path)
	require.NoError(p.t, err)
	for _, at := range regexp.MustCompile(name).FindAllIndex(data, -1) {
		p.damage(path, int64(at[0]))
	}
}

// load starts two writers. On average, each appends a batch of n records after each pause. The log
// is truncated every 5 minutes. Errors are ignored: the monitor has to notice them.
func (p *program) load(n int, pause time.Duration) {
	l := p.log
	for seed := range uint64(2) {
		random := rand.New(rand.NewPCG(seed, uint64(n)))
		p.repeat(pause, func() {
			var b wal.Batch
			for range 1 + random.IntN(2*n-1) {
				b.Add(record)
			}
			_, _ = l.AppendBatch(&b)
		})
	}
	p.repeat(5*time.Minute, func() { _ = l.TruncateFront(l.LastLSN()) })
}

// repeat calls f after each pause, on a goroutine, until the test ends.
func (p *program) repeat(pause time.Duration, f func()) {
	var wg sync.WaitGroup
	p.t.Cleanup(wg.Wait)
	wg.Go(func() {
		for {
			select {
			case <-p.t.Context().Done():
				return
			case <-time.After(pause):
				f()
			}
		}
	})
}

// fail makes all calls of op fail until the disk is healed.
func (p *program) fail(op waltest.Op, err error) {
	p.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == op }, Sticky: true, Err: err})
}

func (p *program) hold() *wal.Hold {
	h, err := p.log.Hold("replica", p.log.FirstLSN())
	require.NoError(p.t, err)
	return h
}

// appendDamaged appends a record, and then changes it on the disk.
func (p *program) appendDamaged() {
	_, err := p.log.Append(record)
	require.NoError(p.t, err)
	segments := p.log.Segments()
	last := segments[len(segments)-1]
	p.damage(last.Path, last.Size-int64(len(record)/2))
}

func (p *program) damage(path string, off int64) {
	f, err := p.disk.OpenFile(path, os.O_RDWR, 0)
	require.NoError(p.t, err)
	_, err = f.WriteAt([]byte("damage"), off)
	require.NoError(p.t, err)
	require.NoError(p.t, f.Close())
}

// restart kills the program, and opens the log again.
func (p *program) restart() {
	p.disk = p.disk.Kill()
	_ = p.log.Close() // its files are gone
	p.opts.FS = p.disk.FS()
	p.open()
}
