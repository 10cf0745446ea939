package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// hold is a hold, and what the log must say of it.
type hold struct {
	*wal.Hold
	info wal.HoldInfo
}

// Holds returns the number of holds. Their indexes are in the order of their age, oldest first.
func (d *Driver) Holds() int { return len(d.holds) }

// Hold adds a hold on record lsn, unless the log must refuse that. It needs the clock of a synctest bubble.
func (d *Driver) Hold(lsn wal.LSN) error {
	first := max(d.history.Now().First, d.log.FirstLSN()) // a pending batch may go back to a lower LSN
	info := wal.HoldInfo{Name: "test", LSN: lsn, Since: time.Now()}
	h, err := d.log.Hold(info.Name, lsn)
	if lsn < first {
		_, wrong := d.judgeRefusal(Op{Kind: Hold}, err, wal.ErrTruncated)
		return wrong
	}
	if err != nil {
		return err
	}
	d.holds = append(d.holds, hold{h, info})
	return d.checkHolds()
}

// MoveHold moves the hold with that index.
func (d *Driver) MoveHold(i int, lsn wal.LSN) error {
	h := &d.holds[i]
	h.Move(lsn)
	h.info.LSN = max(h.info.LSN, lsn)
	return d.checkHolds()
}

// ReleaseHold releases the hold with that index.
func (d *Driver) ReleaseHold(i int) error {
	h := d.holds[i]
	d.holds = slices.Delete(d.holds, i, i+1)
	for range 2 { // the second call must do nothing
		h.Release()
		if err := d.checkHolds(); err != nil {
			return err
		}
	}
	return nil
}

func (d *Driver) checkHolds() error {
	var want []wal.HoldInfo
	for _, h := range d.holds {
		want = append(want, h.info)
	}
	slices.SortStableFunc(want, func(a, b wal.HoldInfo) int { return cmp.Compare(a.LSN, b.LSN) })
	if got := d.log.Holds(); !slices.Equal(got, want) {
		return fmt.Errorf("the log lists the holds %v, want %v", got, want)
	}
	return nil
}

// limitByHolds returns the part of o that the holds allow.
func (d *Driver) limitByHolds(o Op) Op {
	if drops, _ := o.truncation(); drops == front {
		for _, h := range d.holds {
			o.LSN = min(o.LSN, h.info.LSN)
		}
	}
	return o
}
