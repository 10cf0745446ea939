// Package inspect checks and dumps a data directory, for engine.Verify and engine.Dump. It changes nothing,
// takes no lock, and works beside a server.
package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Verdict sums up the findings about a log. A worse verdict is greater.
type Verdict int

// The verdicts.
const (
	Sound      Verdict = iota
	Doubtful           // a server opens it, but something is not as a clean stop leaves it
	Unreadable         // a file cannot be read, or a newer version has written it
	Damaged            // durable data is damaged, missing or in the wrong place
)

func (v Verdict) String() string { return [...]string{"sound", "doubtful", "unreadable", "damaged"}[v] }

// MarshalText returns the name of v.
func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// Report describes one partition, or the meta log.
type Report struct {
	Log       string    `json:"log"` // "" for the meta log; "#" and the id if the meta log is damaged or encrypted
	Partition int       `json:"partition"`
	Dir       string    `json:"dir"` // of the write-ahead log; "" for an empty partition without files
	Verdict   Verdict   `json:"verdict"`
	Start     uint64    `json:"start_offset"`
	Next      uint64    `json:"next_offset"` // after the last readable record
	Findings  []Finding `json:"findings,omitempty"`

	// Encrypted says that a key is missing. The checksums are checked, but not the entries or their owner.
	// The offsets are unknown. For the meta log, the names and the number of the partitions are unknown.
	Encrypted bool `json:"encrypted,omitempty"`

	// Plain is the number of entries that are not encrypted, if the caller has passed a codec.
	Plain uint64 `json:"plain_entries,omitempty"`

	// Only a member of a cluster has these.
	Member      string       `json:"member,omitempty"` // its name
	Uncommitted *Uncommitted `json:"uncommitted,omitempty"`
	Generation  uint64       `json:"generation,omitempty"` // of the copy; a move or a repair gives it a new one
	Partial     bool         `json:"partial,omitempty"`    // the copy may lack records, because of a move or a repair

	Notes []string `json:"notes,omitempty"` // about moves, repairs, transactions and accepted losses; they are no findings

	// Partitions is the number of partitions in the cluster, of which a member may have only some. It is
	// set in the report on a member's meta log, if that log is readable.
	Partitions int `json:"cluster_partitions,omitempty"`
}

// Finding is one thing that is wrong.
type Finding struct {
	Verdict Verdict `json:"verdict"`
	Problem string  `json:"problem"`
	Offsets *Span   `json:"offsets,omitempty"` // of the records that it affects
	Advice  string  `json:"advice"`
}

// Span is the offsets from From on and below Before.
type Span struct {
	From   uint64  `json:"from"`
	Before *uint64 `json:"before"` // nil: up to the end of the log, wherever that was
}

// needsRemedy reports whether data is damaged, or lies on a bad sector.
func (f Finding) needsRemedy() bool { return f.Verdict == Damaged || f.isBadSector() }

func (f Finding) isBadSector() bool { return f.Advice == sectorAdvice }

func (r *Report) hasBadSector() bool { return slices.ContainsFunc(r.Findings, Finding.isBadSector) }

func (r *Report) add(f Finding) {
	r.Verdict, r.Findings = max(r.Verdict, f.Verdict), append(r.Findings, f)
}

// addFirst adds findings whose advice comes before that of the others.
func (r *Report) addFirst(found ...Finding) {
	later := r.Findings
	r.Findings = nil
	for _, f := range slices.Concat(found, later) {
		r.add(f)
	}
}

// Verify is engine.Verify. It reads the write-ahead logs through on; nil means the operating system.
func Verify(ctx context.Context, on wal.FS, dir string, codec *wal.Codec, progress func(done, total int64)) ([]Report, error) {
	d, err := openDirectory(on, dir, codec)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	head, logs := d.verifyMeta()
	d.verifyJournal(&head)
	var checks []*partitionCheck
	var done, total int64
	for _, log := range logs {
		for _, held := range d.copiesToCheck(log, &head) {
			c := d.newCheck(log, held)
			checks, total = append(checks, c), total+c.size
		}
	}
	for _, c := range checks {
		progress(done, total)
		var read int64
		c.progress = func(size int) {
			read += int64(size)
			progress(done+min(read, c.size), total)
		}
		if err := c.run(ctx, func(wal.LSN, entry.Entry) error { return nil }); err != nil {
			return nil, err
		}
		c.checkClaim()
		d.putJournalFirst(&c.report, c.Location)
		done += c.size
	}
	progress(done, total)

	if err := d.errOfJournal(); err != nil && !d.lacksJournal {
		head.add(d.journalFinding(err))
	}
	if d.claims != nil && !d.lacksJournal {
		d.checkStrayRecords(&head, checks)
	}
	reports := []Report{d.forMember(head)}
	now, err := d.loadMeta()
	for _, c := range checks {
		if head.Encrypted {
			c.doubtDamage()
		}
		if c.isStillNeeded(now, err) {
			reports = append(reports, c.forMember())
		}
	}
	return reports, nil
}

// Dump reads the copy with that generation. nil means the present one.
func Dump(ctx context.Context, on wal.FS, dir string, codec *wal.Codec, log string, partition int, generation *uint64,
	visit func(start uint64, lsn wal.LSN, e entry.Entry) error) (Report, error) {
	d, err := openDirectory(on, dir, codec)
	if err != nil {
		return Report{}, err
	}
	defer d.Close()
	found, err := d.findLog(log)
	if err != nil {
		return Report{}, err
	}
	if partition >= int(found.Config.GetPartitions()) {
		return Report{}, reason.New(reason.NoSuchLog, "log %s has no partition %d in %s", log, partition, dir)
	}
	held, err := d.copyToDump(logs.Slot{Log: found, N: partition}, generation)
	if err != nil {
		return Report{}, err
	}
	d.findAwaited()
	c := d.newCheck(found, held)
	afterTrims := sync.OnceValue(func() uint64 { return c.startAfterTrims(ctx) })
	err = c.run(ctx, func(lsn wal.LSN, e entry.Entry) error {
		start := max(c.report.Start, afterTrims())
		if e.Count > 0 && e.Next() <= start {
			return nil
		}
		return visit(start, lsn, e)
	})
	report := c.forMember()
	if err := d.Err(); err != nil {
		report.add(d.forMember(Report{Findings: []Finding{d.journalFinding(err)}}).Findings[0])
	}
	return report, cmp.Or(err, c.missingKey)
}

// CheckDirectory is engine.CheckDirectory. A server that joins a cluster founds none.
func CheckDirectory(path, name string, codec *wal.Codec, lost []segment.KeyID, clustered, joins bool) error {
	d := &directory{Outside: storage.Inspect(nil, path, name, codec)}
	defer d.Close()
	id, err := d.ReadIdentity()
	if errors.Is(err, fs.ErrNotExist) {
		return d.CheckUnused()
	} else if err = cmp.Or(err, d.CheckName()); err != nil {
		return err
	}
	keys := storage.KeyCheck{Dir: storage.New(storage.Options{Path: path}), Codec: codec, Lost: lost}
	if err := keys.Run(); err != nil {
		return err
	}
	if _, err := os.Stat(d.JournalDir()); err != nil && id.HasJournal() {
		return reason.New(reason.Corrupt, "%s: %w; run tidemark verify", storage.JournalName, err)
	}
	switch {
	case id.MemberID == 0:
		m, err := d.loadMeta()
		if err == nil && joins && m.View().NextLogID > 1 {
			return storage.NotEmpty(path)
		}
		return err
	case !clustered:
		return storage.NeedsCluster(path)
	}
	if err = d.CheckNotDamaged(); err == nil && !id.Rejoining {
		_, err = d.loadMeta()
	}
	return d.AdviseMember(err)
}

// CheckGuards is storage.Dir.CheckGuards for a directory that may be in use. CheckDirectory reports a bad server.json.
func CheckGuards(path string, access *peerpb.Access) error {
	d := storage.New(storage.Options{Path: path})
	if _, err := d.ReadIdentity(); err != nil {
		return nil
	}
	return d.CheckGuards(access)
}

// directory is a data directory that a server may be changing.
type directory struct {
	storage.Outside
	proofs

	// Set by loadMeta.
	made   uint64     // on a member: see pb.ReplicaState
	roster *pb.Roster // nil on a single server, and if the meta log is unknown
}

func openDirectory(on wal.FS, path string, codec *wal.Codec) (*directory, error) {
	d := &directory{Outside: storage.Inspect(on, path, "", codec), proofs: proofs{mayRebuild: map[uint64]bool{}}}
	_, err := d.ReadIdentity()
	if errors.Is(err, fs.ErrNotExist) {
		if len(d.logsOnDisk()) > 0 {
			return nil, d.MissingIdentity()
		}
		return nil, fmt.Errorf("%s is not a data directory: %w", path, err)
	}
	return d, err
}

func (d *directory) loadMeta() (m *catalog.State, err error) {
	dir := d.Meta().WALDir
	for range 2 { // a snapshot may replace the commands during the first try
		var log *wal.Log
		if log, err = d.ReadLog(dir); err != nil {
			return nil, storage.Translate(storage.MetaName, err)
		}
		m, err = d.readMeta(dir, log)
		if log.Close(); err == nil {
			break
		}
	}
	if err == nil {
		state, _ := m.Snapshot()
		d.roster = state.Roster
	}
	return m, storage.Translate(storage.MetaName, err)
}

// readMeta returns the state of the meta log after its committed entries.
func (d *directory) readMeta(dir string, log *wal.Log) (*catalog.State, error) {
	m, owner, first, commit := catalog.New(0), string(log.Meta()), log.FirstLSN(), catalog.NoRaft
	g, err := d.readGroup(dir, log.Meta())
	if err == nil && g != nil {
		owner, d.made, first, commit = g.state.Owner, g.state.Made, wal.LSN(g.Snapshot+1), g.Commit
		err = m.Restore(g.Snapshot, g.snapshot.GetData())
	}
	if err == nil {
		err = d.Meta().CheckOwner(owner)
	}
	if err == nil {
		_, err = m.Replay(log.Records, first, commit)
	}
	return m, err
}

// verifyMeta returns the report on the meta log, and the logs to check.
func (d *directory) verifyMeta() (Report, []*pb.LogCommand) {
	report := Report{Dir: d.Meta().WALDir}
	// A server makes the files of a log before its command, and takes records only after it. So look at the files first.
	onDisk, used := d.logsOnDisk(), map[uint64]bool{}
	for _, log := range onDisk {
		used[log.LogId] = d.HasRecords(log.LogId)
	}
	if err := d.CheckNotDamaged(); err != nil {
		report.add(findingOf(err, nil))
	}
	if d.Identity().Rejoining {
		report.add(Finding{Verdict: Doubtful, Problem: "the member was rejoining after a forced promotion", Advice: "Start it. It then goes on with that."})
		return report, nil
	}
	switch plan := report.examine(d.FS()); {
	case plan == nil:
		return report, onDisk
	case plan.Refusal() != nil:
		report.add(Finding{Verdict: Damaged, Problem: plan.Refusal().Error(), Advice: repairAdvice(report.Dir)})
		return report, onDisk
	}
	m, err := d.loadMeta()
	if errors.Is(err, wal.ErrKey) {
		d.noteMissingKey(&report, err)
		d.checkSnapshots(&report)
		return report, onDisk
	} else if err != nil {
		report.add(findingOf(err, nil))
		return report, onDisk
	}
	d.readClaims(m)
	d.checkIdentity(&report)
	view := m.View()
	if d.Identity().MemberID != 0 {
		for range view.Slots {
			report.Partitions++
		}
	}
	for _, log := range onDisk {
		// A member that has rejoined keeps its logs while its meta log catches up.
		if d.Identity().MemberID == 0 && log.LogId >= view.NextLogID && used[log.LogId] {
			report.add(unknownFinding(log.LogId, d.LogDir(log.LogId)))
		} else if listed := view.ByID(log.LogId); d.Identity().MemberID == 0 && listed != nil {
			d.checkPartitionCount(&report, listed)
		}
	}
	return report, slices.SortedFunc(slices.Values(view.Logs), func(a, b *pb.LogCommand) int { return cmp.Compare(a.Log, b.Log) })
}

// verifyJournal adds the findings about the journal to the report on the meta log, and what they mean for that log.
func (d *directory) verifyJournal(head *Report) {
	ofJournal := d.readJournal()
	d.putJournalFirst(head, d.Meta())
	head.addFirst(ofJournal...)
	d.checkNotAwaited(head, d.Meta())
	if plan, err := recovery.Examine(recovery.Config{FS: d.FS(), Dir: head.Dir, Live: true}); err == nil && plan.Exists { // verifyMeta reports the rest
		d.checkLosses(head, d.Meta(), plan, fmt.Sprint("LSN ", plan.Report.Last+1))
	}
}

// logsOnDisk returns the logs that have a directory. The name of each is "#" and its id.
func (d *directory) logsOnDisk() (logs []*pb.LogCommand) {
	ids, _, _ := d.LogIDs() // the check of each partition reports errors
	for _, id := range ids {
		copies, _, _ := d.Copies(id)
		config := new(pb.LogConfig)
		for _, held := range copies {
			config.Partitions = uint32(held.Partition) + 1
		}
		logs = append(logs, &pb.LogCommand{LogId: id, Log: fmt.Sprint("#", id), Config: config})
	}
	return logs
}

func (d *directory) newCheck(log *pb.LogCommand, held storage.Copy) *partitionCheck {
	c := &partitionCheck{Location: d.LocateCopy(log, held), directory: d, store: d.Dir, progress: func(int) {}}
	c.slot = logs.Slot{Log: log, N: held.Partition}
	c.report = Report{Log: log.Log, Partition: held.Partition, Generation: held.Generation, Dir: c.WALDir}
	m, _ := d.Manifest(c.RunsDir())
	c.size = m.Bytes()
	files, _ := os.ReadDir(c.WALDir) // only for the progress
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			c.size += info.Size()
		}
	}
	return c
}

// findingOf describes an error from the files or the entries of a log.
func findingOf(err error, offsets *Span) Finding {
	f := Finding{Verdict: Unreadable, Problem: storage.InOwnWords(err).Error(), Offsets: offsets, Advice: "Make the files readable, and verify again."}
	if info := reason.InfoOf(err); info != nil {
		f.Problem = info.Message
	}
	f.Problem = strings.TrimSuffix(f.Problem, "; run tidemark verify")
	switch r := cmp.Or(reason.Of(err), storage.ReasonOf(err)); {
	case r == reason.Corrupt || errors.Is(err, fs.ErrNotExist) || errors.Is(err, recovery.ErrUnwritten):
		f.Verdict, f.Advice = Damaged, restoreAdvice
	case errors.Is(err, wal.ErrUnreadable):
		f.Advice = sectorAdvice
	case errors.Is(err, wal.ErrKey):
		f.Advice = "Add the key with that id to the key file, and verify again."
	case r == reason.Unsupported:
		f.Advice = "Use a newer tidemark."
	}
	return f
}

// excuseTrimmed lowers the verdict on damage that affects only trimmed records.
func (r *Report) excuseTrimmed() {
	findings := r.Findings
	r.Verdict, r.Findings = Sound, nil
	for _, f := range findings {
		if o := f.Offsets; f.Verdict == Damaged && o != nil && o.Before != nil && o.From < *o.Before && *o.Before <= r.Start {
			f.Verdict, f.Advice = Doubtful, "These records are trimmed, so nothing is lost. Check the disk."
		}
		r.add(f)
	}
}
