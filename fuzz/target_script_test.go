package fuzz_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/fuzz"
	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// anyKind in bits 6 and 7 of a target's argument how puts another operation before each step. The tape
// chooses among all kinds of the oracle.
const anyKind = 1 << 6

func drawsAnyKind(how byte) bool { return how&0xc0 == anyKind }

// anyOp returns an operation that a log with the contents v accepts. It takes two bytes: the kind, and
// a seed for the arguments.
func anyOp(p *tape, v oracle.View) oracle.Op {
	kinds := oracle.Kinds()
	kind := kinds[p.below(len(kinds))]
	return oracle.Draw(rand.New(rand.NewPCG(uint64(p.next()), 0)), kind, v)
}

// eachKind returns a tape for anyKind. It has an operation of each kind, and that step after each.
func eachKind(step ...byte) (b []byte) {
	for kind := range byte(len(oracle.Kinds())) {
		b = slices.Concat(b, []byte{kind, kind}, step)
	}
	return b
}

// FuzzOpScript runs operations on a log without any trouble, some of them with wrong arguments. how: bits 0
// and 1 the policy, 0 and 3 both SyncAlways, bits 2 and 3 the size of segments, bit 4 the first LSN, and anyKind.
func FuzzOpScript(f *testing.F) {
	f.Add(byte(anyKind), eachKind(23)) // reads the whole log
	f.Fuzz(func(t *testing.T, how byte, data []byte) {
		bubble(t, 'o', func(t *testing.T) {
			s := newOpScript(t, how, &tape{data})
			for ; s.steps < 60 && !s.tape.done(); s.steps++ {
				if drawsAnyKind(how) {
					s.do(anyOp(s.tape, s.history.Now()))
				}
				s.step()
				if len(s.driver.Pending()) > 0 { // otherwise the log's background work overlaps the next step
					synctest.Wait()
				}
				require.NoError(t, s.log.Err())
				require.NoError(t, s.driver.Observe())
			}
			s.end()
		})
	})
}

// opScript turns a tape into calls of a driver.
type opScript struct {
	*testing.T
	tape    *tape
	opts    wal.Options
	mem     *memfs.Mem
	history *oracle.History
	steps   int
	said    []string // the calls so far

	// Set anew when the log is opened.
	log    *wal.Log
	driver *oracle.Driver
	reader *oracle.Reader // may be nil
}

func newOpScript(t *testing.T, how byte, p *tape) *opScript {
	s := &opScript{T: t, tape: p, mem: memfs.NewMem(), opts: wal.Options{
		Sync:          wal.SyncPolicy(how & 3 % 3),
		SegmentSize:   []int64{8 << 10, 8 << 10, 9001, 32 << 10}[how>>2&3],
		MaxRecordSize: 6000,
		Codec:         fuzz.Codec,
	}}
	if how&16 != 0 {
		s.opts.FirstLSN = 1 << 40
	}
	s.history = oracle.NewHistory(oracle.View{First: max(1, s.opts.FirstLSN)})
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("policy %d, segments of %d: %s\n%v", s.opts.Sync, s.opts.SegmentSize, strings.Join(s.said, ", "), s.history)
		}
	})
	s.open()
	return s
}

func (s *opScript) open() {
	s.opts.FS = s.mem
	log, err := wal.Open(corpusDir, &s.opts)
	require.NoError(s, err)
	s.Cleanup(func() { _ = log.Close() })
	v, err := oracle.CheckOpened(log, s.history.Bounds().AfterKill())
	require.NoError(s, err)
	require.NoError(s, oracle.CheckSegments(log))
	s.history.Found(v)
	s.log = log
	s.driver = oracle.NewDriver(log, s.opts, s.history, oracle.NoExcuse)
	s.reader = nil
}

func (s *opScript) close() {
	s.say("close")
	_, err := s.driver.Close()
	require.NoError(s, err)
	require.NoError(s, oracle.CheckRefuses(s.log, wal.ErrClosed))
}

func (s *opScript) say(format string, args ...any) {
	s.said = append(s.said, fmt.Sprintf(format, args...))
}

func (s *opScript) do(o oracle.Op) {
	s.say("%v", o)
	result, err := s.driver.Do(o)
	require.NoError(s, err)
	truncates := o.TruncatesFront() || o.Kind == oracle.TruncateBack || o.Kind == oracle.Reset
	if truncates && !result.Refused {
		require.NoError(s, s.history.Seen(s.log, s.opts.Sync), "when the truncation returns")
	}
}

// sync makes all operations visible.
func (s *opScript) sync() {
	s.do(oracle.Op{Kind: oracle.Sync})
	require.NoError(s, s.history.Seen(s.log, s.opts.Sync)) // before a Wait can make up for the Sync
	require.NoError(s, s.driver.WaitAll())
}

// lsn returns an LSN in the log, or a little beside it.
func (s *opScript) lsn() wal.LSN {
	v := s.history.Now()
	return v.First + wal.LSN(s.tape.below(len(v.Records)+4)) - min(2, v.First)
}

// record returns a record that begins with the number of its step.
func (s *opScript) record() string {
	size := []int{0, 1, 8, 30, 100, 500, 512, 1500, 4000, 6000}[s.tape.below(10)]
	b := bytes.Repeat([]byte{byte(s.steps)}, size)
	copy(b, fmt.Sprintf("%d.%d", s.steps, len(s.history.Now().Records)))
	return string(b)
}

// step runs the next step of the tape. The stored inputs depend on these numbers.
func (s *opScript) step() {
	v := s.history.Now()
	pending := len(s.driver.Pending())
	switch op := s.tape.below(24); {
	case op < 3:
		s.do(oracle.Append.Of(s.record()))
	case op < 6:
		s.do(oracle.AppendAsync.Of(s.record()))
	case op < 9:
		s.do(s.batch())
	case op == 9:
		s.do(oracle.Append.Of(strings.Repeat("x", s.opts.MaxRecordSize+1)))
	case op == 10:
		s.sync()
	case op == 11 && pending > 0:
		s.say("wait")
		_, err := s.driver.Wait(s.tape.below(pending))
		require.NoError(s, err)
	case op == 12:
		s.do(oracle.Op{Kind: oracle.Rotate})
	case op == 13:
		s.do(oracle.TruncateFront.To(s.lsn()))
	case op == 14:
		s.do(oracle.TruncateBack.To(s.lsn()))
	case op == 15:
		next := []wal.LSN{1, v.Last() + 1, v.Last() + 100, v.First, 0, wal.MaxFirstLSN + 1}[s.tape.below(6)]
		s.do(oracle.Reset.To(next))
	case op == 16:
		require.NoError(s, s.hold())
	case op < 20:
		s.sync()
		require.NoError(s, s.read())
	case op == 20:
		s.say("idle")
		pass(time.Duration(1+s.tape.below(400)) * time.Millisecond)
	case op == 21:
		s.close()
		s.open()
	case op == 22:
		s.sync()
		s.say("kill")
		s.mem = s.mem.Clone() // without the writes of Close
		require.NoError(s, s.log.Close())
		s.open()
	default:
		s.sync()
		require.NoError(s, s.driver.CheckVisible())
		require.NoError(s, oracle.CheckSegments(s.log))
	}
}

// batch returns a batch. The bits of one byte choose its parts.
func (s *opScript) batch() oracle.Op {
	o := oracle.Op{Kind: oracle.AppendBatch, InPlace: true}
	bits := s.tape.next()
	if bits&1 != 0 {
		o = o.WithTruncateBack(s.lsn())
	}
	if bits&6 == 6 {
		o.First = o.FirstIn(s.history.Now()) + wal.LSN(bits>>6&1)
	}
	for range bits >> 3 & 3 {
		o.Data = append(o.Data, s.record())
	}
	if bits&32 != 0 {
		o = o.WithMeta(fmt.Sprint("meta ", s.steps)[:s.tape.below(6)])
	}
	if bits&128 != 0 {
		o.Kind = oracle.AppendBatchAsync
	}
	return o
}

// hold makes a hold, moves one or releases one.
func (s *opScript) hold() error {
	choice := s.tape.below(3)
	if choice == 0 || s.driver.Holds() == 0 {
		lsn := s.lsn()
		s.say("hold %d", lsn)
		return s.driver.Hold(lsn)
	}
	i := s.tape.below(s.driver.Holds())
	if choice == 1 {
		lsn := s.lsn()
		s.say("move hold %d to %d", i, lsn)
		return s.driver.MoveHold(i, lsn)
	}
	s.say("release hold %d", i)
	return s.driver.ReleaseHold(i)
}

// read reads one record, makes a reader, or lets the reader go on.
func (s *opScript) read() error {
	lsn := s.lsn()
	choice := s.tape.below(4)
	if choice == 0 {
		s.say("read %d", lsn)
		return s.driver.CheckRead(lsn)
	}
	if choice == 1 || s.reader == nil {
		s.say("reader at %d", lsn)
		reader, err := s.driver.NewReader(lsn)
		s.reader = cmp.Or(reader, s.reader)
		return err
	}
	records := 1 + s.tape.below(12)
	s.say("next %d", records)
	stop, err := s.reader.Advance(records)
	if stop == oracle.Overtaken {
		s.reader = nil
	}
	return err
}

// end opens the log once more. After the last Close, no temporary file may be left.
func (s *opScript) end() {
	s.close()
	s.open()
	s.close()
	names, err := s.mem.List(corpusDir)
	require.NoError(s, err)
	for _, name := range names {
		_, ok := segment.ParseName(name)
		require.True(s, ok || name == segment.FrontName || name == segment.LockName, "%s is left", name)
	}
}
