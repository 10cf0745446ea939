package killtest

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/examples/kv/internal/progress"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

func TestASlowerDiskGetsLessInput(t *testing.T) {
	require.Equal(t, maxLines, linesFor(64, 0))
	require.Equal(t, 96_000, linesFor(64, time.Millisecond))
	require.Equal(t, 3200, linesFor(64, 30*time.Millisecond))
}

// TestMain runs the child if runChild has started the test binary.
func TestMain(m *testing.M) {
	if len(os.Args) > 3 && os.Args[3] == ChildCommand {
		fmt.Fprintln(os.Stderr, Child(os.Args[2], os.Args[4:], os.Stderr))
		os.Exit(1)
	}
	m.Run()
}

func open(t *testing.T) engine.Store {
	t.Helper()
	s, err := engine.Open("log", &machine.Options{Log: wal.Options{FS: wal.NewMemFS()}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// table returns the state of s, for a test that breaks it.
func table(s engine.Store) (state *engine.Table) {
	_ = s.View(func(t *engine.Table) { state = t })
	return state
}

func TestProcessThatDoesNotLoadFailsTheTest(t *testing.T) {
	config := Config{Dir: t.TempDir(), Stderr: new(bytes.Buffer), Writers: 4, roots: []string{"/nowhere/at/all"}}
	c := &crashTest{Config: config, quota: 10, show: progress.New(io.Discard)}
	_, err := c.runChild(work{writers: 4}, 0, 5)
	require.ErrorContains(t, err, "the loading process ended by itself")
	require.Contains(t, c.Stderr.(*bytes.Buffer).String(), "/nowhere/at/all")
}

// lockedBuffer takes the place of the pipe.
type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

// loadRound loads a few hundred lines into s, as a child does, and returns what the parent
// would see.
func loadRound(t *testing.T, s engine.Store) loaded {
	t.Helper()
	file := filepath.Join(t.TempDir(), "f")
	require.NoError(t, os.WriteFile(file, bytes.Repeat([]byte("line\n"), 400), 0o644))
	in, err := findInput([]string{file})
	require.NoError(t, err)
	pipe := &lockedBuffer{}
	l := &loader{work: work{in: in, round: 1, writers: 8}, store: s, every: 1 << 30, acks: pipe,
		due: make(chan struct{}, 1), halt: make(chan struct{})}
	require.NoError(t, l.load())
	r := loaded{work: l.work}
	for report := range slices.Chunk(pipe.Bytes(), ackSize) {
		r.acks = append(r.acks, parseAck(report))
	}
	require.Len(t, r.acks, 400)
	return r
}

// forget removes the last n acknowledgements of writer w.
func (r *loaded) forget(w, n int) {
	for i := len(r.acks) - 1; n > 0; i-- {
		if r.acks[i].writer == w {
			r.acks = slices.Delete(r.acks, i, i+1)
			n--
		}
	}
}

func TestCheckAcceptsWhatAKillLeaves(t *testing.T) {
	t.Parallel()
	for name, snapshots := range map[string]bool{"with its log": false, "with a snapshot alone": true} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			r := loadRound(t, s)
			for w := range 5 {
				r.forget(w, 1)
			}
			if snapshots {
				require.NoError(t, s.Save(t.Context()))
			}
			o := oracle{m: map[string]engine.Entry{}}
			v, err := o.check(s, r)
			require.NoError(t, err)
			require.Equal(t, verdict{recovered: 400, unacked: 5}, v)
			require.Equal(t, wal.LSN(400), o.last)
			v, err = o.check(s, loadRound(t, s))
			require.NoError(t, err)
			require.Equal(t, verdict{recovered: 400}, v, "the records of a snapshot are no puts")
		})
	}
}

// TestCheckNotices breaks the store or the reports of the child in every way that the check
// must notice.
func TestCheckNotices(t *testing.T) {
	t.Parallel()
	swap := func(s engine.Store, a, b string) { // swap gives a the value of b
		x := table(s).Entries[a]
		y := table(s).Entries[b]
		table(s).Entries[a] = engine.Entry{Key: a, Value: y.Value, LSN: x.LSN}
	}
	for name, c := range map[string]struct {
		harm func(s engine.Store, r *loaded)
		want string
	}{
		"a put that is lost": {func(s engine.Store, r *loaded) {
			table(s).Last = 399
		}, `violation: an acknowledged put is lost: key "f:`},
		"a record that is another put": {func(s engine.Store, r *loaded) {
			a := &r.acks[0]
			b := &r.acks[slices.IndexFunc(r.acks, func(b ack) bool { return b.writer != a.writer })]
			*a, *b = ack{a.writer, a.seq, b.lsn}, ack{b.writer, b.seq, a.lsn}
		}, "the record is not the acknowledged put|not above"},
		"a put that is skipped": {func(s engine.Store, r *loaded) {
			table(s).Changes--
		}, "has applied 399 puts, want at least 400"},
		"a put in flight that is not applied": {func(s engine.Store, r *loaded) {
			r.acks = slices.DeleteFunc(r.acks, func(a ack) bool { return a.lsn == 400 })
			table(s).Last = 399
		}, "a put in the log was not applied"},
		"a record of nobody": {func(s engine.Store, r *loaded) {
			_, _ = s.Put(t.Context(), "phantom", "x")
		}, `neither acknowledged nor in flight: key "phantom", LSN 401`},
		"two puts in flight of one writer": {func(s engine.Store, r *loaded) {
			r.forget(3, 2)
		}, "neither acknowledged nor in flight"},
		"an LSN twice": {func(s engine.Store, r *loaded) {
			i := slices.IndexFunc(r.acks, func(a ack) bool { return a.writer != r.acks[0].writer && a.seq == 0 })
			r.acks[i].lsn = r.acks[0].lsn
		}, "two puts were acknowledged with the same LSN"},
		"an LSN out of order": {func(s engine.Store, r *loaded) {
			r.acks[len(r.acks)-1].lsn = 1
		}, "not above the LSNs before it"},
		"an acknowledgement out of order": {func(s engine.Store, r *loaded) {
			r.acks[0].seq = 5
		}, "want 0"},
		"a value of another key": {func(s engine.Store, r *loaded) {
			swap(s, "f:0000004", "f:0000008")
		}, `the map does not match the log: key "f:0000004"`},
		"an older value": {func(s engine.Store, r *loaded) {
			o, _, _ := r.op(3, 0) // line 4
			if e := table(s).Entries[o.Key]; e.Value == o.Value {
				o, _, _ = r.op(4, 0)
			}
			table(s).Entries[o.Key] = engine.Entry{Key: o.Key, Value: o.Value, LSN: 2}
		}, `the map does not match the log: key "f:0000004"`},
		"a key too few": {func(s engine.Store, r *loaded) {
			delete(table(s).Entries, "f:0000008")
		}, `key "f:0000008", LSN \d+: expected .* got no such key`},
		"a key too many": {func(s engine.Store, r *loaded) {
			table(s).Entries["g"] = engine.Entry{Key: "g", Value: "x", LSN: 7}
		}, `key "g", LSN 7: expected no such key, got "x" of LSN 7`},
		"a value changed after a snapshot": {func(s engine.Store, r *loaded) {
			_ = s.Save(t.Context())
			swap(s, "f:0000004", "f:0000008")
		}, `the map does not match the log: key "f:0000004"`},
		"records of nobody before a snapshot": {func(s engine.Store, r *loaded) {
			r.forget(1, 9)
			_ = s.Save(t.Context())
		}, "were not acknowledged, but"},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			r := loadRound(t, s)
			c.harm(s, &r)
			o := oracle{m: map[string]engine.Entry{}}
			_, err := o.check(s, r)
			require.Error(t, err)
			require.Regexp(t, c.want, err.Error())
		})
	}
}

func TestCheckNoticesALogThatEndsBeforeWhatItHad(t *testing.T) {
	s := open(t)
	o := oracle{m: map[string]engine.Entry{}}
	_, err := o.check(s, loadRound(t, s))
	require.NoError(t, err)
	table(s).Last = 390
	_, err = o.check(s, loaded{work: work{in: &input{}, writers: 1}})
	require.ErrorContains(t, err, "LSN 400: expected a record, got an end at 390")
}
