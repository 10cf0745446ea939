package wal

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Read appends the data of record lsn to dst and returns the result, which belongs to the caller.
// After an error it returns dst.
//
// Read verifies the checksum of the record. If it does not match, the error is a [CorruptError]. If the disk
// cannot read the record, it is an [UnreadableError]. The other errors are [ErrTruncated] if lsn is below FirstLSN(), [ErrNotFound] if it is above
// LastLSN(), [ErrKey], [ErrCodec], [ErrClosed], and those of the file system.
func (l *Log) Read(lsn LSN, dst []byte) ([]byte, error) {
	l.look()
	for {
		epoch := l.chain.Rewinds.Now()
		data, err := l.read(lsn, dst)
		if !l.chain.Rewinds.Is(epoch) {
			continue
		}
		damage, isDamage := err.(*CorruptError)
		if !isDamage {
			return data, err
		}
		if err := l.chain.Mend(lsn, damage); err != nil {
			return dst, err
		}
	}
}

// read is Read. Its result is wrong if a truncation at the back happens meanwhile.
func (l *Log) read(lsn LSN, dst []byte) ([]byte, error) {
	for tries := 0; ; tries++ {
		if err := l.inRange(lsn); err != nil {
			return dst, err
		}
		if err := l.chain.KnownDamage(lsn); err != nil {
			return dst, err
		}
		heads := l.chain.Heads.Load()
		list := l.chain.List()
		data, err := l.readAt(lsn, dst)
		if err == nil {
			l.confirm(heads) // if the data is of another log, Read notices a new epoch
			return data, nil
		}
		err, moved := l.lookAgain(err, tries)
		if moved || (errors.Is(err, fs.ErrNotExist) || errors.Is(err, chain.ErrGone)) && l.chain.List() != list {
			continue // the record is in another file now, or truncated
		}
		if gone := l.inRange(lsn); gone != nil { // a truncation or Close explains the error
			err = gone
		}
		return dst, l.chain.Explain(err, lsn)
	}
}

// inRange returns an error unless the log has record lsn and it is visible.
func (l *Log) inRange(lsn LSN) error {
	if l.isClosed() {
		return ErrClosed
	}
	if first := l.chain.First.Load(); lsn < first {
		return chain.Below(lsn, first)
	}
	if last := l.chain.Last.Load(); lsn > last {
		return cmp.Or(l.hiddenEnd(), chain.Above(lsn, last))
	}
	return nil
}

// readers has the buffers of finished calls of Read.
var readers = sync.Pool{New: func() any { return new(segment.Reader) }}

// readAt reads record lsn. If the index does not lead to it, the index may be wrong, and a survey helps.
func (l *Log) readAt(lsn LSN, dst []byte) ([]byte, error) {
	s, err := l.chain.List().Find(lsn)
	if err != nil {
		return dst, err
	}
	x, err := s.Index()
	if err != nil {
		return dst, err
	}
	rd := readers.Get().(*segment.Reader)
	defer readers.Put(rd)
	data, err := rd.Read(&s.File, x, lsn, s.End.Load(), dst)
	var survey *chain.Survey
	for final := false; err != nil && !final && mayBeOfIndex(err); {
		survey, final, err = s.NextSurvey(lsn, survey)
		if err != nil {
			return dst, err
		}
		data, err = rd.Read(&s.File, survey.Index, lsn, s.End.Load(), dst)
	}
	switch form := rd.Frame().Codec; {
	case errors.Is(err, segment.ErrNoRecord):
		err = s.Lacks(lsn)
	case err == nil && (form != 0 || l.codec != nil):
		data, err = l.decodeInto(data, len(dst), form)
		err = codec.At(err, s.Path, rd.Frame().Off, lsn)
	}
	return data, err
}

// mayBeOfIndex reports whether another index may avoid that error of a read.
func mayBeOfIndex(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrUnreadable) || errors.Is(err, ErrVersion) || errors.Is(err, segment.ErrNoRecord)
}

// withNext returns a copy of a CorruptError with that field Next, and any other error as it is.
func withNext(err error, next LSN) error {
	damage, ok := err.(*CorruptError)
	if !ok {
		return err
	}
	own := *damage
	own.Next = next
	return &own
}

// look shows the newest records of the directory in a read-only log.
func (l *Log) look() {
	if l.viewer != nil {
		_ = l.viewer.Refresh() // Err reports an error that lasts
	}
}

// hiddenEnd returns the error for a bad sector that may hide the end of a read-only log, or nil.
func (l *Log) hiddenEnd() error {
	if l.viewer == nil {
		return nil
	}
	return l.viewer.Hidden()
}

// rereads is how often a read-only log tries again to read a record if its directory has not
// changed. The file may have been replaced, or missing for a moment.
const rereads = 3

// lookAgain handles err, with which a read of a record has failed. moved says that another read may
// find the record. If not, now is the error to report. tries counts the earlier calls for the
// record.
//
// In a read-only log, lookAgain looks at the directory. If a file was missing or damaged, a writer
// or a restore may still be changing it. Then lookAgain looks until it succeeds, for a second at
// most.
func (l *Log) lookAgain(err error, tries int) (now error, moved bool) {
	if hole, ok := err.(*UnreadableError); ok { // a repair may have replaced the file
		return err, l.viewer != nil && tries == 0 && l.chain.MayBeReplaced(hole.Path) && l.viewer.Reopen()
	}
	gone, changed := errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrCorrupt)
	if l.viewer != nil {
		look := l.viewer.Look
		if gone || changed {
			look = l.viewer.LookPatiently
		}
		if failed := look(); failed != nil {
			if changed { // the damaged file may not be the log's
				err = failed
			}
			return err, false
		}
	}
	var damage *CorruptError
	var other *fs.PathError
	switch {
	case errors.As(err, &damage):
		return err, l.isElsewhere(damage.Path, tries)
	case l.viewer != nil && gone && errors.As(err, &other):
		return err, l.isElsewhere(other.Path, tries)
	}
	return err, false
}

// isElsewhere reports whether the records of the file at path may be in another file now.
func (l *Log) isElsewhere(path string, tries int) bool {
	if l.viewer != nil {
		return tries < rereads && l.viewer.Reopen()
	}
	return !slices.ContainsFunc(*l.chain.List(), func(s *chain.Segment) bool { return s.Path == path })
}

// mendDamage makes reads repair damage or keep it aside, if the owner of the log would give up the records. walctl must
// see the log as it is.
func (l *Log) mendDamage(o Options, plan *recovery.Plan) {
	granted := owner.Granted(&o)
	if granted&owner.Tool != 0 || !o.PassDamage && granted&owner.Sets == 0 {
		return
	}
	l.chain.MendDamage(l.logger)
	if !plan.Report.EndUnknown || plan.Last == nil {
		return
	}
	if err := l.chain.KeepEnd(plan.Last.ID); err != nil {
		l.logger.Error("wal: the damaged end of the log cannot be kept aside. To save it, copy the file now",
			"path", segment.Path(l.dir, plan.Last.ID), "err", err)
	}
}
