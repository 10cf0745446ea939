package fuzz_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// FuzzReaderTail lets a writer work, and at some of its calls, half done, has a
// read-only log, a reader of it and one that follows look at the files. how: bits 0 and
// 1 the policy, 0 and 3 both SyncAlways, bits 2 and 3 the size of segments, and anyKind.
func FuzzReaderTail(f *testing.F) {
	f.Add(byte(anyKind), eachKind(0, 3), bytes.Repeat([]byte{4, 0}, 20))
	f.Fuzz(func(t *testing.T, how byte, ops, when []byte) {
		bubble(t, 't', func(t *testing.T) {
			newTail(t, how, when).run(&tape{ops})
		})
	})
}

// tail is a writer and those who read beside it.
type tail struct {
	*testing.T
	o    wal.Options
	mem  *memfs.Mem // what both see
	view vfs.FS     // mem, for those beside the writer
	log  *wal.Log
	when *tape
	how  byte

	history *oracle.History
	driver  *oracle.Driver // of log

	mu      turn // taken for a call of the writer that changes something
	begun   bool // the readers are there
	looking bool
	mixing  sync.RWMutex // held while what is written whole is made half written
	wrong   error

	viewer *wal.Log
	seenAt int // which view of the history the viewer showed last
	reader *wal.Reader
	from   wal.LSN // where reader is
	ops    []string
	n      int
}

// turn is a lock. In a bubble time goes on while somebody waits for it, and its owner
// sleeps.
type turn chan struct{}

func (t turn) Lock()   { t <- struct{}{} }
func (t turn) Unlock() { <-t }

func newTail(t *testing.T, how byte, when []byte) *tail {
	l := &tail{T: t, how: how, mu: make(turn, 1), mem: memfs.NewMem(), when: &tape{when}}
	l.o = wal.Options{
		Sync:        wal.SyncPolicy(how & 3 % 3),
		SegmentSize: []int64{8 << 10, 8 << 10, 16 << 10, 9001}[how>>2&3],
		Codec:       fuzz.Codec,
	}
	l.history = oracle.NewHistory(oracle.View{First: 1})
	l.view = vfs.Wrap(l.mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.ReadAt {
			l.mixing.RLock()
			defer l.mixing.RUnlock()
		}
		return do(int(c.Size))
	})
	o := l.o
	o.FS = vfs.Wrap(l.mem, l.call)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("policy %d, segments of %d: %s", o.Sync, o.SegmentSize, strings.Join(l.ops, ", "))
		}
	})
	var err error
	l.log, err = wal.Open(corpusDir, &o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.log.Close() })
	l.driver = oracle.NewDriver(l.log, o, l.history, oracle.NoExcuse)
	return l
}

// say notes the next step of the writer. It waits while the readers look.
func (l *tail) say(step string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ops = append(l.ops, step)
}

func (l *tail) do(o oracle.Op) {
	l.say(o.String())
	_, err := l.driver.Do(o)
	require.NoError(l, err)
}

// call does what the writer asks, a write in parts, and has the readers look between.
func (l *tail) call(c vfs.Call, do func(int) (int, error)) (int, error) {
	if !c.Op.Mutates() {
		return do(int(c.Size))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	look := 0
	if l.begun && !l.looking {
		look = l.when.below(8)
	}
	if look&1 != 0 {
		l.look(fmt.Sprintf("before %v of %s", c.Op, c.Name))
	}
	if look&2 == 0 || c.Op != vfs.WriteAt || c.Size < 16 {
		n, err := do(int(c.Size))
		if look&4 != 0 {
			l.look(fmt.Sprintf("behind %v of %s", c.Op, c.Name))
		}
		return n, err
	}
	// A reader beside a write may see any of its bytes, or not: here, of each piece.
	file, err := l.mem.Open(c.Name, vfs.ReadWrite)
	if err != nil {
		return do(int(c.Size))
	}
	defer file.Close()
	old := make([]byte, c.Size)
	got, _ := file.ReadAt(old, c.Off)
	old = old[:got]
	l.mixing.Lock()
	n, err := do(int(c.Size))
	new := make([]byte, c.Size)
	_, _ = file.ReadAt(new, c.Off)
	mixed := bytes.Clone(new)
	piece := []int{8, 64, 512, 4096}[l.when.below(4)]
	word := byte(0)
	for at, i := 0, 0; at < len(old); at, i = at+piece, i+1 {
		if i%8 == 0 {
			word = l.when.next()
		}
		if word>>(i%8)&1 != 0 {
			copy(mixed[at:min(at+piece, len(old))], old[at:])
		}
	}
	_, _ = file.WriteAt(mixed, c.Off)
	l.mixing.Unlock()
	l.look(fmt.Sprintf("within %v of %s at %d, %d bytes", c.Op, c.Name, c.Off, c.Size))
	_, _ = file.WriteAt(new, c.Off)
	return n, err
}

// interrupted reports whether a reader of a read-only log ended for what the writer
// does beside it, and can be had again: what it was to read was truncated.
func interrupted(err error) bool {
	return errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrRewound)
}

// look has everybody look while a call is under way, and notes what is wrong: the
// goroutine is the writer's. Requires mu.
func (l *tail) look(where string) {
	l.looking = true
	defer func() { l.looking = false }()
	pass(2 * time.Millisecond) // a viewer looks once a millisecond
	err := l.viewed(l.viewer, l.seenAt)
	if err == nil {
		var v *wal.Log
		v, err = wal.Open(corpusDir, &wal.Options{FS: l.view, ReadOnly: true, Codec: fuzz.Codec})
		if err == nil {
			err = errors.Join(l.viewed(v, l.seenAt), v.Close())
		}
	}
	if err == nil {
		err = l.readOn()
	}
	if err != nil && l.wrong == nil {
		l.wrong = fmt.Errorf("behind %s, %s: %w", l.ops[len(l.ops)-1], where, err)
	}
}

// viewed returns an error unless v shows a view of the history, from that one on.
func (l *tail) viewed(v *wal.Log, from int) error {
	got, err := oracle.Look(v)
	switch {
	case interrupted(err), errors.Is(err, wal.ErrNotFound):
		return nil // what it shows was dropped while it was read
	case err != nil:
		return err
	}
	n, ok := l.history.Find(from, got.Equal)
	if !ok {
		return fmt.Errorf("a read-only log shows %v, which is no view since operation %d:\n%v", got, from, l.history)
	}
	if v == l.viewer {
		l.seenAt = n
	}
	return nil
}

// readOn lets the reader take what there is. Each record is one that the log had at
// that LSN.
func (l *tail) readOn() error {
	for l.reader.Next() {
		r := l.reader.Record()
		if r.LSN != l.from || !l.history.Had(0, r.LSN, string(r.Data)) {
			return fmt.Errorf("record %d was never %.20q; %d was to come", r.LSN, r.Data, l.from)
		}
		l.from++
	}
	if err := l.reader.Err(); !interrupted(err) {
		return err
	}
	return l.newReader()
}

func (l *tail) newReader() (err error) {
	for range 3 { // the log may be truncated between the two
		l.from = l.viewer.FirstLSN()
		l.reader, err = l.viewer.NewReader(l.from)
		if err == nil {
			return nil
		}
	}
	return err
}

// begin opens the readers.
func (l *tail) begin() {
	v, err := wal.Open(corpusDir, &wal.Options{FS: l.view, ReadOnly: true, Codec: fuzz.Codec})
	require.NoError(l, err)
	l.Cleanup(func() { _ = v.Close() })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.viewer = v
	l.begun = true
	require.NoError(l, l.newReader())
}

// run lets the writer do what the tape says.
func (l *tail) run(p *tape) {
	for l.n = 0; l.n < 3 && !p.done(); l.n++ {
		l.step(p)
	}
	l.begin()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	viewer := l.viewer
	go func() {
		for r, err := range viewer.Follow(ctx, viewer.FirstLSN()) {
			if err != nil {
				ended <- err
				return
			}
			l.mu.Lock()
			ok := l.history.Had(0, r.LSN, string(r.Data))
			l.mu.Unlock()
			if !ok {
				ended <- fmt.Errorf("record %d was never %.20q", r.LSN, r.Data)
				return
			}
		}
	}()
	for ; l.n < 24 && !p.done(); l.n++ {
		l.step(p)
	}
	l.do(oracle.Append.Of("end"))
	l.do(oracle.Op{Kind: oracle.Sync})
	pass(500 * time.Millisecond) // the log marks itself durable
	cancel()
	if err := <-ended; !interrupted(err) {
		require.ErrorIs(l, err, context.Canceled)
	}
	require.NoError(l, l.quiet())
	require.NoError(l, l.log.Close())
	pass(2 * time.Millisecond)
	got, err := oracle.Look(l.viewer)
	require.NoError(l, err)
	require.Equal(l, l.history.Now(), got)
	require.NoError(l, l.viewer.Close())
}

// quiet returns an error unless all see the newest, since nothing is under way.
func (l *tail) quiet() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begun = false
	if l.wrong != nil {
		return l.wrong
	}
	got, err := oracle.Look(l.viewer)
	want := l.history.Now()
	switch {
	case err != nil:
		return err
	case !got.Equal(want):
		return fmt.Errorf("a read-only log is %v, want %v", got, want)
	}
	for range 2 { // the reader it was may have been overtaken
		if err := l.readOn(); err != nil {
			return err
		}
	}
	if l.from != want.Last()+1 {
		return fmt.Errorf("a reader is at %d, the log ends at %d", l.from, want.Last())
	}
	return nil
}

// step runs one operation of the writer.
func (l *tail) step(p *tape) {
	if drawsAnyKind(l.how) {
		l.do(anyOp(p, l.history.Now()))
	}
	v := l.history.Now()
	record := func() string {
		size := []int{0, 3, 40, 600, 1500, 3000}[p.below(6)]
		return fmt.Sprintf("%d.", l.n) + strings.Repeat(string(rune('a'+l.n%26)), size)
	}
	switch op := p.below(16); {
	case op < 5:
		l.do(oracle.Append.Of(record()))
	case op < 8:
		l.do(oracle.AppendAsync.Of(record()))
	case op < 11:
		o := oracle.Op{Kind: oracle.AppendBatch}
		if op == 8 {
			o = o.WithTruncateBack(v.Last() - min(1, wal.LSN(len(v.Records))))
		}
		for range p.below(3) {
			o.Data = append(o.Data, record())
		}
		if op == 9 {
			o = o.WithMeta(fmt.Sprint("meta ", l.n))
		}
		l.do(o)
	case op == 11:
		l.do(oracle.Op{Kind: oracle.Sync})
	case op == 12:
		l.do(oracle.Op{Kind: oracle.Rotate})
	case op == 13:
		l.do(oracle.TruncateFront.To(v.First + wal.LSN(len(v.Records)+1)/2))
	case op == 14:
		l.do(oracle.TruncateBack.To(v.Last() - min(2, wal.LSN(len(v.Records)))))
	case p.below(2) == 0:
		l.say("idle")
		pass(300 * time.Millisecond)
	default:
		l.do(oracle.Reset.To(v.Last() + 10))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	require.NoError(l, l.wrong)
}

// pass lets time pass, on the clock of the bubble.
func pass(d time.Duration) { <-time.After(d) }
