package supply

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Config says what segments a Supply makes.
type Config struct {
	Dir    vfs.LockedDir
	Path   string        // of Dir
	Log    segment.LogID // id of the log
	NextID uint64        // id of the first segment to make
	First  int64         // size of the first segment, in bytes; 0: 128 KiB
	Most   int64         // largest size of a segment, in bytes; one group may need more
	Always bool          // the log syncs each group at once
	Lazy   bool          // no append has a time limit for its sync
	Early  bool          // begin to make the next segment with the first write to the active one
	Space  Space
	Logger *slog.Logger

	// Go runs f on a new goroutine; nil: go f(). Tests use it to see the background work.
	Go func(f func())
}

// Supply makes the segments of one log. An append waits here if the next segment is not ready, or
// if too many segments wait for their seal.
//
// The leader is the goroutine that writes to the log. Some methods are for the leader only, and say
// so. Any goroutine may call the others.
type Supply struct {
	// Set by New, then read-only.
	dir    vfs.LockedDir
	path   string
	log    segment.LogID
	first  int64
	small  int64 // bytes of the segment after StartSmall
	most   int64
	always bool
	lazy   bool
	early  bool
	space  Space
	logger *slog.Logger
	spawn  func(f func())

	mu struct {
		sync.Mutex
		seals     []func()
		removals  []func()
		pauses    int             // calls of PauseRemovals that have not ended: removals wait
		running   bool            // a goroutine runs the jobs
		stillRead int             // removed files that a reader still uses
		ended     uint64          // counts finished jobs, and removed files whose readers are done
		ending    bool            // End was called: waits for space end
		ready     *segment.Writer // the next segment; nil: it is not ready
		preparing bool            // a goroutine makes the next segment, or runs Alone
		err       error           // of the last makeAhead, until await returns it or drops it
		nextID    uint64
		size      int64    // of the newest segment, in bytes; 0: none was made
		least     int64    // bytes of a new segment, if Limit allows: first, and small once StartSmall has run
		before    int64    // bytes in the segment before the active one
		urgent    bool     // MakeAhead has begun the next segment at once, for its zeros
		spares    []string // paths of the files kept for reuse
		spareSize int64    // about how many bytes each of spares has
		scarce    bool     // FreeSpares has run since the last segment was made: keep no files
		closed    bool
		until     time.Time // with closed: until then files are removed
	}
	idle  sync.Cond     // on mu: a job has begun, all jobs are done, a segment was made, or a removed file has no reader
	hurry chan struct{} // holds one value: the leader waits for the segment that makeAhead makes

	perSync    int64        // owned by the leader: average bytes that one sync makes durable; 0: there was no sync
	unawaited  int64        // owned by the leader: bytes written since the last call of Awaited
	syncsOften atomic.Bool  // callers wait for a sync after few bytes, or always; stored by the leader
	filled     atomic.Int64 // bytes in the active segment; stored by the leader
	litter     string       // owned by the goroutine with preparing: path of a file that a failed create may have left; "": none

	free       atomic.Int64 // bytes that the log may take of the disk, at the last look; negative: too few are free
	keep       atomic.Int64 // bytes that it had to leave free then
	unreviewed int64        // owned by the leader: bytes written since the last Review

	need atomic.Pointer[func(free int64) int64] // see RaiseKeepFree; nil: none

	live live
}

// The first segment after each Open is small: the first append waits for it, so it gets no zeros,
// and its syncs are slower. Each next one is larger, up to [Supply.Limit].
//
// While segments double, each byte of records costs two bytes of zeros. So they grow slowly if the zeros are urgent.
const (
	FirstSize  = 128 << 10
	growth     = 2
	fastGrowth = 8 // up to fastMost
	fastMost   = 1 << 20
	slowShare  = 8 // slow growth adds this part of the size
	slowFrom   = 2 << 20
)

// OpeningRoom is how many bytes the opening group takes besides its records. A repeated meta takes
// more, and the segment then grows past its size.
const OpeningRoom = 3 * segment.GroupHeaderSize

// New returns a Supply. It makes no segment until it is asked.
func New(c Config) *Supply {
	s := &Supply{dir: c.Dir, path: c.Path, log: c.Log, first: cmp.Or(c.Space.First, c.First, FirstSize), most: c.Most, always: c.Always, logger: c.Logger,
		lazy: c.Lazy, early: c.Early, space: c.Space, hurry: make(chan struct{}, 1)}
	s.small = min(s.first, FirstSize)
	s.spawn = c.Go
	if s.spawn == nil {
		s.spawn = func(f func()) { go f() }
	}
	s.syncsOften.Store(c.Always)
	s.idle.L = &s.mu
	s.mu.nextID = c.NextID
	s.mu.least = s.first
	s.free.Store(math.MaxInt64)
	s.keep.Store(c.Space.KeepFree)
	return s
}

// NextSize returns the expected size of the next segment, in bytes, if its first group has need
// bytes. The leader plans that group by it. The segment may turn out smaller. Take then enlarges it
// for the group. Only the leader may call it.
func (s *Supply) NextSize(need int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.ready != nil:
		return s.mu.ready.Header().Size
	case s.mu.preparing: // its size is not known yet
		return min(s.Limit(need), max(s.mu.least, growth*need))
	}
	return s.sizeFor(need)
}

// sizeFor returns the size for the next segment, if its first group takes need bytes. If the log
// has used little of the active segment, the next one is not larger. With early or urgent it is too soon to
// know that, and the segment before it counts too. Requires mu.
func (s *Supply) sizeFor(need int64) int64 {
	size, used := s.mu.size, s.filled.Load()
	if s.early || s.mu.urgent {
		used = max(used, s.mu.before)
	}
	switch {
	case used < size/4:
	case s.mu.urgent && size >= slowFrom:
		size += size / slowShare / segment.ZeroPiece * segment.ZeroPiece
	default:
		size = max(growth*size, min(fastGrowth*size, fastMost))
	}
	return min(s.Limit(need), max(s.mu.least, size, growth*need))
}

// Take is Prepare, and returns the segment. The caller owns it.
func (s *Supply) Take(need int64, maxSeals int) (*segment.Writer, error) {
	if err := s.Prepare(need, maxSeals); err != nil {
		return nil, err
	}
	if s.KeepsFree() { // if the segment has taken of that space, records must not follow
		s.measure()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.mu.ready
	s.mu.ready = nil
	s.mu.urgent = false
	s.mu.before = s.filled.Load()
	return w, nil
}

// Prepare makes the next segment ready, with room for a group of need bytes. It first waits until
// fewer than maxSeals segments wait for their seal. For the errors, see [IsFatal]. Only the leader
// may call it.
func (s *Supply) Prepare(need int64, maxSeals int) error {
	for {
		ready, err := s.await(maxSeals)
		if err != nil {
			return err
		}
		if ready == nil {
			return s.makeFor(need)
		}
		if err := s.inPlace(); err != nil {
			return err
		}
		if !ready.IsLinked() {
			return s.reserve(ready, need)
		}
		s.giveUp(ready) // a backup has the file too, and would get the new records
	}
}

// await waits until no segment is being made, and until fewer than maxSeals segments wait for their
// seal. It returns the segment that is ready. If it returns nil, it has set mu.preparing, and the
// caller must make the segment.
func (s *Supply) await(maxSeals int) (*segment.Writer, error) {
	s.hurryUp()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.mu.preparing || len(s.mu.seals) >= maxSeals {
		s.idle.Wait()
	}
	err := s.mu.err
	s.mu.err = nil
	if s.mu.ready == nil && err != nil && IsFatal(err) {
		return nil, err
	}
	s.mu.preparing = s.mu.ready == nil
	return s.mu.ready, nil
}

// makeFor makes the next segment, after await has returned none. An append is waiting for it.
func (s *Supply) makeFor(need int64) error {
	var made *segment.Writer
	err := s.WithRoom(func() (err error) {
		made, err = s.make(need, nil)
		return err
	})
	s.mu.Lock()
	s.mu.ready, s.mu.preparing = made, false
	s.idle.Broadcast()
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.reserve(made, need) // one group may be larger than a segment
}

// reserve makes room for a group of need bytes in w, the segment that is ready. If the disk is
// full, w stays ready. After any other error reserve gives w up.
func (s *Supply) reserve(w *segment.Writer, need int64) error {
	err := s.WithRoom(func() error { return w.Reserve(segment.HeaderSize + OpeningRoom + need) })
	if err == nil {
		return nil
	}
	if !vfs.IsNoSpace(err) {
		s.giveUp(w)
	}
	return noSegment(err)
}

// giveUp deletes w, the segment that is ready.
func (s *Supply) giveUp(w *segment.Writer) {
	s.mu.Lock()
	s.mu.ready = nil
	s.mu.Unlock()
	if err := errors.Join(w.Close(), s.dir.Remove(w.Path())); err != nil {
		s.logger.Warn("wal: an unused segment could not be deleted", "path", w.Path(), "err", err)
	}
}

// inPlace returns an error unless the log's directory is still at its path. If the directory was
// moved, later records would be in a place where the next Open does not look for them.
func (s *Supply) inPlace() error {
	err := s.dir.Check()
	switch {
	case errors.Is(err, vfs.ErrMoved):
		return &FatalError{err}
	case err != nil:
		return noSegment(err)
	}
	return nil
}

// make makes a segment for a first group of need bytes. If the disk has too little space, make
// halves the size until the file fits, down to the size that the group needs.
func (s *Supply) make(need int64, fill fillFunc) (*segment.Writer, error) {
	if err := s.inPlace(); err != nil {
		return nil, err
	}
	s.measure()
	if need == 0 { // no append waits for it
		if err := s.afford(leastSize); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	size := s.sizeFor(need)
	s.mu.Unlock()
	if need == 0 && s.space.Headroom > 0 && size > s.aboveHeadroom() {
		return nil, errHeadroom
	}
	if w, err := s.reuse(size, fill); w != nil || err != nil {
		return w, err
	}
	least := min(size, segment.HeaderSize+OpeningRoom+need)
	w, err := s.create(size, fill)
	for err != nil && vfs.IsNoSpace(err) && !IsFatal(noSegment(err)) && size > least {
		size = max(size/2, least)
		w, err = s.create(size, fill)
	}
	if err != nil {
		return nil, noSegment(s.noteInodes(err, size))
	}
	s.noteMade(w)
	return w, nil
}

// noteInodes adds the likely cause to err, if a disk with plenty of free bytes had no space for a new file of that size.
func (s *Supply) noteInodes(err error, size int64) error {
	const plenty = 1 << 20 // bytes; a file system may refuse its last blocks
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	space, unknown := vfs.SpaceOf(s.dir, s.path)
	if unknown != nil || space.Free < size+plenty {
		return err
	}
	return fmt.Errorf("%w, although the disk has %d bytes free. It may lack inodes: see df -i, and delete files of other programs",
		err, space.Free)
}

// create makes a segment of size bytes in a new file. First it removes the file that a failed
// create may have left. If that fails, it makes no other. So at most one such file takes up space.
func (s *Supply) create(size int64, fill fillFunc) (*segment.Writer, error) {
	if s.litter != "" {
		if err := s.dir.Remove(s.litter); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		s.litter = ""
	}
	h, err := s.newHeader()
	if err != nil {
		return nil, err
	}
	w, err := segment.Create(s.dir, s.path, h, size, fill)
	if err != nil {
		s.litter = segment.TempPath(segment.Path(s.path, h.ID))
	}
	return w, err
}

// newHeader returns the header of the next segment. It uses up the id even if the segment is not made,
// since a failed call may have left a file. Only Leave and Adopt give an id back: that of a deleted file
// which never had a group. Nothing refers to that id, and a crash leaves either file unused.
func (s *Supply) newHeader() (segment.Header, error) {
	s.mu.Lock()
	id := s.mu.nextID
	s.mu.nextID++
	s.mu.Unlock()
	if id > segment.MaxID {
		return segment.Header{}, &FatalError{fmt.Errorf("segment id %d is above the highest, %d: copy the records to a new log", id, uint64(segment.MaxID))}
	}
	salt, err := randomWord()
	return segment.Header{Log: s.log, ID: id, Salt: salt, Unit: 8, Created: time.Now().UnixNano()}, err
}

// noteMade notes that w is the newest segment.
func (s *Supply) noteMade(w *segment.Writer) {
	if s.always {
		w.SyncsFollow()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.size, s.mu.scarce = w.Header().Size, false
}

// randomWord returns 64 random bits.
func randomWord() (uint64, error) {
	var b [8]byte
	if _, err := io.ReadFull(rand.Reader, b[:]); err != nil {
		return 0, fmt.Errorf("wal: random number: %w", err)
	}
	return binary.BigEndian.Uint64(b[:]), nil
}
