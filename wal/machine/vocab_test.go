package machine_test

import (
	"encoding/gob"
	"io"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestMain(m *testing.M) {
	slog.SetLogLoggerLevel(slog.LevelError + 1) // the tests cause trouble on purpose
	testheap.Pad(16 << 20)
	m.Run()
}

// table is a map. The record "k=v" sets a key, and "k" deletes it. The result is the number of records so far.
type table struct {
	Rows    map[string]string
	Records int

	hooks *hooks
}

// hooks let a test disturb a table. Each may be nil.
type hooks struct {
	apply func(lsn wal.LSN, record string)
	write func(w io.Writer) error // runs after the table is written
}

func newTable() *table { return &table{Rows: map[string]string{}, hooks: new(hooks)} }

func (s *table) Apply(lsn wal.LSN, record []byte) int {
	if s.hooks.apply != nil {
		s.hooks.apply(lsn, string(record))
	}
	if key, value, ok := strings.Cut(string(record), "="); ok {
		s.Rows[key] = value
	} else {
		delete(s.Rows, key)
	}
	s.Records++
	return s.Records
}

func (s *table) clone() table { return table{Rows: maps.Clone(s.Rows), Records: s.Records} }

func (s *table) Snapshot() func(io.Writer) error {
	frozen, hook := s.clone(), s.hooks.write
	return func(w io.Writer) error {
		if err := gob.NewEncoder(w).Encode(frozen); err != nil || hook == nil {
			return err
		}
		return hook(w)
	}
}

func (s *table) Restore(r io.Reader) error { return gob.NewDecoder(r).Decode(s) }

type tableMachine = machine.Machine[*table, int]

var quiet = slog.New(slog.DiscardHandler)

func do(t *testing.T, m *tableMachine, records ...string) {
	t.Helper()
	for _, r := range records {
		_, err := m.Do(t.Context(), []byte(r))
		require.NoError(t, err)
	}
}

func stateOf(t *testing.T, m *tableMachine) (state table) {
	t.Helper()
	require.NoError(t, m.View(func(s *table) { state = s.clone() }))
	return state
}

// row returns a record that gives a key a value of size bytes.
func row(key, size int) string { return strconv.Itoa(key) + "=" + strings.Repeat("v", size) }

// site is a machine in the directory "db" of a simulated disk: on a log, or on the stream "db".
type site struct {
	*tableMachine
	hooks
	t     *testing.T
	disk  *waltest.Disk
	inSet bool
	opts  machine.Options
	set   *streams.Set
}

// onBoth runs a test on a log and on a stream, each in a bubble. The test opens the site.
func onBoth(t *testing.T, test func(*testing.T, *site)) {
	for _, name := range []string{"log", "stream"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newSite(t, waltest.New(4096), name == "stream")) })
		})
	}
}

func newSite(t *testing.T, disk *waltest.Disk, inSet bool) *site {
	s := &site{t: t, disk: disk, inSet: inSet}
	s.opts.Log = wal.Options{SegmentSize: 64 << 10, Logger: quiet}
	t.Cleanup(s.close)
	return s
}

func (s *site) empty() *table { return &table{Rows: map[string]string{}, hooks: &s.hooks} }

// options opens the set, if the site needs one.
func (s *site) options() (_ *machine.Options, err error) {
	o := s.opts
	o.Log.FS = s.disk.FS()
	if !s.inSet {
		return &o, nil
	}
	if s.set == nil {
		s.set, err = streams.Open("db", &streams.Options{Log: o.Log})
	}
	o.Set = s.set
	o.Log = wal.Options{}
	return &o, err
}

func (s *site) tryOpen() error {
	s.close()
	o, err := s.options()
	if err == nil {
		s.tableMachine, err = machine.Open("db", s.empty, o)
	}
	return err
}

// open opens the machine, or closes it and opens it again.
func (s *site) open() {
	s.t.Helper()
	require.NoError(s.t, s.tryOpen())
}

// close ignores errors, since tests break the log.
func (s *site) close() {
	if s.tableMachine != nil {
		_ = s.Close()
	}
	if s.set != nil {
		_ = s.set.Close()
		s.set = nil
	}
}

func (s *site) do(records ...string) {
	s.t.Helper()
	do(s.t, s.tableMachine, records...)
}

func (s *site) try(record string) error {
	_, err := s.Do(s.t.Context(), []byte(record))
	return err
}

func (s *site) save() {
	s.t.Helper()
	require.NoError(s.t, s.Save(s.t.Context()))
}

func (s *site) state() table {
	s.t.Helper()
	return stateOf(s.t, s.tableMachine)
}

// survives checks that the state is the same after a restart.
func (s *site) survives() {
	s.t.Helper()
	want := s.state()
	s.open()
	require.Equal(s.t, want, s.state())
}

func (s *site) follower() *site {
	s.t.Helper()
	f := newSite(s.t, s.disk, s.inSet)
	f.opts.Log.ReadOnly = true
	f.opts.Log.Codec = s.opts.Log.Codec
	f.open()
	return f
}
