package queue

import (
	"errors"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// ID names an item, and no other item gets the same one. Each item has the ID of the one before it plus one, with an
// exception: the IDs skip far ahead after a restore, and after damage that may have cost the newest items.
type ID = wal.LSN

// Item is an item that a consumer has got.
type Item struct {
	ID       ID
	Data     []byte    // belongs to the caller
	Time     time.Time // of the Put
	Attempts int       // 1 when this consumer first gets the item. A crash forgets the attempts since the last save
}

// items reads the items of a log. Its methods return wal.ErrTruncated if the log drops an item meanwhile.
type items struct {
	log   *wal.Log
	inner *inner.Log
}

func itemsOf(log *wal.Log) items { return items{log, inner.Of(log)} }

func (s items) read(id ID) (Item, error) {
	record, err := s.log.Read(id, nil)
	if err != nil {
		return Item{}, err
	}
	return s.parse(id, record)
}

func (s items) parse(id ID, record []byte) (Item, error) {
	put, data, ok := queuefmt.ParseItem(record)
	if !ok {
		return Item{}, &wal.CorruptError{Path: s.inner.Dir, LSN: id, Next: id + 1, Reason: "the record is too short for an item"}
	}
	return Item{ID: id, Data: data, Time: put}, nil
}

// timeFrom returns the time of the first item from id on that is not damaged, or zero if there is none.
func (s items) timeFrom(id ID) (time.Time, error) {
	for id <= s.log.LastLSN() {
		item, err := s.read(id)
		damage := damageIn(err)
		if damage == nil {
			return item.Time, err
		}
		id = max(id+1, damage.Next)
	}
	return time.Time{}, nil
}

// timeNear is timeFrom, and also passes unreadable items. passed is the error of the first. It searches for their end, since
// a whole backlog may lack its key. So put may be later than the time of the next readable item, and is never earlier.
func (s items) timeNear(id ID) (put time.Time, passed, err error) {
	put, err = s.timeFrom(id)
	if !isUnreadable(err) {
		return put, nil, err
	}
	passed = err
	_, err = firstKept(endOfUnreadable(id, passed), s.log.LastLSN()+1, func(id ID) (bool, error) {
		later, err := s.timeFrom(id)
		if isUnreadable(err) {
			return false, nil
		}
		put = later
		return true, err
	})
	return put, passed, err
}

func damageIn(err error) *wal.CorruptError {
	if err == nil {
		return nil
	}
	var damage *wal.CorruptError
	errors.As(err, &damage)
	return damage
}

// firstKept returns the lowest ID in [from, to) that keeps accepts, or to. It assumes that keeps accepts all later ones too.
// Its steps begin small and double, since the result is mostly close to from.
func firstKept(from, to ID, keeps func(ID) (bool, error)) (ID, error) {
	for step := ID(1); from < to; step = min(2*step, to-from) {
		probe := from + min(step-1, (to-from)/2)
		kept, err := keeps(probe)
		switch {
		case err != nil:
			return from, err
		case kept:
			to = probe
		default:
			from = probe + 1
		}
	}
	return from, nil
}
