package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// bucket is a store in memory. As in S3, equal content has an equal version. It lists two names a page.
type bucket struct {
	mu      sync.Mutex
	objects map[string][]byte
}

func newBucket() *bucket { return &bucket{objects: map[string][]byte{}} }

func (b *bucket) Put(_ context.Context, name string, data []byte, replaces string) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old, ok := b.objects[name]; ok != (replaces != "") || ok && versionOf(old) != replaces {
		return "", ErrConflict
	}
	b.objects[name] = bytes.Clone(data)
	return versionOf(data), nil
}

func (b *bucket) Get(_ context.Context, name string, limit int, dst []byte) ([]byte, string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, ok := b.objects[name]
	if !ok {
		return dst, "", fs.ErrNotExist
	}
	if limit > 0 {
		return append(dst, data[:min(limit, len(data))]...), "", nil
	}
	return append(dst, data...), versionOf(data), nil
}

func (b *bucket) List(_ context.Context, prefix, after string) ([]string, error) {
	names := slices.DeleteFunc(b.names(prefix), func(name string) bool { return name <= after })
	return names[:min(2, len(names))], nil
}

func (b *bucket) Delete(_ context.Context, name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.objects, name)
	return nil
}

func (b *bucket) names(prefix string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.objects)), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

// link is the way of one writer to a bucket. Each call goes through its function, which may fail before
// or after do, or keep do for later.
type link struct {
	*bucket
	mu     sync.Mutex
	around func(c call, do func() error) error // nil: all is well
}

type call struct {
	ctx          context.Context
	method, name string
}

var errDown = errors.New("the bucket is down")

func (l *link) set(around func(c call, do func() error) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.around = around
}

func (l *link) down() { l.set(func(call, func() error) error { return errDown }) }
func (l *link) up()   { l.set(nil) }

// hang makes each call wait until its context ends.
func (l *link) hang() {
	l.set(func(c call, _ func() error) error { <-c.ctx.Done(); return c.ctx.Err() })
}

// once lets around make the next put of an object with that prefix.
func (l *link) once(prefix string, around func(do func() error) error) {
	l.set(func(c call, do func() error) error {
		if c.method != "put" || !strings.HasPrefix(c.name, prefix) {
			return do()
		}
		l.up()
		return around(do)
	})
}

func (l *link) call(c call, do func() error) error {
	l.mu.Lock()
	around := l.around
	l.mu.Unlock()
	if around == nil {
		return do()
	}
	return around(c, do)
}

func (l *link) Put(ctx context.Context, name string, data []byte, replaces string) (string, error) {
	data = bytes.Clone(data)
	return versionOf(data), l.call(call{ctx, "put", name}, func() error {
		_, err := l.bucket.Put(ctx, name, data, replaces)
		return err
	})
}

func (l *link) Get(ctx context.Context, name string, limit int, dst []byte) (data []byte, version string, err error) {
	err = l.call(call{ctx, "get", name}, func() (err error) {
		data, version, err = l.bucket.Get(ctx, name, limit, dst)
		return err
	})
	return data, version, err
}

func (l *link) List(ctx context.Context, prefix, after string) (names []string, err error) {
	err = l.call(call{ctx, "list", prefix}, func() (err error) {
		names, err = l.bucket.List(ctx, prefix, after)
		return err
	})
	return names, err
}

func (l *link) Delete(ctx context.Context, name string) error {
	return l.call(call{ctx, "delete", name}, func() error { return l.bucket.Delete(ctx, name) })
}

const (
	logDir     = "/log"
	smallPiece = 600 // bytes; about three groups
)

// machine is a log on its own disk, and the archiver of that log.
type machine struct {
	*wal.Log
	t    *testing.T
	disk *waltest.Disk
	link *link
	host host
	tag  string // begins its records

	logOpts wal.Options
	opts    Options
	beside  bool // the archiver has a read-only log

	archiver *Archiver // nil: none runs
	view     *wal.Log  // with beside
	lines    lockedText
}

type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// scenario runs f in fake time, with a machine whose log and archiver run.
func scenario(t *testing.T, f func(*testing.T, *machine), setup ...func(*machine)) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, newBucket(), "a")
		for _, set := range setup {
			set(m)
		}
		m.open()
		m.start()
		f(t, m)
	})
}

func beside(m *machine) { m.beside = true }

func newMachine(t *testing.T, b *bucket, tag string) *machine {
	m := &machine{t: t, disk: waltest.New(512), link: &link{bucket: b}, host: host{name: tag, boot: tag}, tag: tag, logOpts: wal.Options{SegmentSize: wal.MinSegmentSize}}
	t.Cleanup(m.kill)
	return m
}

func (m *machine) ok(err error) {
	m.t.Helper()
	require.NoError(m.t, err)
}

func (m *machine) open() {
	m.t.Helper()
	o := m.logOpts
	o.FS = m.disk.FS()
	l, err := wal.Open(logDir, &o)
	m.ok(err)
	m.Log = l
}

// start starts the archiver, and waits for its first round.
func (m *machine) start() {
	m.t.Helper()
	l, o := m.Log, m.opts
	var err error
	if m.beside {
		m.view, err = wal.Open(logDir, &wal.Options{FS: m.disk.FS(), ReadOnly: true, Codec: m.logOpts.Codec})
		m.ok(err)
		l = m.view
	}
	o.Logger = slog.New(slog.NewTextHandler(&m.lines, nil))
	m.archiver, err = start(l, m.link, &o, m.host, smallPiece)
	m.ok(err)
	pass(time.Millisecond)
}

// pass lets d pass, and then all goroutines come to rest.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// stop ends the archiver without a last upload.
func (m *machine) stop() {
	if a := m.archiver; a != nil {
		a.stop(wal.ErrClosed)
		_ = a.Close(context.Background())
	}
	if m.view != nil {
		_ = m.view.Close()
	}
	m.archiver, m.view = nil, nil
}

// kill ends the process.
func (m *machine) kill() {
	next := m.disk.Kill()
	if m.stop(); m.Log != nil {
		_ = m.Close()
	}
	m.disk, m.Log = next, nil
}

// leave closes the archiver and the log, as a program does that ends.
func (m *machine) leave() {
	m.t.Helper()
	m.ok(m.archiver.Close(m.t.Context()))
	m.ok(m.Close())
	m.kill()
}

// cp returns a machine with a copy of each file in dir, and with the host name and the path of m. Its log is closed.
func (m *machine) cp(tag, dir string) *machine {
	m.t.Helper()
	synctest.Wait() // the log renames its next segment in the background
	c := newMachine(m.t, m.link.bucket, tag)
	c.host, c.opts, c.beside = m.host, m.opts, m.beside
	m.ok(c.disk.Mkdir(logDir, 0o700))
	entries, err := m.disk.ReadDir(dir)
	m.ok(err)
	for _, e := range entries {
		data, err := m.disk.ReadFile(dir + "/" + e.Name())
		m.ok(err)
		m.ok(writeFile(c.disk.FS(), logDir+"/"+e.Name(), data))
	}
	return c
}

// backup is cp of a checkpoint.
func (m *machine) backup(tag string) *machine {
	m.t.Helper()
	_, err := m.Checkpoint("/" + tag)
	m.ok(err)
	return m.cp(tag, "/"+tag)
}

// churn appends the records of a few segments, and drops all records but the last.
func (m *machine) churn() {
	m.t.Helper()
	m.write(200)
	m.ok(m.TruncateFront(m.LastLSN()))
	synctest.Wait()
}

// restart kills the process and starts it again.
func (m *machine) restart() {
	m.kill()
	m.open()
	m.start()
}

// write appends n records. Each has the tag and its LSN.
func (m *machine) write(n int) {
	m.t.Helper()
	for range n {
		_, err := m.Append(fmt.Appendf(nil, "%s%-100d", m.tag, m.LastLSN()+1))
		m.ok(err)
	}
}

// upload is Sync of the archiver, after the log has proved its records durable.
func (m *machine) upload() error {
	if m.beside {
		m.ok(m.Sync())
	}
	return m.archiver.Sync(m.t.Context())
}

// save appends n records and uploads them.
func (m *machine) save(n int) {
	m.t.Helper()
	m.write(n)
	m.ok(m.upload())
}

// snapshot stores a snapshot of the last record, and truncates the log there.
func (m *machine) snapshot() {
	m.t.Helper()
	last := m.LastLSN()
	m.ok(m.archiver.Snapshot(m.t.Context(), last, strings.NewReader(stateAt(last))))
	m.ok(m.TruncateFront(last + 1))
}

// stateAt returns a snapshot of several chunks.
func stateAt(lsn wal.LSN) string { return strings.Repeat(fmt.Sprintf("state at %d;", lsn), 150) }

// restore returns a new machine with a restored log, which is open.
func (m *machine) restore(tag string, o RestoreOptions) (*machine, Point, error) {
	r := newMachine(m.t, m.link.bucket, tag)
	r.logOpts.Codec, o.FS = m.logOpts.Codec, r.disk.FS()
	p, err := Restore(m.t.Context(), m.link.bucket, logDir, &o)
	if err == nil {
		r.open()
	}
	return r, p, err
}

// restores returns the records of a restored log, as has does.
func (m *machine) restores(o RestoreOptions) string {
	m.t.Helper()
	r, _, err := m.restore("", o)
	m.ok(err)
	return r.has()
}

// refuses returns the error of a restore.
func (m *machine) refuses(o RestoreOptions) error {
	_, _, err := m.restore("", o)
	return err
}

// has describes the records, such as "a1-a5 b6-b9".
func (m *machine) has() string {
	m.t.Helper()
	var runs []string
	from, to := "", ""
	for r, err := range m.Records(m.FirstLSN()) {
		m.ok(err)
		name := strings.TrimSpace(string(r.Data))
		require.Equal(m.t, fmt.Sprint(r.LSN), name[1:])
		if from == "" || name[0] != from[0] {
			from, runs = name, append(runs, "")
		}
		to = name
		runs[len(runs)-1] = from + "-" + to
	}
	return strings.Join(runs, " ")
}

// into returns a function for RestoreOptions.Snapshot that sets state.
func into(state *string) func(wal.LSN, io.Reader) error {
	return func(_ wal.LSN, r io.Reader) error {
		data, err := io.ReadAll(r)
		*state = string(data)
		return err
	}
}

// causes returns those of all spans.
func (m *machine) causes() (list []Cause) {
	m.t.Helper()
	spans, err := History(m.t.Context(), m.link.bucket)
	m.ok(err)
	for _, s := range spans {
		list = append(list, s.Cause)
	}
	return list
}
