package machine

import (
	"fmt"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// loan is the time in which the reserve is empty, because a Store may need its space to load. Nothing may fill the reserve
// meanwhile. So calls and other stores wait for the end of the loan, but only during its first seconds: Load may be waiting
// for them, on any goroutine. After that, calls fail and stores share the loan. Its fields are under disk.mu.
type loan struct {
	stores int   // that load
	had    int64 // bytes of the reserve before
	began  time.Time
	ended  chan struct{}
}

var errLent = fmt.Errorf("%w: the disk is nearly full, and a Store loads in the space of the reserve. Try again after its OpenStore", wal.ErrNotReady)

// lend empties the reserve for a Store that loads, if the disk has less than that store's part of it. The only error is errNested.
func (d *disk) lend(m *core) (takeBack func(), err error) {
	if err := d.lockToOpen(m); err != nil {
		return nil, err
	}
	defer d.mu.Unlock()
	if d.awaitLoan() != nil {
		d.loan.stores++
		return d.takeBack, nil
	}
	had := d.reserve.Size()
	part := had
	if len(d.shares) > 0 {
		part = min(had, d.reserve.sizeFor(d.largest+max(m.opts.Reserve, 0)+leastAhead))
	}
	if !d.reserve.Lacks(part) {
		return func() {}, nil
	}
	d.revokeGrants()
	_ = d.reserve.Resize(0) // the store reports a disk that is still full
	d.loan = &loan{stores: 1, had: had, began: time.Now(), ended: make(chan struct{})}
	return d.takeBack, nil
}

// takeBack need not fear a relief, since none begins during a loan.
func (d *disk) takeBack() {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.loan
	l.stores--
	if l.stores > 0 {
		return
	}
	d.reserve.TakeAllBut(0, l.had)
	d.loan = nil
	close(l.ended)
}

// awaitLoan returns nil once the reserve is not lent, or errLent. It requires mu, and releases it meanwhile.
func (d *disk) awaitLoan() error {
	for l := d.loan; l != nil; l = d.loan {
		left := patience - time.Since(l.began)
		if left <= 0 {
			return errLent
		}
		d.mu.Unlock()
		select {
		case <-l.ended:
		case <-time.After(left):
		}
		d.mu.Lock()
	}
	return nil
}
