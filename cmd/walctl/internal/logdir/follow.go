package logdir

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// This file lets a reader follow a writer in another process.

// FollowEvery is how often a reader looks for more. The writer cannot wake it.
const FollowEvery = 50 * time.Millisecond

// followWriter reads what is new, until the context ends or it cannot get past damage.
func (r *reader) followWriter() error {
	for {
		if err := r.await(); err != nil {
			return err
		}
		err := r.readNew()
		if err == errUnsynced {
			continue
		}
		if err != nil {
			return err
		}
		if r.why != nil && r.why != errDropped && (r.at == nil || r.at.End == nil) {
			return r.why
		}
	}
}

// durable returns the last record that r may read now.
func (r *reader) durable() segment.LSN {
	if r.opts.Durable == nil {
		return math.MaxUint64
	}
	return r.opts.Durable()
}

// stopBefore lets the next look begin with g, which the scan has just found. It returns errUnsynced.
func (r *reader) stopBefore(g segment.Group) error {
	off := r.scan.GroupOff()
	r.scan.StartAt(&r.at.File, off, off, g.Base, 0)
	return errUnsynced
}

// await waits until there may be more.
func (r *reader) await() error {
	if r.opts.OnIdle != nil {
		if err := r.opts.OnIdle(); err != nil {
			return err
		}
	}
	timer := time.NewTimer(FollowEvery)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
}

// readNew reads what is new in the log.
func (r *reader) readNew() error {
	begun, err := r.newerBegun()
	if err != nil {
		return err
	}
	if begun {
		s, err := r.survey.Dir.Survey()
		if err != nil {
			return err
		}
		return r.move(s.Live)
	}
	if r.file == nil {
		return nil
	}
	info, err := r.file.Stat()
	if err != nil {
		return err
	}
	r.scan.Again()
	r.scan.SetLimit(info.Size)
	return r.readRest()
}

// newerBegun reports whether a segment after r.at has records, or says where r.at ends.
func (r *reader) newerBegun() (bool, error) {
	names, err := r.survey.Dir.FS.List(r.survey.Dir.Path)
	for _, name := range names {
		id, ok := segment.ParseName(name)
		if !ok || r.at != nil && id <= r.at.ID {
			continue
		}
		h, err := readHead(r.survey.Dir.FS, filepath.Join(r.survey.Dir.Path, name), id)
		if err == nil && h.Begun() {
			return true, nil
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return false, err
}

// move goes on in the segments of the list, which are newer than those that r knows.
func (r *reader) move(list []*Head) error {
	for i, h := range list {
		switch {
		case r.at != nil && h.ID == r.at.ID && h.Header.Salt == r.at.Header.Salt:
			r.at.End = h.End
			if err := r.finish(); err != nil {
				return err
			}
			return r.readSegments(list[i+1:])
		case r.at == nil || h.ID > r.at.ID:
			if err := r.rewind(h.First.Base); err != nil {
				return err
			}
			r.why = errDropped // if h does not begin with r.next
			return r.readSegments(list[i:])
		}
	}
	return nil
}

// finish reads r.at up to the end that the next segment has given it.
func (r *reader) finish() error {
	if r.at.End == nil {
		return nil
	}
	if err := r.rewind(r.at.End.Last + 1); err != nil {
		return err
	}
	r.scan.Again()
	r.scan.SetLimit(r.at.End.Length)
	return r.readRest()
}

// rewind reports that the log goes on with record next, if r has read that record or a later one.
func (r *reader) rewind(next segment.LSN) error {
	if next >= r.next {
		return nil
	}
	last := r.next - 1
	r.next = next
	if !r.hasYielded {
		return nil
	}
	return r.emit(Piece{Kind: Rewound, LSN: next, Last: last})
}
