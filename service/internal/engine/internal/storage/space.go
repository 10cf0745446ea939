package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/files"
)

const (
	reserveShare = 20      // the default reserve is a twentieth of the file system,
	maxReserve   = 5 << 30 // and at most so many bytes

	floorShare = 64       // no log of a member takes the last 1/64 of the file system,
	maxFloor   = 16 << 20 // or so many bytes if that is less

	measureEvery     = time.Second           // the memory
	measureWhenShort = 20 * time.Millisecond // and a disk always: segments and other programs take space unseen
)

const diskIsFull = "the disk is full"

// RoomAdvice ends an error about a lack of space. A trim of a compacted log would drop the current values of keys.
const RoomAdvice = "free space, or trim or delete a log that is not compacted"

// RoomAdviceFor is RoomAdvice for an append to a log with these settings.
func RoomAdviceFor(config *pb.LogConfig) string {
	if config.GetCompact() {
		return "try again once compaction has dropped the replaced records; if that frees too little, " + RoomAdvice
	}
	return RoomAdvice
}

const minRoom = 1 << 20 // bytes: with no more than that for appends, a disk counts as full

// Space keeps a reserve: it refuses appends before the disk is full. The rest is for trims,
// checkpoints, the meta log, and other programs. Its methods are safe for concurrent use.
type Space struct {
	Load    Load // set it before the first append
	Ballast Ballast

	options  Options
	disk     *Disk
	measure  func() (room int64, err error) // bytes that appends may still take; nil: no reserve
	every    time.Duration                  // between two measurements
	hasFloor bool                           // see ForMember
	shortage string                         // says what is short
	usable   atomic.Int64                   // its bytes that logs with ignore_reserve may take

	countInodes func(dir string) (free, total int64, err error) // nil unless the disk is the operating system's
	refused     atomic.Pointer[reason.Error]                    // see NoteFailure
	trying      gate.Mutex                                      // is held while trialDir exists
	decline     decline

	// besideStep has the bytes that appends to compacted logs may take: see takeBesideStep.
	besideStep struct {
		sync.Mutex
		room     int64
		measured time.Time
	}

	mu struct {
		sync.Mutex
		room     int64 // as measured, less the appends since
		measured time.Time
	}
}

// Load describes the logs in a directory.
type Load interface {
	Partitions() int
	Bytes() int64
}

func newSpace(o Options, on *Disk) *Space {
	s := &Space{options: o, disk: on, shortage: "only the reserve is left on the disk", every: measureWhenShort, trying: gate.New()}
	if on.Files != nil {
		s.Ballast.init(on.Files, o.Path)
	}
	s.decline.halved = make(chan struct{}, 1)
	if o.Memory <= 0 && o.Disk == nil {
		s.countInodes = diskInodes
	}
	if o.Memory > 0 {
		s.shortage, s.every = "the logs have reached the memory limit", measureEvery
		s.measure = func() (int64, error) { return o.Memory - s.Load.Bytes(), nil }
	} else if on.Space != nil && (o.Reserve >= 0 || o.ReservePercent > 0) {
		s.measure = s.measureDisk
	}
	return s
}

// ForMember adds a floor and a ballast, for the writes that a member cannot refuse. Call it first.
func (s *Space) ForMember() {
	if s.disk.Space != nil {
		s.hasFloor = true
		s.measure = s.measureDisk
	}
}

func (s *Space) measureDisk() (int64, error) {
	free, total, err := s.disk.Space(s.options.Path)
	g := s.gaugeOf(free, total)
	s.usable.Store(g.usable)
	return g.Free - g.Reserve, err
}

// Take books size bytes for an append to a log.
func (s *Space) Take(where string, size int64, config *pb.LogConfig) error {
	if config.GetCompact() && (config.IgnoreReserve || !s.hasDefaultReserve()) {
		if err := s.takeBesideStep(where, size, config); err != nil {
			return err
		}
	}
	if s.measure == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// If the bookings alone have used up the room, a trim may have freed more.
	if age := time.Since(s.mu.measured); age > s.every || s.mu.room < size && age > measureWhenShort {
		room, err := s.measure()
		if err != nil { // the write-ahead log notices a full disk by itself
			room = maxReserve
		}
		s.mu.room, s.mu.measured = room, time.Now()
	}
	s.decline.note(s.mu.room)
	switch lacking, usable := size-s.mu.room, s.usable.Load(); {
	case lacking > usable && usable > 0:
		return reason.New(reason.NoSpace, "%s: %s; %s", where, diskIsFull, RoomAdviceFor(config))
	case lacking > usable, lacking > 0 && !config.GetIgnoreReserve():
		return reason.New(reason.NoSpace, "%s: %s; %s", where, s.shortage, RoomAdviceFor(config))
	}
	s.mu.room -= size
	return nil
}

// Gauge is a look at the disk, in bytes.
type Gauge struct {
	Free    int64 // after the ballast has its size again
	Reserve int64 // at least the floor
	Floor   int64 // for the writes that a member cannot refuse; 0 on a single server
	Margin  int64 // beside the reserve: the room for appends that a copy of a partition leaves
	usable  int64 // of the reserve, for logs with ignore_reserve
}

func (s *Space) Gauge() (g Gauge, known bool) {
	free, total := s.Size()
	g = s.gaugeOf(free, total)
	if s.hasFloor { // a follower never calls Take, but looks in each tick
		s.decline.note(g.Free - g.Reserve)
	}
	return g, total > 0
}

func (s *Space) gaugeOf(free, total int64) Gauge {
	if !s.hasFloor { // a single server
		return Gauge{Free: free, Reserve: s.reserved(total), usable: math.MaxInt64}
	}
	s.Ballast.want.Store(min(ballastBase+int64(s.Load.Partitions())*ballastPerPartition, total/ballastShare))
	floor := min(total/floorShare, maxFloor)
	reserve := max(s.reserved(total), floor)
	return Gauge{Free: free - s.Ballast.Missing(), Reserve: reserve, Floor: floor, Margin: defaultReserve(total), usable: reserve - floor}
}

// Spare returns the bytes that new copies of partitions may take.
func (g Gauge) Spare() int64 { return g.Free - g.Reserve - g.Margin }

// SpareToFinish is Spare for the copies that run. It is larger, since their sizes were estimates.
func (g Gauge) SpareToFinish() int64 { return g.Spare() + g.Margin/2 }

func (g Gauge) Level() peerpb.Room_Disk {
	switch {
	case g.Free < g.Floor:
		return peerpb.Room_FULL
	case g.Free < g.Reserve:
		return peerpb.Room_SHORT
	}
	return peerpb.Room_ROOMY
}

// GrowBallast gives the ballast of a member its size, as far as half of the floor stays free.
func (s *Space) GrowBallast() {
	g, known := s.Gauge()
	if !known {
		return
	}
	if err := s.Ballast.grow(g.Free + s.Ballast.Missing() - g.Floor/2); err != nil {
		s.options.Logger.Debug("the ballast has not grown; trying again soon", "error", err)
	}
}

// KeepRoomForAborts gives a single server a small ballast, as far as half of the reserve stays free. A trim can make
// the room for its own entry, but the end of a transaction cannot. On a member it does nothing.
func (s *Space) KeepRoomForAborts() {
	free, total := s.Size()
	if s.hasFloor || total == 0 {
		return
	}
	s.Ballast.want.Store(min(abortBallastBase+int64(s.Load.Partitions())*ballastPerPartition, total/ballastShare))
	if err := s.Ballast.grow(free - s.reserved(total)/2); err != nil {
		s.options.Logger.Debug("the ballast has not grown; trying again soon", "error", err)
	}
}

// reserved returns the size of the reserve on a disk of total bytes.
func (s *Space) reserved(total int64) int64 {
	if percent := s.options.ReservePercent; percent > 0 {
		return int64(float64(total) * min(percent, 100) / 100)
	}
	return max(0, cmp.Or(s.options.Reserve, defaultReserve(total)))
}

func defaultReserve(total int64) int64 { return min(total/reserveShare, maxReserve) }

func (s *Space) hasDefaultReserve() bool {
	return s.options.Reserve == 0 && s.options.ReservePercent == 0
}

// Full returns an error with the reason NoSpace if the disk lacks bytes for appends, or has a [Space.HiddenShortage].
func (s *Space) Full() error { return cmp.Or(s.lackOfBytes(), s.HiddenShortage()) }

// HiddenShortage returns an error if the disk lacks inodes, or has refused a write that its free bytes would allow.
func (s *Space) HiddenShortage() error {
	if err := s.lackOfInodes(); err != nil {
		return err
	}
	if refused := s.refused.Load(); refused != nil {
		return refused
	}
	return nil
}

func (s *Space) lackOfBytes() error {
	if measure := s.measure; measure != nil {
		room, err := measure()
		if usable := s.usable.Load(); err == nil && usable > 0 && room < -usable {
			return reason.New(reason.NoSpace, diskIsFull)
		} else if err == nil && room <= minRoom {
			return reason.New(reason.NoSpace, "%s", s.shortage)
		}
	} else if free, total := s.Size(); total > 0 && free <= minRoom {
		return reason.New(reason.NoSpace, diskIsFull)
	}
	return nil
}

// Size returns the free bytes and the size of the disk. Both are 0 if they are unknown, as in memory.
func (s *Space) Size() (free, total int64) {
	if s.disk.Space != nil {
		free, total, _ = s.disk.Space(s.options.Path)
	}
	return free, total
}

// MayCreate returns an error if so many new replicas with and without files would fill the disk of a member.
func (s *Space) MayCreate(withFiles, fileless int) error {
	size := int64(withFiles)*NewPartitionSize + int64(fileless)*filelessSize
	if g, known := s.Gauge(); known && g.Free+s.Ballast.Missing()-g.Floor < size {
		return fmt.Errorf("%w: %s", syscall.ENOSPC, RoomAdvice)
	}
	return nil
}

// mayMakeFiles is MayCreate for a fileless replica that has an entry to write, such as a marker. If the
// ballast has shrunk, the replica need not wait for the whole floor.
func (s *Space) mayMakeFiles() error {
	if free, _ := s.Size(); s.Ballast.Missing() > 0 && free >= 8*NewPartitionSize {
		return nil
	}
	return s.MayCreate(1, 0)
}

const NewPartitionSize = 32 << 10 // bytes: its directories, FRONT and its first segment

const filelessSize = 512 // bytes: both copies of a new replica's state in a vote file

// MayCopy reports whether a file of that size leaves the reserve free.
func (s *Space) MayCopy(size int64) bool {
	free, total := s.Size()
	return total == 0 || free-size >= s.reserved(total)
}

const ballastFile = "ballast"

// Sizes, in bytes.
const (
	ballastBase         = 8 << 20
	abortBallastBase    = 1 << 20  // on a single server
	ballastPerPartition = 16 << 10 // for the segment that an election begins after a start
	ballastShare        = 16       // the ballast takes at most this part of the disk

	firstSlice = 16 << 10 // each further attempt of a write frees twice as much,
	maxSlices  = 10       // up to this attempt
)

// A write may shrink the ballast to so many quarters of its size.
const (
	ForRecords     = 2 // that were accepted before the disk was known to be full
	ForMaintenance = 1 // votes, elections, trims, aborts and markers
	ForMetaLog     = 0 // so a log can always be deleted
)

// Ballast is a file that only takes space. Other programs can take the reserve, but not this. When
// a write that cannot be refused finds the disk full, the ballast shrinks by a slice. It grows again once there
// is room. Its content means nothing, and it may be missing. A single server has one only for its transactions.
type Ballast struct {
	files files.FS
	path  string

	size, want atomic.Int64 // bytes
	resizing   gate.Mutex
}

func (b *Ballast) init(on files.FS, dir string) {
	b.files, b.path, b.resizing = on, filepath.Join(dir, ballastFile), gate.New()
	b.measure()
}

func (b *Ballast) measure() {
	var size int64
	if info, err := b.files.Stat(b.path); err == nil {
		size = info.Size()
	}
	b.size.Store(size)
}

// Wanted returns the size that the ballast grows to.
func (b *Ballast) Wanted() int64 { return b.want.Load() }

func (b *Ballast) Missing() int64 { return max(0, b.want.Load()-b.size.Load()) }

// Above returns the bytes by which the ballast may shrink to so many quarters.
func (b *Ballast) Above(quarters int64) int64 { return max(0, b.size.Load()-b.want.Load()/4*quarters) }

// grow adds up to most bytes.
func (b *Ballast) grow(most int64) error {
	return b.resize(func() int64 { return max(0, min(b.Missing(), most)) })
}

// shrink frees a slice after a write has failed so often. It reports whether it has freed any.
func (b *Ballast) shrink(cause error, attempts int, quarters int64) (freed bool) {
	if ReasonOf(cause) != reason.NoSpace || b.Above(quarters) == 0 {
		return false
	}
	err := b.resize(func() int64 {
		slice := min(b.Above(quarters), firstSlice<<(min(attempts, maxSlices)-1))
		freed = slice > 0
		return -slice
	})
	return freed && err == nil
}

// resize changes the size by the result of change, durably.
func (b *Ballast) resize(change func() int64) error {
	b.resizing.Lock()
	defer b.resizing.Unlock()
	size, by := b.size.Load(), change()
	if by == 0 {
		return nil
	}
	defer b.measure()
	f, err := b.files.OpenFile(b.path, os.O_WRONLY|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	if by < 0 {
		err = f.Truncate(size + by)
	} else { // zeros take no space on a file system that compresses
		noise := rand.NewChaCha8([32]byte{byte(size >> 12), byte(size >> 20)})
		_, err = io.CopyBuffer(io.NewOffsetWriter(f, size), io.LimitReader(noise, by), make([]byte, min(by, 1<<20)))
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil && size == 0 {
		err = b.files.SyncDir(filepath.Dir(b.path))
	}
	return err
}

// Lend calls write until it finds space, or the ballast has shrunk to so many quarters.
func (b *Ballast) Lend(quarters int64, write func() error) error {
	for attempts := 1; ; attempts++ {
		if err := write(); err == nil || !b.shrink(err, attempts, quarters) {
			return err
		}
	}
}

// MakeRoom implements raft.Ballast. A write that needs more than two slices has records.
func (b *Ballast) MakeRoom(group uint64, cause error, attempts int) bool {
	switch {
	case group == 0:
		return b.shrink(cause, attempts, ForMetaLog)
	case attempts <= 2:
		return b.shrink(cause, attempts, ForMaintenance)
	}
	return attempts <= maxSlices && b.shrink(cause, attempts, ForRecords)
}
