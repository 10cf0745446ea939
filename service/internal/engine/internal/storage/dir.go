// Package storage is the data directory of a server: its layout, its identity, its journal and its
// free space. No other package of the engine opens a write-ahead log, or sets the options of
// one. It also gives the errors of files their reasons. Package engine lists the files.
package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/descriptors"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/journal"
)

// Options are those fields of engine.Options that concern the files.
type Options struct {
	Path, Name      string // Name is that of the server, and may be empty
	Memory, Reserve int64
	ReservePercent  float64
	Codec           *wal.Codec
	Logger          *slog.Logger
	Disk            *Disk
	Stepped         bool
	Sharing         journal.Sharing
}

// Dir is a data directory, on a disk or in memory. Its methods are safe for concurrent use.
type Dir struct {
	store
	Options
	Space   *Space
	Readers Readers
	StartID uint32 // random, and never 0. It tells this start of the server from all others

	// EmptyLog returns the log that stands for that of each fileless partition. It is in memory, and needs no Close.
	EmptyLog func() (*wal.Log, error)
	fileless filelessLists

	// Witness is set before the first use of a Fileless. It may be nil.
	Witness Witness
	losses  losses

	votes     voteFiles
	creations chan struct{} // see raft.Fileless.Turns
	lobby     chan struct{}

	disk     *Disk            // has no fields set in memory
	journal  *journal.Journal // nil in memory, before OpenJournal, and while the disk is too full to make one
	identity atomic.Pointer[Identity]
	saving   gate.Mutex // is held while server.json changes

	identityName string // identityFile or migratingFile. It changes only until OpenJournal has returned

	restoring    bool // BeginRestore has marked it
	mayHaveLinks bool // it is on the file system of the operating system
}

// New changes no file. Call Claim or ReadIdentity next.
func New(o Options) *Dir {
	d := &Dir{store: memory{}, Options: o, disk: new(Disk), saving: gate.New(), identityName: identityFile}
	if o.Memory <= 0 {
		d.disk = cmp.Or(o.Disk, osDisk())
		d.store = d.disk
		d.mayHaveLinks = o.Disk == nil
	}
	d.StartID = 1 + rand.Uint32N(math.MaxUint32)
	d.EmptyLog = sync.OnceValues(openEmptyLog)
	d.fileless.byID = map[uint64]*Fileless{}
	d.creations = make(chan struct{}, d.Workers(math.MaxInt))
	d.lobby = make(chan struct{}, cap(d.creations)+1)
	d.votes.byID = map[uint64]map[int]*voteFile{}
	d.votes.turns = make(chan struct{}, max(1, cap(d.creations)/4))
	d.Space = newSpace(o, d.disk)
	d.identity.Store(new(Identity))
	return d
}

func (d *Dir) LogDir(id uint64) string { return filepath.Join(d.Path, LogsDir, fmt.Sprint(id)) }

// LogIDs returns the ids of the logs that have a directory, and the paths of the other files there.
func (d *Dir) LogIDs() (ids []uint64, others []string, err error) {
	names, err := d.List(filepath.Join(d.Path, LogsDir))
	for _, name := range names {
		if id, err := strconv.ParseUint(name, 10, 64); err == nil && strconv.FormatUint(id, 10) == name {
			ids = append(ids, id)
		} else {
			others = append(others, filepath.Join(d.Path, LogsDir, name))
		}
	}
	return ids, others, err
}

// RemoveLog removes the files of a deleted log.
func (d *Dir) RemoveLog(id uint64) {
	defer d.fileless.forget(id)
	defer d.votes.forget(id)
	err := d.dropJournaled(d.LogDir(id)) // first, since the next start finds the log only by its files
	if err == nil {
		err = d.removeBehindLinks(id)
	}
	if err == nil {
		err = d.Remove(d.LogDir(id))
	}
	if err != nil {
		d.Logger.Warn("the files of a deleted log stay until the next start", "error", err)
	}
}

// GoneSuffix ends the name of a directory that RemoveAtOnce has begun to remove.
const GoneSuffix = ".gone"

// RemoveAtOnce removes a directory on a disk, so that a crash leaves all of it or nothing.
func (d *Dir) RemoveAtOnce(dir string) error {
	gone := dir + GoneSuffix
	if err := errors.Join(d.dropJournaled(dir), d.Remove(gone)); err != nil {
		return err
	}
	if err := d.disk.Files.Rename(dir, gone); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.SyncDir(filepath.Dir(dir)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return cmp.Or(d.Remove(gone), d.SyncDir(filepath.Dir(dir))) // or a power loss could bring the files back for good
}

// WriteFile replaces a file at the top of a directory on a disk, durably. It returns the path.
func (d *Dir) WriteFile(name string, write func(io.Writer) error) (string, error) {
	path := filepath.Join(d.Path, name)
	return path, files.Replace(d.disk.Files, path, 0o640, write)
}

// OpenRuns opens the runs of a partition.
func (d *Dir) OpenRuns(dir string, tail *wal.Log, f compact.Format, options compact.Options) (*compact.Log, error) {
	options.Logs = d.disk.Logs
	if d.journal != nil {
		options.Logs = d.journal.PlainFS()
	}
	options.Codec = d.Codec
	return d.openRuns(dir, tail, f, options)
}

// store is a disk, or memory.
type store interface {
	openLog(dir string, options *wal.Options) (*wal.Log, error)
	openRuns(dir string, tail *wal.Log, f compact.Format, options compact.Options) (*compact.Log, error)
	Manifest(dir string) (compact.Manifest, error)
	Read(name string) ([]byte, error)
	Replace(name string, data []byte) error // durably, and in one step
	List(dir string) ([]string, error)      // a missing directory has no names
	Touch(name string) error                // makes an empty file and its directory, not durably
	SyncDir(dir string) error
	Remove(dir string) error
}

// Disk is a file system. Tests put a disk of package waltest here.
type Disk struct {
	Files files.FS
	Logs  wal.FS // the same file system, for write-ahead logs; nil: the operating system's

	// Space returns the bytes that an ordinary user can still write in dir, and the size of its file
	// system. If it is nil, the engine keeps no reserve.
	Space func(dir string) (free, total int64, err error)

	// Descriptors is the number of files and sockets that the process may have open. The logs keep at
	// most a quarter of them, and at most 2,048. 0 means the limit of the operating system.
	Descriptors int
}

// dirPerm is for new directories. The log that is created in one makes its name durable.
const dirPerm = 0o750

func osDisk() *Disk {
	return &Disk{Files: files.OS(), Space: diskSpace, Descriptors: descriptors.Limit()}
}

func (d *Disk) openLog(dir string, options *wal.Options) (*wal.Log, error) {
	if !options.MustExist && !options.ReadOnly {
		if err := d.Files.MkdirAll(dir, dirPerm); err != nil {
			return nil, err
		}
	}
	return wal.Open(dir, options)
}

func (d *Disk) openRuns(dir string, tail *wal.Log, f compact.Format, options compact.Options) (*compact.Log, error) {
	options.Files = d.Files
	return compact.Open(dir, tail, f, &options)
}

func (d *Disk) Manifest(dir string) (compact.Manifest, error) {
	return compact.ReadManifest(d.Files, dir)
}

func (d *Disk) Read(name string) ([]byte, error) { return d.Files.ReadFile(name) }
func (d *Disk) SyncDir(dir string) error         { return d.Files.SyncDir(dir) }
func (d *Disk) Remove(dir string) error          { return d.Files.RemoveAll(dir) }

func (d *Disk) Replace(name string, data []byte) error {
	return files.Replace(d.Files, name, 0o640, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

func (d *Disk) Touch(name string) error {
	if err := d.Files.MkdirAll(filepath.Dir(name), dirPerm); err != nil {
		return err
	}
	f, err := d.Files.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	return f.Close()
}

func (d *Disk) List(dir string) (names []string, err error) {
	entries, err := d.Files.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// memory keeps each write-ahead log in a file system of its own, which ends with the log. It is
// never opened again, so it needs no other files.
type memory struct{}

// memorySegment bounds the memory that a partition holds beyond its records.
const memorySegment = 4 << 20

func (memory) openLog(_ string, options *wal.Options) (*wal.Log, error) {
	options.FS = wal.NewMemFS()
	if options.SegmentSize == 0 {
		options.SegmentSize = memorySegment
	}
	return wal.Open("memory", options)
}

func (memory) openRuns(_ string, tail *wal.Log, f compact.Format, options compact.Options) (*compact.Log, error) {
	return compact.Open("", tail, f, &options)
}

func (memory) Manifest(string) (compact.Manifest, error) { return compact.Manifest{}, fs.ErrNotExist }

func (memory) Read(string) ([]byte, error)   { return nil, fs.ErrNotExist }
func (memory) Replace(string, []byte) error  { return nil }
func (memory) List(string) ([]string, error) { return nil, nil }
func (memory) Touch(string) error            { return nil }
func (memory) SyncDir(string) error          { return nil }
func (memory) Remove(string) error           { return nil }
