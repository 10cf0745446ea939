package commit

// cut is a range of appends, [from, to), that were not written, because of err.
type cut struct {
	from, to uint64
	err      error
}

// MaxCuts is how many cuts a Line remembers, for callers that have not called Wait yet.
const MaxCuts = 64

// unreported are lost appends that no caller knows about yet. Wait reports one append only. So
// after a Wait has returned an error, Sync still has to report the other lost appends.
type unreported struct {
	err    error           // of the append that was lost last
	seqs   map[uint64]bool // positions of the lost appends
	many   bool            // there are more than seqs can hold
	losses uint64          // counts the lost appends, reported or not
}

// maxUnreported limits the memory for appends that nobody asks about. A single loss fits: it is at
// most a full turn and a full queue.
const maxUnreported = 2 * QueueOps

func (u *unreported) add(seq uint64, err error) {
	u.err = err
	u.losses++
	if len(u.seqs) == maxUnreported {
		u.many = true
		return
	}
	if u.seqs == nil {
		u.seqs = map[uint64]bool{}
	}
	u.seqs[seq] = true
}

// remove notes that a caller got the error of the append at position seq.
func (u *unreported) remove(seq uint64) { delete(u.seqs, seq) }

// take returns the error to report, or nil, and forgets all appends. It also reports appends that
// were lost after losses was before, even if a Wait has reported them meanwhile.
func (u *unreported) take(before uint64) error {
	if len(u.seqs) == 0 && !u.many && u.losses == before {
		return nil
	}
	clear(u.seqs)
	u.many = false
	return u.err
}
