package logmap

import (
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// addSegments adds all files of the survey, and the missing ones between them.
func (m *mapper) addSegments(show progress.Display) error {
	for _, h := range m.survey.Segments {
		m.log.Size += h.Size
	}
	m.bar = show.Start("draw", m.log.Size)
	defer m.bar.End()
	for i, h := range m.survey.Segments {
		m.addMissing(i)
		err := m.add(h)
		switch {
		case errors.Is(err, fs.ErrNotExist): // a writer has removed it
		case m.ctx.Err() != nil:
			return m.ctx.Err()
		case err != nil && m.verified.ReadErr == nil:
			return err
		}
		m.done += h.Size
	}
	return nil
}

// add reads the segment h.
func (m *mapper) add(h *logdir.Head) error {
	var s picture.Segment
	if found := m.rescued.headless[filepath.Base(h.Path)]; found != nil {
		s = *found
	}
	s.ID = h.ID
	s.File = filepath.Base(h.Path)
	s.Size = h.Size
	s.Used = h.Size
	if h.HeaderErr != nil || h.Foreign {
		s.State = logdir.Foreign
		if !h.Foreign {
			s.State = logdir.StateOf(h.HeaderErr)
		}
		m.log.Segments = append(m.log.Segments, s)
		m.addHeader(h, &s)
		m.next = 0
		return nil
	}
	file, err := m.survey.Open(h)
	if err != nil {
		return err
	}
	defer file.Close()
	s.Created = time.Unix(0, h.Header.Created).UTC()
	err = m.read(h, &s)
	if err != nil && m.verified.ReadErr == nil {
		return err
	}
	if err != nil {
		s.State = logdir.Unreadable
	}
	m.log.Segments = append(m.log.Segments, s)
	return err
}

// read reads the groups of h, and what follows them.
func (m *mapper) read(h *logdir.Head, s *picture.Segment) error {
	if h.OpeningErr != nil {
		extent, err := h.Extent()
		s.Used = extent.Used
		if err != nil {
			return err
		}
		if extent.Unused {
			s.State = logdir.Ready
			return nil
		}
		s.State = logdir.StateOf(h.OpeningErr)
		if !m.damaged {
			m.addTail(s)
			return nil
		}
	} else {
		s.State = logdir.Active
		s.First = uint64(h.First.Base)
		s.Last = uint64(h.First.Base - 1)
	}
	if h.Dead {
		s.State = logdir.Dead
	} else if h.Parted {
		s.State = logdir.Parted
	}
	limit := h.Size
	if h.End != nil {
		limit = min(limit, h.End.Length)
		s.Durable = h.End.Durable
	} else if plan := m.survey.Plan; plan != nil && plan.Last != nil && plan.Last.ID == h.ID {
		last := plan.Last
		s.Durable = last.Proved
		if !m.damaged {
			limit = min(limit, last.End) // a writer may have written more meanwhile
		}
	}
	if err := m.walk(h, s, limit); err != nil {
		return err
	}
	m.next = segment.LSN(s.Last + 1)
	if h.End != nil {
		return m.readEnd(h, s)
	}
	m.addTail(s)
	return nil
}

// readEnd reads what follows the end of h that the next segment names.
func (m *mapper) readEnd(h *logdir.Head, s *picture.Segment) error {
	_, _, sealed, err := h.ReadSeal(h.End.Length, h.Size)
	if err != nil {
		return err
	}
	surplus, err := h.Surplus()
	if err != nil {
		return err
	}
	unit := h.Header.Unit
	s.Used = min(h.Size, (h.End.Length+surplus+unit-1)/unit*unit)
	s.Last = uint64(h.End.Last)
	m.next = h.End.Last + 1
	state := logdir.Ended
	if sealed {
		state = logdir.Sealed
		s.Durable = h.End.Length
	} else if surplus > 0 {
		s.End = h.End.Length
	}
	if s.State != logdir.Dead {
		s.State = state
	}
	return nil
}

// addTail adds what an interrupted write has left in s, if there is anything.
func (m *mapper) addTail(s *picture.Segment) {
	if m.damaged {
		return
	}
	r := m.verified.Plan.Report
	if r.CutPath == "" || filepath.Base(r.CutPath) != s.File {
		return
	}
	f := picture.Finding{Kind: picture.KindTorn, File: s.File, Offset: r.CutAt, End: r.CutAt + r.CutBytes,
		Why: "a crash interrupted this write"}
	if r.Tail == recovery.TailAmbiguous {
		f.Kind = picture.KindAmbiguous
		f.Why = "a crash interrupted this write, or it was damaged later; nothing says whether it was durable"
	}
	if r.LostFrom <= r.LostTo {
		f.First, f.Last = uint64(r.LostFrom), uint64(r.LostTo)
	}
	s.Used = max(s.Used, f.End)
	m.log.Find(f)
}
