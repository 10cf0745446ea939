package engine

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/testheap"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/single"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
	"github.com/tidemark/tidemark/wal/waltest"
)

var ctx = context.Background()

func TestMain(m *testing.M) {
	testheap.Pad(32 << 20)
	m.Run()
}

// These names are part of the format.
const (
	identityName, metaDirName, logsDirName = "server.json", "meta", "logs"
	divergedSuffix                         = ".diverged"
	damagedName                            = "damaged"
)

// Tests expect these values of the engine's packages.
const (
	maxLag, keptRemoved   = 10 * time.Second, 8
	commandsPerSnapshot   = 1000
	rememberedBatches     = 5
	minPatience, idleRate = time.Minute, 64 << 10
)

// small is a log that has a new segment after a few records.
func small() *pb.LogConfig { return &pb.LogConfig{SegmentBytes: wal.MinSegmentSize} }

// rig is an engine with the log "a".
type rig struct {
	*Engine
	t       *testing.T
	options Options
	tuning  tuning
	racy    bool          // the scheduler may decide which syncs use the journal
	disk    *waltest.Disk // nil unless the rig is simulated
}

func start(t *testing.T, options Options, config *pb.LogConfig) *rig {
	return startTuned(t, options, tuning{}, config)
}

func startTuned(t *testing.T, options Options, limits tuning, config *pb.LogConfig) *rig {
	options.MaintainEvery = 1000 * time.Hour // tests call Maintain
	r := &rig{t: t, options: options, tuning: limits}
	r.open()
	_, err := r.CreateLog("a", config)
	require.NoError(t, err)
	return r
}

func onFiles(t *testing.T, config *pb.LogConfig) *rig {
	return start(t, Options{Dir: filepath.Join(t.TempDir(), "da ta"), Reserve: -1}, config)
}

func inMemory(t *testing.T, config *pb.LogConfig) *rig {
	return start(t, Options{Memory: 64 << 20}, config)
}

func simulated(t *testing.T, config *pb.LogConfig) *rig {
	d := waltest.New(512)
	r := start(t, Options{Dir: "data", Disk: diskOf(d)}, config)
	r.disk = d
	return r
}

func diskOf(d *waltest.Disk) *Disk { return &Disk{Files: d, Logs: d.FS()} }

// limits keeps the journal out unless the test asks for it. Many tests fail or damage the files of one partition.
func (r *rig) limits() tuning {
	t := r.tuning
	if t.sharing == journal.WhenBusy && !r.racy {
		t.sharing = journal.Never
	}
	return t
}

func (r *rig) open() {
	r.t.Helper()
	e, err := open(r.options, r.limits())
	require.NoError(r.t, err)
	r.Engine = e
	r.t.Cleanup(func() { e.Close() })
}

func (r *rig) restart() {
	r.t.Helper()
	require.NoError(r.t, r.Close())
	r.open()
}

// losePower starts again with only the durable data.
func (r *rig) losePower() {
	r.t.Helper()
	next := r.disk.Kill().State().Oldest().Disk()
	r.Close()
	r.disk, r.options.Disk = next, diskOf(next)
	r.open()
}

// path returns a path in the directory of log "a".
func (r *rig) path(names ...string) string {
	return filepath.Join(r.options.Dir, logsDirName, "1", "0", filepath.Join(names...))
}

func (r *rig) a() Partition { return partitionOf(r.t, r.Engine, "a") }

func partitionOf(t testing.TB, e *Engine, name string) Partition {
	t.Helper()
	log, err := e.Log(name)
	require.NoError(t, err)
	p, err := log.Partition(0)
	require.NoError(t, err)
	return p
}

// valueAt is the value that tests store at an offset.
func valueAt(offset uint64) []byte {
	return fmt.Appendf(nil, "record %d %s", offset, strings.Repeat("~", 200))
}

func batchAt(offset uint64, n int) entry.Batch {
	records := make([]*pb.Record, n)
	for i := range records {
		records[i] = &pb.Record{Value: valueAt(offset + uint64(i))}
	}
	return pack(records...)
}

func pack(records ...*pb.Record) entry.Batch {
	b, err := entry.Pack(records, entry.None)
	if err != nil {
		panic(err)
	}
	return b
}

func by(id uint64, epoch, sequence uint32) Conditions {
	return Conditions{Producer: entry.Producer{ID: id, Epoch: epoch, Sequence: sequence}}
}

// try appends and waits.
func try(p Partition, b entry.Batch, c Conditions) (Result, error) {
	ticket, err := p.Append(b, c)
	if err != nil {
		return Result{}, err
	}
	return ticket.Result(), ticket.Wait(ctx)
}

func (r *rig) put(b entry.Batch, c Conditions) Result {
	r.t.Helper()
	result, err := try(r.a(), b, c)
	require.NoError(r.t, err)
	return result
}

func (r *rig) refuses(want reason.Reason, b entry.Batch, c Conditions) *pb.ErrorInfo {
	r.t.Helper()
	_, err := try(r.a(), b, c)
	return requireReason(r.t, want, err)
}

// fill appends batches of size records each.
func (r *rig) fill(batches, size int) {
	r.t.Helper()
	var last Ticket
	for i := range batches {
		var err error
		last, err = r.a().Append(batchAt(r.bounds().Next, size), Conditions{})
		require.NoError(r.t, err)
		if i%8 == 7 { // a group never spans segments
			require.NoError(r.t, last.Wait(ctx))
		}
	}
	require.NoError(r.t, last.Wait(ctx))
}

func (r *rig) trim(before uint64) {
	r.t.Helper()
	start, err := r.a().Trim(ctx, before)
	require.NoError(r.t, err)
	require.Equal(r.t, before, start)
}

func (r *rig) bounds() Bounds {
	r.t.Helper()
	b, err := r.a().Bounds()
	require.NoError(r.t, err)
	return b
}

// holds requires that log "a" has exactly the values of the offsets from start to end.
func (r *rig) holds(start, end uint64) {
	r.t.Helper()
	epoch := r.a().Leader().Epoch
	require.Equal(r.t, Bounds{Start: start, HighWatermark: end, Next: end, Epoch: epoch}, r.bounds())
	require.NoError(r.t, checkValues(r.a(), start, end))
}

func checkValues(p Partition, from, end uint64) error {
	records, err := read(p, from, int(end-from))
	if err == nil && len(records) != int(end-from) {
		return fmt.Errorf("%d records from offset %d on, want %d", len(records), from, end-from)
	}
	for i, r := range records {
		if offset := from + uint64(i); r.Offset != offset || !bytes.Equal(r.Value, valueAt(offset)) {
			return fmt.Errorf("record %d is %v", offset, r)
		}
	}
	return err
}

func read(p Partition, from uint64, limit int) (records []*pb.Record, err error) {
	c, err := p.Cursor(from)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return take(c, limit)
}

func take(c Cursor, limit int) (records []*pb.Record, err error) {
	for e, err := range c.Entries() {
		if err != nil {
			return records, err
		}
		for r, err := range entry.RecordsFrom(e, c.Offset()) {
			if err != nil || len(records) == limit {
				return records, err
			}
			records = append(records, r)
			c.Advance(r.Offset + 1)
		}
		if len(records) == limit {
			break
		}
	}
	return records, nil
}

func requireReason(t testing.TB, want reason.Reason, err error) *pb.ErrorInfo {
	t.Helper()
	require.Equal(t, want, reason.Of(err), "error: %v", err)
	return reason.InfoOf(err)
}

// flip flips a bit in the record at offset, in whichever segment has it.
func (r *rig) flip(offset uint64) { r.flipIn(r.path("wal"), offset) }

func (r *rig) flipIn(dirs string, offset uint64) {
	r.t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dirs, "*.seg"))
	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(r.t, err)
		if at := bytes.Index(data, valueAt(offset)); at >= 0 {
			data[at+20] ^= 1
			require.NoError(r.t, os.WriteFile(path, data, 0o600))
			return
		}
	}
	r.t.Fatalf("no segment has offset %d", offset)
}

func isSyncOfA(c waltest.Call) bool {
	return c.Op == waltest.Sync && strings.Contains(filepath.ToSlash(c.Name), "logs/1/0/wal") && strings.HasSuffix(c.Name, ".seg")
}

// names lists a directory of the simulated disk.
func (r *rig) names(dir string) (names []string) {
	list, err := r.disk.ReadDir(dir)
	require.NoError(r.t, err)
	for _, f := range list {
		names = append(names, f.Name())
	}
	return names
}

func replaceFile(t testing.TB, on files.FS, name string, data []byte) {
	require.NoError(t, files.Replace(on, name, 0o640, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}))
}

// tune starts the engine again with other limits.
func (r *rig) tune(t tuning) *rig {
	r.tuning = t
	r.restart()
	return r
}

// Meta returns the meta log of a single server.
func (r *rig) metaLog() *wal.Log { return r.mode.(*single.Server).MetaLog }

// writeMeta appends records to the meta log while the engine is closed, and opens it again.
func (r *rig) writeMeta(records ...[]byte) {
	require.NoError(r.t, r.Close())
	log, err := wal.Open("data/meta", &wal.Options{FS: r.disk.FS()})
	require.NoError(r.t, err)
	for _, record := range records {
		_, err := log.Append(record)
		require.NoError(r.t, err)
	}
	require.NoError(r.t, log.Close())
	r.open()
}

// log returns partition 0 of log "a", without its committer.
func (r *rig) log() *partition.Log {
	p, err := r.a().(partition.Managed).Opened()
	require.NoError(r.t, err)
	return p
}
