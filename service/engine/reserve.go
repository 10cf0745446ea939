package engine

import (
	"cmp"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	reserveShare = 20      // the default reserve is a twentieth of the file system,
	maxReserve   = 5 << 30 // and at most so many bytes

	measureEvery     = time.Second
	measureWhenShort = 20 * time.Millisecond
)

// reserve refuses appends before the disk is full. The rest is for trims, checkpoints, the meta log,
// and other programs.
type reserve struct {
	measure   func() (room int64, err error) // bytes that appends may still take; nil: no reserve
	shortage  string                         // says what is short
	mandatory bool                           // no log may ignore it

	mu struct {
		sync.Mutex
		room     int64 // as measured, less the appends since
		measured time.Time
	}
}

// take books size bytes for an append to a log.
func (r *reserve) take(where string, size int64, config *pb.LogConfig) error {
	if r.measure == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// If the bookings alone have used up the room, a trim may have freed more.
	if age := time.Since(r.mu.measured); age > measureEvery || r.mu.room < size && age > measureWhenShort {
		room, err := r.measure()
		if err != nil { // the write-ahead log notices a full disk by itself
			room = maxReserve
		}
		r.mu.room, r.mu.measured = room, time.Now()
	}
	if r.mu.room < size && (r.mandatory || !config.GetIgnoreReserve()) {
		return reason.New(reason.NoSpace, "%s: %s; trim or delete a log", where, r.shortage)
	}
	r.mu.room -= size
	return nil
}

func (e *Engine) reserveDisk(d *Disk) {
	if d.Space == nil || e.options.Reserve < 0 && e.options.ReservePercent <= 0 {
		return
	}
	e.reserve.shortage = "only the reserve is left on the disk"
	e.reserve.measure = func() (int64, error) {
		free, total, err := d.Space(e.options.Dir)
		return free - e.reserved(total), err
	}
}

// reserved returns the size of the reserve on a disk of total bytes.
func (e *Engine) reserved(total int64) int64 {
	if percent := e.options.ReservePercent; percent > 0 {
		return int64(float64(total) * min(percent, 100) / 100)
	}
	return max(0, cmp.Or(e.options.Reserve, min(total/reserveShare, maxReserve)))
}

// roomToCompact lets a compaction write size bytes. It may use half of the reserve, since it frees
// space afterwards. If the logs are in memory, a running compaction may exceed their limit.
func (e *Engine) roomToCompact(where string, size int64) error {
	if free, total := e.Space(); total > 0 && free-size < e.reserved(total)/2 {
		return reason.New(reason.NoSpace, "%s: compaction needs more than half of the disk's reserve; trim or delete a log", where)
	}
	return nil
}

func (e *Engine) reserveMemory() {
	e.reserve.shortage, e.reserve.mandatory = "the logs have reached the memory limit", true
	e.reserve.measure = func() (int64, error) {
		room := e.options.Memory
		for _, log := range e.Logs() {
			for _, p := range log.partitions {
				room -= p.Stats().Bytes
			}
		}
		return room, nil
	}
}

// Full returns an error with the reason NoSpace if at most 1 MiB is left for appends.
func (e *Engine) Full() error {
	if measure := e.reserve.measure; measure != nil {
		if room, err := measure(); err == nil && room <= 1<<20 {
			return reason.New(reason.NoSpace, "%s", e.reserve.shortage)
		}
	} else if free, total := e.Space(); total > 0 && free <= 1<<20 {
		return reason.New(reason.NoSpace, "the disk is full")
	}
	return nil
}

// Space returns the free bytes and the size of the disk. Both are 0 if they are unknown, as in
// memory.
func (e *Engine) Space() (free, total int64) {
	if d, ok := e.store.(*Disk); ok && d.Space != nil {
		free, total, _ = d.Space(e.options.Dir)
	}
	return free, total
}
