package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/tidemark/tidemark/service/internal/gate"
)

const (
	votesPrefix  = "votes-" // the number of the file's first partition follows
	votesPerFile = 256      // partitions
)

// voteFile has the raft states of a member's replicas that have no files: see raft.Fileless. It covers a
// range of one log's partitions, in the generation 0. Each write replaces it, and concurrent changes share a write.
//
// A replica with neither a state here nor files is lost. So a missing or damaged file simply has no states.
//
// The file has the same bytes twice, so that it survives a flipped bit:
//
//	the owner     a line of text, with the server, the log and the name of the file
//	256 states    each after its size as an unsigned varint; size 0: there is none
//	a checksum    the CRC-32 of the bytes before it, little-endian
type voteFile struct {
	dir   *Dir
	logID uint64
	name  string
	sound int // the sound halves that load has found; read it only after load

	saving     gate.Mutex // is held during all I/O
	exists     bool       // under saving: its directory is durable
	scrubbedAt time.Time  // under saving

	mu struct {
		sync.Mutex
		states    map[int][]byte // by the place in the file; nil: it is not read yet
		changedIn map[int]uint64 // by place: the number of the write that has its last change
		begun     uint64         // the number of the last write that has begun
		saved     uint64         // and of the last one that has succeeded
	}
}

// voteFiles has the files by the ids of their logs, and then by their first partitions.
type voteFiles struct {
	sync.Mutex
	byID  map[uint64]map[int]*voteFile
	turns chan struct{} // a semaphore for the writes, which take descriptors
}

// votesOf returns the file for a partition, and its place there. It reads nothing.
func (d *Dir) votesOf(logID uint64, partition int) (_ *voteFile, place int) {
	place = partition % votesPerFile
	first := partition - place
	d.votes.Lock()
	defer d.votes.Unlock()
	if d.votes.byID[logID] == nil {
		d.votes.byID[logID] = map[int]*voteFile{}
	}
	ofLog := d.votes.byID[logID]
	if ofLog[first] == nil {
		ofLog[first] = &voteFile{dir: d, logID: logID, name: fmt.Sprint(votesPrefix, first), saving: gate.New()}
	}
	return ofLog[first], place
}

func (v *voteFiles) forget(logID uint64) {
	v.Lock()
	defer v.Unlock()
	delete(v.byID, logID)
}

// get returns a durable state, or nil.
func (f *voteFile) get(place int) ([]byte, error) {
	if err := f.load(); err != nil {
		return nil, err
	}
	if err := f.sync(place); err != nil { // a put may have failed
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.states[place], nil
}

// places returns those that have a state, or may still have one on the disk.
func (f *voteFile) places() (places []int, err error) {
	if err := f.load(); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for place, state := range f.mu.states {
		if state != nil || f.mu.changedIn[place] > f.mu.saved {
			places = append(places, place)
		}
	}
	return places, nil
}

// put replaces a state, durably. nil drops it. After an error, the change may still take effect.
func (f *voteFile) put(place int, state []byte) error {
	if err := f.load(); err != nil {
		return err
	}
	f.mu.Lock()
	if !bytes.Equal(f.mu.states[place], state) {
		f.mu.states[place] = state
		f.mu.changedIn[place] = f.mu.begun + 1
	}
	f.mu.Unlock()
	return f.sync(place)
}

// sync returns once the last change of a state is durable.
func (f *voteFile) sync(place int) error {
	if f.isSaved(place) {
		return nil
	}
	f.saving.Lock()
	defer f.saving.Unlock()
	if f.isSaved(place) {
		return nil
	}
	return f.save()
}

func (f *voteFile) isSaved(place int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.changedIn[place] <= f.mu.saved
}

// save replaces the file. Requires saving.
func (f *voteFile) save() error {
	f.dir.votes.turns <- struct{}{}
	defer func() { <-f.dir.votes.turns }()
	if !f.exists {
		if err := f.dir.makeFilelessDir(f.logID); err != nil {
			return err
		}
		f.exists = true
	}
	f.mu.Lock()
	f.mu.begun++
	data := f.encode(f.mu.states)
	f.mu.Unlock()
	if err := f.dir.Replace(f.path(), data); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.saved = f.mu.begun
	return nil
}

func (f *voteFile) isLoaded() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.states != nil
}

// load reads the file once.
func (f *voteFile) load() error {
	if f.isLoaded() {
		return nil
	}
	f.saving.Lock()
	defer f.saving.Unlock()
	if f.isLoaded() {
		return nil
	}
	data, err := f.dir.Read(f.path())
	f.exists = err == nil
	mayWrite := f.exists && f.dir.journal != nil // only the process with the journal may
	if mayWrite {
		err = f.dir.SyncDir(f.dir.LogDir(f.logID)) // the last process may have died before it synced the name
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	states, sound := f.decodeBoth(data)
	f.sound = sound
	f.mu.Lock()
	f.mu.states = states
	f.mu.changedIn = map[int]uint64{}
	f.mu.Unlock()

	switch {
	case mayWrite && sound == 0:
		f.dir.Logger.Error("the votes of empty partitions are damaged, so those replicas count as lost", "path", f.path())
	case mayWrite && sound == 1:
		f.dir.Logger.Warn("one copy of the votes of empty partitions is damaged; writing it again", "path", f.path())
		f.save() // the other copy serves until a write succeeds
	}
	return nil
}

func (f *voteFile) encode(states map[int][]byte) []byte {
	owner := f.owner()
	size := len(owner) + crc32.Size
	for place := range votesPerFile {
		size += protowire.SizeBytes(len(states[place]))
	}
	data := append(make([]byte, 0, 2*size), owner...)
	for place := range votesPerFile {
		data = protowire.AppendBytes(data, states[place])
	}
	data = binary.LittleEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
	return append(data, data...)
}

// decode reads one half of the file. An unsound one has no states.
func (f *voteFile) decode(half []byte) (states map[int][]byte, sound bool) {
	states = map[int][]byte{}
	rest, sound := bytes.CutPrefix(half, f.owner())
	for place := 0; sound && place < votesPerFile; place++ {
		state, size := protowire.ConsumeBytes(rest)
		if len(state) > 0 {
			states[place] = state
		}
		sound = size > 0
		rest = rest[max(size, 0):]
	}
	if !sound || len(rest) != crc32.Size || binary.LittleEndian.Uint32(rest) != crc32.ChecksumIEEE(half[:len(half)-crc32.Size]) {
		return map[int][]byte{}, false
	}
	return states, true
}

func (f *voteFile) owner() []byte {
	return fmt.Appendf(nil, "%s%s log %d %s\n", ownerPrefix, f.dir.Identity().ServerID, f.logID, f.name)
}

func (f *voteFile) path() string { return filepath.Join(f.dir.LogDir(f.logID), f.name) }
