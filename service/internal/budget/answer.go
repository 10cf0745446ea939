package budget

import "context"

// Sizes, in booked bytes.
const (
	tightRoom  = 80 << 10  // an answer that a caller still gets when its large ones have stalled
	roomStep   = 256 << 10 // by which a Room grows
	readCost   = 4 << 20   // the buffers of the stored batch, while a read runs
	searchCost = 40 << 20  // the largest stored batch, and a copy that grows
	unknown    = 1         // stands for a record that no read has seen
)

// Searches returns how many reads may run at a time if each may meet a stored batch of the largest size.
func (b *Budget) Searches() int64 { return max(2, b.Limit/searchCost) }

// Room is the memory that one read may add to an answer.
type Room struct {
	booking *Booking
	spare   int64 // booked, and not taken yet
	tight   bool  // it does not grow
	granted bool  // the next Take succeeds, since Fill has waited for it
	refused int64 // the size of the Take that has failed
}

// Take books size bytes for a record, with all its copies. If it returns false, the read must stop.
func (r *Room) Take(size int64) bool {
	if more := max(size-r.spare, roomStep); size > r.spare {
		if r.granted {
			r.booking.Add(more)
		} else if r.tight || r.booking.Grow(more, TwoThirds) != nil {
			r.refused = size
			return false
		}
		r.spare += more
	}
	r.spare, r.granted = r.spare-size, false
	return true
}

// Fill calls read, which adds records to an answer. If the caller's share has no room for the first
// record, Fill waits up to Budget.Patience, and calls read again.
//
// If the booking already has a part of the answer, Fill does not wait. It may fail with Overloaded,
// and the caller should then send that part.
func (b *Booking) Fill(ctx context.Context, read func(*Room)) error {
	buffers, room := min(readCost, b.Budget.Limit/8), Room{booking: b}
	if b.tryReserve(buffers, TwoThirds) {
		room.use(read, buffers)
	} else if b.Size() > 0 {
		return b.Budget.noRoom() // no refusal, since the client gets the first part
	} else {
		room.glance(read)
	}
	for room.refused > 0 && b.Size() == 0 {
		room = Room{booking: b, spare: min(room.refused, b.Budget.Limit/2), granted: room.refused > unknown}
		if err := b.Reserve(ctx, buffers+room.spare, TwoThirds); err != nil {
			return err
		}
		room.use(read, buffers)
	}
	return nil
}

// use calls read, and then gives back the bytes that it has not taken.
func (r *Room) use(read func(*Room), buffers int64) {
	defer func() { r.booking.Add(-buffers - r.spare) }()
	read(r)
}

// glance tries a small answer. Nothing books the buffers of that read, so only one runs at a time.
func (r *Room) glance(read func(*Room)) {
	r.booking.Budget.glancing.Lock()
	defer r.booking.Budget.glancing.Unlock()
	if r.booking.Grow(tightRoom, NearlyAll) != nil {
		r.refused = unknown
		return
	}
	r.spare, r.tight = tightRoom, true
	r.use(read, 0)
}

// Short reports whether the caller has used half of its room. An answer should then leave, and not
// wait for more records.
func (b *Booking) Short() bool { return !b.Fits(0, Half) }

// Wait returns once the caller has room for a small answer. The booking must be empty.
func (b *Booking) Wait(ctx context.Context) error {
	if b.Fits(0, NearlyAll) {
		return nil
	}
	return b.Reserve(ctx, 0, NearlyAll)
}
