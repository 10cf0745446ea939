package storage

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/big"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	filelessFile = "fileless"

	// rebuildWord is the content by which an operator says that all partitions without files are empty.
	rebuildWord = "rebuild"

	// MostMadeAtOnce is the number of new partitions up to which they get their files at once. That takes little
	// time, and makes their first appends faster.
	MostMadeAtOnce = 16
)

// Fileless lists the partitions of a single server's log that have never had an entry, and need no files.
//
// A partition leaves the list after its files are durable, and before its first append. So a missing directory
// means an empty partition only if the list says so. The loss of the list, or of the whole log, is a loss too.
//
// The file has the same line twice, so that it survives a flipped bit. The line has a bit for each partition as one
// hexadecimal number, the owner, and the CRC-32 of the text before it. After a rebuild the number is negative: in two's
// complement it has all higher bits.
type Fileless struct {
	dir *Dir
	id  uint64

	saving gate.Mutex
	saved  *big.Int // under saving: the file has no other partitions; nil: it is not read yet
	isLost bool     // under saving: load has found no sound line
	sound  int      // under saving: the sound lines that load has found, of two

	mu      sync.Mutex
	leaving big.Int // the partitions that the next save drops
}

// filelessLists has the lists by the ids of their logs.
type filelessLists struct {
	sync.Mutex
	byID map[uint64]*Fileless
}

// Fileless returns the list of a log. It reads no file.
func (d *Dir) Fileless(logID uint64) *Fileless {
	d.fileless.Lock()
	defer d.fileless.Unlock()
	if d.fileless.byID[logID] == nil {
		d.fileless.byID[logID] = &Fileless{dir: d, id: logID, saving: gate.New()}
	}
	return d.fileless.byID[logID]
}

func (l *filelessLists) forget(logID uint64) {
	l.Lock()
	defer l.Unlock()
	delete(l.byID, logID)
}

// Has reports whether partition n is in the list, and has no data at its location. A copy of a running server may
// have an older list than its partitions. If only a damaged list could tell, or if the journal has records that
// the files lack, the error has the reason Corrupt.
func (f *Fileless) Has(n int, at Location) (bool, error) {
	if err := f.dir.checkNotAwaited(at); err != nil {
		return false, err
	}
	f.saving.Lock()
	err := f.load()
	listed := err == nil && f.saved.Bit(n) == 1
	if f.isLost && !listed && f.dir.LacksFiles(at) {
		err = reason.New(reason.Corrupt, "%s has no files, and the list of empty partitions %s is damaged; run tidemark verify",
			at.Name, f.path())
	}
	f.saving.Unlock()
	return listed && f.dir.isBlank(at), Translate(at.Name, err)
}

// FilelessFlaw is damage to a list or a vote file, as verify reports it.
type FilelessFlaw struct {
	Problem, Advice string
	StopsPartition  bool
}

func oneDamagedCopy(path string) *FilelessFlaw {
	return &FilelessFlaw{
		Problem: "one of the two copies in " + path + " is damaged",
		Advice:  "No record is lost. The next start repairs it.",
	}
}

// Flaw returns the damage that concerns partition n of so many, or nil. The first partition stands for the whole log.
func (f *Fileless) Flaw(n, partitions int, at Location) *FilelessFlaw {
	f.saving.Lock()
	defer f.saving.Unlock()
	if err := f.load(); err != nil {
		return nil
	}
	mayBeMissing := f.sound == 0 && partitions > MostMadeAtOnce
	switch {
	case f.sound == 1 && n == 0:
		return oneDamagedCopy(f.path())
	case (f.isLost || mayBeMissing) && f.dir.LacksFiles(at):
		problem := at.Name + " has no files, and nothing says that it is empty"
		if f.isLost {
			problem = fmt.Sprintf("%s has no files, and the list of empty partitions %s is damaged", at.Name, f.path())
		}
		return &FilelessFlaw{StopsPartition: true, Problem: problem}
	}
	return nil
}

// RebuildCommand returns the command by which an operator says that the partitions without files are empty.
func (f *Fileless) RebuildCommand() string {
	return fmt.Sprintf("echo %s > %s", rebuildWord, shellquote.Word(f.path()))
}

// LacksFiles reports whether a partition certainly has neither data nor a write-ahead log.
func (d *Dir) LacksFiles(at Location) bool {
	names, _ := d.List(at.WALDir) // isBlank meets the same error
	return !slices.Contains(names, segment.FrontName) && d.isBlank(at)
}

// isBlank reports whether a partition certainly has no segment, no checkpoint and no runs.
func (d *Dir) isBlank(at Location) bool {
	names, err := d.List(at.Dir)
	if !slices.Equal(names, []string{walDir}) {
		return err == nil && len(names) == 0
	}
	names, err = d.List(at.WALDir)
	return err == nil && !slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == segment.Ext })
}

// Add durably lists partitions that the meta log does not have yet.
func (f *Fileless) Add(partitions []int) error {
	f.saving.Lock()
	defer f.saving.Unlock()
	if err := f.load(); err != nil {
		return err
	}
	if err := f.dir.makeFilelessDir(f.id); err != nil {
		return err
	}
	f.mu.Lock()
	for _, n := range partitions {
		f.saved.SetBit(f.saved, n, 1) // a save that fails may take effect
		f.leaving.SetBit(&f.leaving, n, 0)
	}
	f.mu.Unlock()
	return f.save()
}

// makeFilelessDir makes the directory of a log with fileless partitions, durably.
func (d *Dir) makeFilelessDir(logID uint64) error {
	if err := d.disk.Files.MkdirAll(d.LogDir(logID), dirPerm); err != nil {
		return err
	}
	if err := d.SyncDir(filepath.Join(d.Path, LogsDir)); err != nil {
		return err
	}
	return d.SyncDir(d.Path)
}

// Remove returns once the list durably lacks partition n, which has durable files. Concurrent calls share their syncs.
func (f *Fileless) Remove(n int) error {
	f.mu.Lock()
	f.leaving.SetBit(&f.leaving, n, 1)
	f.mu.Unlock()

	f.saving.Lock()
	defer f.saving.Unlock()
	if err := f.load(); err != nil || f.saved.Bit(n) == 0 {
		return err
	}
	return f.save()
}

// save replaces the file. Requires saving.
func (f *Fileless) save() error {
	f.mu.Lock()
	rest := new(big.Int).AndNot(f.saved, &f.leaving)
	f.mu.Unlock()
	if err := f.write(rest); err != nil {
		return err
	}
	f.saved = rest
	return nil
}

func (f *Fileless) write(bits *big.Int) error {
	return f.dir.Replace(f.path(), bytes.Repeat(f.line(bits), 2))
}

// load reads the file once. A missing or damaged one lists nothing. Requires saving.
func (f *Fileless) load() error {
	if f.saved != nil {
		return nil
	}
	data, err := f.dir.Read(f.path())
	if err == nil && f.dir.journal != nil { // the last process may have died before it synced the name
		err = f.dir.SyncDir(f.dir.LogDir(f.id))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if string(bytes.TrimSpace(data)) == rebuildWord {
		return f.rebuild()
	}
	f.saved = f.decode(data)
	if err == nil {
		f.heal(data)
	}
	return nil
}

// rebuild lists all partitions that have no files, unless the witness knows of their records. It replaces the word, which
// must not excuse a later loss. Requires saving.
func (f *Fileless) rebuild() error {
	names, err := f.dir.List(f.dir.LogDir(f.id))
	if err != nil {
		return err
	}
	bits := big.NewInt(-1)
	for _, name := range names {
		dir := filepath.Join(f.dir.LogDir(f.id), name)
		n, err := strconv.ParseUint(name, 10, 16) // the number of a partition has 16 bits
		if err == nil && !f.dir.LacksFiles(Location{Dir: dir, WALDir: filepath.Join(dir, walDir)}) {
			bits.SetBit(bits, int(n), 0)
		}
	}
	if f.dir.Witness != nil {
		for n := range f.dir.Witness(f.id) {
			bits.SetBit(bits, n, 0)
		}
	}
	if f.dir.journal != nil {
		if err := f.write(bits); err != nil {
			return err
		}
		f.dir.Logger.Warn("rebuilt the list of empty partitions", "path", f.path())
	}
	f.saved = bits
	f.sound = 2
	return nil
}

// heal rewrites a file that has only one sound line, and notes if it has none. Requires saving.
func (f *Fileless) heal(data []byte) {
	f.sound = bytes.Count(data, f.line(f.saved))
	f.isLost = f.sound == 0
	if f.sound != 1 || f.dir.journal == nil { // only the process with the journal may write
		return
	}
	if err := f.save(); err != nil {
		f.dir.Logger.Warn("a copy in the list of empty partitions stays damaged", "path", f.path(), "error", err)
		return
	}
	f.dir.Logger.Warn("repaired a damaged copy in the list of empty partitions", "path", f.path())
}

func (f *Fileless) decode(data []byte) *big.Int {
	for _, line := range [][]byte{data[:len(data)/2], data[len(data)/2:]} {
		number, _, _ := bytes.Cut(line, []byte(" "))
		bits, ok := new(big.Int).SetString(string(number), 16)
		if ok && bytes.Equal(line, f.line(bits)) {
			return bits
		}
	}
	return new(big.Int)
}

func (f *Fileless) line(bits *big.Int) []byte {
	text := fmt.Appendf(nil, "%x %s%s log %d ", bits, ownerPrefix, f.dir.Identity().ServerID, f.id)
	return fmt.Appendf(text, "%08x\n", crc32.ChecksumIEEE(text))
}

func (f *Fileless) path() string { return filepath.Join(f.dir.LogDir(f.id), filelessFile) }
