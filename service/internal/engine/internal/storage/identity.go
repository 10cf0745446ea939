package storage

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/service/compact"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
)

const (
	// The formats of the data directory. The odd ones are those of a single server. See migrate.go for the older ones.
	firstFormat      = 1
	firstWithJournal = 3
	singleFormat     = 5
	memberFormat     = 6

	identityFile = "server.json"
	metaDir      = "meta"
	LogsDir      = "logs"
	walDir       = "wal"

	ownerPrefix = "tidemark/1 server "
	metaSuffix  = " meta"
)

// Identity is the content of server.json.
type Identity struct {
	Format   int    `json:"format"`
	ServerID string `json:"server_id"`       // random
	Name     string `json:"name,omitempty"`  // see Options.Name
	Guards   Guards `json:"guards,omitzero"` // see RememberGuards

	// Only a member of a cluster has these.
	ClusterID string       `json:"cluster_id,omitempty"`
	MemberID  uint64       `json:"member_id,omitempty"`
	Takeover  *pb.Takeover `json:"takeover,omitempty"`  // the last one that it knows
	Rejoining bool         `json:"rejoining,omitempty"` // its logs may still have lost entries
	Unrelated bool         `json:"unrelated,omitempty"` // it has missed a takeover: ignore the forks
}

// HasJournal reports whether the directory is whole only with its journal.
func (id Identity) HasJournal() bool { return id.Format >= firstWithJournal }

var ErrMember = errors.New("belongs to a member of a cluster")

func NeedsCluster(dir string) error {
	return reason.New(reason.Invalid, "%s %w: start the server with --peer-listen", dir, ErrMember)
}

// Identity returns the content of server.json, as it was last read or written. Do not change it.
func (d *Dir) Identity() *Identity { return d.identity.Load() }

// SaveIdentity replaces server.json, durably. It sets the format, and keeps the guards.
func (d *Dir) SaveIdentity(id Identity) error {
	d.saving.Lock()
	defer d.saving.Unlock()
	id.Format = singleFormat
	if d.journal == nil { // the migration waits for space
		id.Format = firstFormat
	}
	if id.MemberID != 0 {
		id.Format++
	}
	id.Guards = d.Identity().Guards
	return d.writeIdentity(id)
}

// writeIdentity replaces server.json. Requires saving.
func (d *Dir) writeIdentity(id Identity) error {
	data, _ := json.Marshal(id) // it has only numbers and strings
	if err := d.Replace(filepath.Join(d.Path, d.identityName), append(data, '\n')); err != nil {
		return err
	}
	d.identity.Store(&id)
	return nil
}

// CheckName refuses a directory that was used under another name.
func (d *Dir) CheckName() error {
	if was := d.Identity().Name; d.Name != "" && was != "" && was != d.Name {
		return reason.New(reason.Invalid, "%s belongs to the server %q, and this one is %q", d.Path, was, d.Name)
	}
	return nil
}

// MissingIdentity is the error for a directory with logs and without server.json.
func (d *Dir) MissingIdentity() error {
	return d.lostIdentity(fmt.Errorf("%s has logs, but no %s", d.Path, identityFile))
}

// lostIdentity adds the remedy to an error about server.json. An older copy of that file may lack a migration or a
// promotion. But a single server needs only its id, which the meta log has too.
func (d *Dir) lostIdentity(cause error) error {
	if id := d.idInMetaLog(); id != "" {
		data, _ := json.Marshal(Identity{Format: singleFormat, ServerID: id}) // it has only numbers and strings
		return reason.New(reason.Corrupt, "%w. That loses no record. Stop the server, and run: echo %s > %s\nThen start the server",
			cause, shellquote.Word(string(data)), shellquote.Word(filepath.Join(d.Path, identityFile)))
	}
	return reason.New(reason.Corrupt, "%w. If it is a member of a cluster, and a majority runs without it, move its directory away, "+
		"start it on an empty one without --bootstrap, and run tidemark members replace with its name. "+
		"If it is a single server with encrypted data, repeat this with --keys. Otherwise: %s", cause, RestoreAdvice)
}

// idInMetaLog returns the id of a single server that has a journal, or "".
func (d *Dir) idInMetaLog() string {
	if names, _ := d.List(d.JournalDir()); len(names) == 0 {
		return ""
	}
	log, err := d.ReadLog(d.Meta().WALDir)
	if err != nil {
		return ""
	}
	defer log.Close()
	id, isSingle := strings.CutPrefix(string(log.Meta()), ownerPrefix)
	if !isSingle {
		return ""
	}
	return strings.TrimSuffix(id, metaSuffix)
}

// ReadIdentity reads server.json. If there is none, the error is fs.ErrNotExist.
func (d *Dir) ReadIdentity() (id Identity, err error) {
	name, data, err := d.readIdentityFile()
	path := filepath.Join(d.Path, name)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = cmp.Or(d.checkNotRestoring(), err)
	}
	if err != nil {
		return id, err
	}
	err = json.Unmarshal(data, &id)
	switch {
	case id.Format > memberFormat:
		return id, reason.New(reason.Unsupported, "%s has format %d, and this version reads format %d: use a newer tidemark", path, id.Format, memberFormat)
	case err != nil:
		return id, d.lostIdentity(fmt.Errorf("%s is damaged: %w", path, err))
	case id.Format < firstFormat || id.ServerID == "" || (id.Format%2 == 0) != (id.ClusterID != "" && id.MemberID != 0):
		return id, d.lostIdentity(fmt.Errorf("%s lacks its format or an id", path))
	}
	d.identityName = name
	d.identity.Store(&id)
	return id, nil
}

// Claim opens the journal and the meta log of a single server. It sets up a new directory: first
// these two, and then server.json. So if there is a server.json, a missing one is an error.
func (d *Dir) Claim() (*wal.Log, error) {
	id, err := d.ReadIdentity()
	isNew := errors.Is(err, fs.ErrNotExist)
	switch {
	case isNew:
		err = d.CheckUnused()
	case err == nil && id.MemberID != 0:
		err = NeedsCluster(d.Path)
	case err == nil:
		err = d.CheckName()
	}
	if err == nil {
		err = d.OpenJournal()
	}
	if err == nil {
		err = Translate(MetaName, d.keepLossMark(d.Meta()))
	}
	if err != nil {
		return nil, err
	}

	options := d.metaOptions()
	options.MustExist = !isNew
	log, err := d.openLog(d.Meta().WALDir, &options)
	if errors.Is(err, wal.ErrLocked) {
		return nil, d.orInUse(err)
	} else if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) && !isNew {
		return nil, reason.New(reason.Corrupt, "%s: %w; run tidemark verify", MetaName, err)
	} else if err != nil {
		return nil, Translate(MetaName, err)
	}
	if isNew {
		id, err = d.newIdentity(log)
	} else {
		err = d.Meta().CheckOwner(string(log.Meta()))
	}
	if err == nil && (isNew || id.Name == "" && d.Name != "") {
		id.Name = d.Name
		err = d.SaveIdentity(id)
	}
	if err != nil {
		log.Close()
		return nil, err
	}
	d.NoteLoss(d.Meta(), log, fmt.Sprint("LSN ", log.LastLSN()+1))
	return log, nil
}

// newIdentity gives a new meta log its server id. If a crash came after that, it keeps the id.
func (d *Dir) newIdentity(log *wal.Log) (Identity, error) {
	id := Identity{ServerID: strings.ToLower(rand.Text())}
	if log.Meta() == nil && log.LastLSN() == 0 {
		return id, Translate(MetaName, SetOwner(log, ownerPrefix+id.ServerID+metaSuffix))
	}
	id.ServerID = strings.TrimSuffix(strings.TrimPrefix(string(log.Meta()), ownerPrefix), metaSuffix)
	d.identity.Store(new(id))
	return id, d.Meta().CheckOwner(string(log.Meta()))
}

// CheckUnused makes sure that a directory without server.json is not someone else's.
func (d *Dir) CheckUnused() error {
	names, err := d.List(d.Path)
	if err != nil {
		return err
	}
	hasLogs := slices.Contains(names, LogsDir)
	for _, name := range names {
		switch {
		case name == metaDir, name == journal.Dir, name == identityFile+files.TempSuffix, name == restoringFile, isOfFileSystem(name):
		case name == LogsDir, hasLogs && isOfUsedServer(name):
			return d.MissingIdentity()
		default:
			return fmt.Errorf("%s is not a data directory, and not empty: it has %q", d.Path, name)
		}
	}
	return nil
}

// isOfUsedServer reports whether only a server that has run makes a file with that name in its directory.
func isOfUsedServer(name string) bool {
	return slices.Contains([]string{ballastFile, checkedKeysFile, damagedFile}, name) ||
		slices.Contains([]string{DivergedSuffix, UndecidedSuffix}, filepath.Ext(name))
}

func NotEmpty(dir string) error {
	return reason.New(reason.Invalid, "%s has the logs of a single server: found a cluster on them with --bootstrap, "+
		"or join one with an empty directory", dir)
}

// Location says where a partition or the meta log is.
type Location struct {
	Name   string // for people: "log orders", or "log orders, partition 1"
	Dir    string
	WALDir string // the directory of its write-ahead log
	Owner  string // in the meta of that log, and in its checkpoint

	logID uint64 // 0 for the meta log
	copy  Copy
}

// Locate is LocateCopy for the generation 0.
func (d *Dir) Locate(log *pb.LogCommand, partition int) Location {
	return d.LocateCopy(log, Copy{Partition: partition})
}

func (d *Dir) LocateCopy(log *pb.LogCommand, c Copy) Location {
	p := Location{
		Name:  PartitionName(log, c.Partition),
		Dir:   filepath.Join(d.LogDir(log.LogId), c.String()),
		Owner: fmt.Sprintf("%s%s log %d partition %v", ownerPrefix, d.Identity().ServerID, log.LogId, c),
		logID: log.LogId,
		copy:  c,
	}
	p.WALDir = filepath.Join(p.Dir, walDir)
	return p
}

// PartitionName returns Location.Name.
func PartitionName(log *pb.LogCommand, partition int) string {
	if partition > 0 {
		return fmt.Sprint("log ", log.Log, ", partition ", partition)
	}
	return "log " + log.Log
}

func (d *Dir) Meta() Location {
	dir := filepath.Join(d.Path, metaDir)
	return Location{Name: MetaName, Dir: dir, WALDir: dir, Owner: ownerPrefix + d.Identity().ServerID + metaSuffix}
}

func (p Location) CheckpointFile() string { return filepath.Join(p.Dir, "checkpoint") }
func (p Location) RunsDir() string        { return filepath.Join(p.Dir, "runs") }

// marker is an empty file that names the owner of a write-ahead log without a meta. A meta would take a segment.
func (p Location) marker() string { return filepath.Join(p.WALDir, markerName(p.Owner)) }

func markerName(owner string) string {
	return "." + strings.NewReplacer("/", "-", " ", "-").Replace(owner)
}

// OwnerOf returns the owner of the write-ahead log at p, which has that meta and that last LSN.
func (d *Dir) OwnerOf(p Location, meta []byte, last wal.LSN) string {
	if meta == nil && last == 0 {
		if _, err := d.Read(p.marker()); err == nil {
			return p.Owner
		}
	}
	return string(meta)
}

// CheckOwner returns an error unless the write-ahead log at p names the right owner.
func (p Location) CheckOwner(got string) error {
	if got != p.Owner {
		return reason.New(reason.Corrupt, "%s belongs to %.100q, want %q: if it was moved or mounted by mistake, put the right directory in its place, "+
			"and never a copy of it; otherwise run tidemark verify", p.WALDir, got, p.Owner)
	}
	return nil
}

// WithRuns is a suffix of the owner in the meta of a write-ahead log. It says that compaction may
// have truncated that log. Without it, lost runs would look like a trim.
const WithRuns = " with runs"

// CheckNoRuns checks the manifest beside a write-ahead log that is not marked WithRuns. A crash in
// BeginRuns leaves an empty manifest.
func (p Location) CheckNoRuns(m compact.Manifest, err error) error {
	if err == nil && m.End > 0 {
		return reason.New(reason.Corrupt, "%s: %s is an older copy than %s; run tidemark verify", p.Name, p.WALDir, p.RunsDir())
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return Translate(p.Name, err)
}

// NoEntries is the error for a write-ahead log that a tool has emptied. A trim keeps the last entry.
func (p Location) NoEntries() error {
	return reason.New(reason.Corrupt, "%s: %s has lost all entries, and with them its offsets; run tidemark verify", p.Name, p.WALDir)
}

// Decode decodes an entry of a partition.
func (p Location) Decode(lsn wal.LSN, data []byte) (entry.Entry, error) {
	e, err := entry.Decode(data)
	if err != nil {
		return e, p.Damaged(lsn, err)
	}
	return e, nil
}

// Damaged returns the error for an entry that has the right checksum and the wrong content.
func (p Location) Damaged(lsn wal.LSN, cause error) error {
	e := reason.New(ReasonOf(cause), "%s: LSN %d in %s: %w", p.Name, lsn, p.WALDir, cause)
	e.Info.Lsn, e.Info.Path = uint64(lsn), reason.Text(p.WALDir)
	return e
}
