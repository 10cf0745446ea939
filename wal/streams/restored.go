package streams

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file passes the mark of a copy on to the streams of raft nodes. Their adapters open them after the set, and maybe
// only in a later run. Each stream has a mark of its own, since the consent for one group says nothing about another.

// marks says which streams have a file that marks them.
type marks struct {
	sync.Mutex // held while such files are removed
	byStream   map[*Stream]string
}

// markStreams makes the marks of the streams durable, and then ends that of the log. It must come before a write
// that hides a loss. It also removes the marks of deleted streams.
func (s *Set) markStreams(hasLostChanges bool) error {
	log, report := inner.Of(s.log), s.log.Recovery()
	isEarlier := report.Copy || hasLostChanges
	spare := map[string]bool{}
	for _, name := range restoremark.StreamsAmong(report.Strays) {
		spare[name] = true
	}
	if !isEarlier && len(spare) == 0 {
		return nil
	}
	s.marks.byStream = map[*Stream]string{}
	for _, st := range s.Streams() {
		name := restoremark.OfStream(st.id)
		if spare[name] || isEarlier && kind.Of(st.Meta()).OnCopy == kind.Stops {
			s.marks.byStream[st] = name
			delete(spare, name)
		}
	}
	if isEarlier {
		if err := restoremark.Create(log.FS, log.Dir, slices.Sorted(maps.Values(s.marks.byStream))...); err != nil {
			return err
		}
	}
	if owner.Granted(&s.options.Log)&owner.Tool == 0 {
		spare[restoremark.Mark] = true
	}
	return restoremark.Remove(log.FS, log.Dir, slices.Sorted(maps.Keys(spare))...)
}

// CheckRestored returns [wal.ErrRestored] if one of these streams has a raft node that may be in an earlier state
// than it once was. That holds for each such stream of a backup, a restore or an import, and after a set has given up
// changes. It ends with [Set.AcceptRestored] or "walctl accept". The adapters for raft call CheckRestored themselves.
//
// Without arguments it checks all streams.
func (s *Set) CheckRestored(streams ...*Stream) error {
	s.marks.Lock()
	defer s.marks.Unlock()
	if len(streams) == 0 && len(s.marks.byStream) > 0 {
		streams = s.Streams()
	}
	for _, st := range streams {
		if s.marks.byStream[st] != "" {
			return st.fail(fmt.Errorf("%w: %s", wal.ErrRestored, kind.Set.Refusal(inner.Of(s.log).Dir)))
		}
	}
	return nil
}

// AcceptRestored durably ends the refusal of [Set.CheckRestored] for these streams.
func (s *Set) AcceptRestored(streams ...*Stream) error {
	s.marks.Lock()
	defer s.marks.Unlock()
	var names []string
	for _, st := range streams {
		if name := s.marks.byStream[st]; name != "" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	if s.closed.Load() {
		return wal.ErrClosed
	}
	log := inner.Of(s.log)
	if err := restoremark.Remove(log.FS, log.Dir, names...); err != nil {
		return fmt.Errorf("streams: accept a restore: %w", err)
	}
	for _, st := range streams {
		delete(s.marks.byStream, st)
	}
	return nil
}
