package logmap

import (
	"errors"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/segment"
)

// walk takes the groups of h up to limit, and goes on after damage. It sets s.Used to the end of the
// last group.
func (m *mapper) walk(h *logdir.Head, s *picture.Segment, limit int64) error {
	sc := &m.scanner
	sc.Start(&h.File, limit)
	sc.Between(m.next, 0)
	s.Used = segment.HeaderSize
	m.covered = 0
	defer m.takeLoose(s)
	for {
		switch sc.Next() {
		case segment.StepGroup:
			if err := m.ctx.Err(); err != nil {
				return err
			}
			m.bar.At(m.done + sc.GroupOff())
			if sc.Group().Kind == segment.KindSeal {
				s.State = logdir.Sealed
				s.Durable = sc.GroupOff()
				s.Used = h.Size
				s.Last = uint64(sc.Group().Base - 1)
				return nil
			}
			m.takeGroup(s)
		case segment.StepFrame:
			m.takeRecord(s)
		default:
			stoppedAt := limit
			var invalid *segment.CorruptError
			if err := sc.Err(); errors.As(err, &invalid) {
				stoppedAt = invalid.Offset
			} else if err != nil {
				return err
			}
			if !m.damaged && h.PassDropped(sc) {
				continue
			}
			if !m.damaged {
				return nil
			}
			on := sc.Resume()
			if on {
				m.endDamage(s, stoppedAt, sc.Off())
			} else if h.End != nil {
				m.endDamage(s, stoppedAt, limit)
			}
			if !on {
				return nil
			}
		}
	}
}

func (m *mapper) takeGroup(s *picture.Segment) {
	m.takeLoose(s)
	g, off := m.scanner.Group(), m.scanner.GroupOff()
	m.covered = min(off+g.Length, m.scanner.Limit())
	s.Used = m.covered
	s.Durable = max(s.Durable, g.Durable)
	if g.Records == 0 {
		return
	}
	s.AddGroup(picture.Group{Offset: off, Size: g.Length, First: uint64(g.Base), Records: uint64(g.Records)})
	if s.State != logdir.Dead && uint64(g.End()) > m.log.First {
		m.records.Add(uint64(g.Records))
	}
}

func (m *mapper) takeRecord(s *picture.Segment) {
	f := m.scanner.Frame()
	if f.LSN == 0 {
		return
	}
	lsn := uint64(f.LSN)
	if s.First == 0 {
		s.First = lsn
	}
	s.Last = lsn
	s.Records++
	if f.Off >= m.covered {
		if m.loose.Records == 0 {
			m.loose = picture.Group{Offset: f.Off, First: lsn}
		}
		m.loose.Records++
		m.loose.Size = f.End() - m.loose.Offset
	}
	switch {
	case s.State == logdir.Dead:
	case lsn < m.log.First:
		s.Live = f.End()
	default:
		m.sizes.Add(uint64(len(f.Data)))
	}
}

// takeLoose adds the records that follow a damaged header as one group.
func (m *mapper) takeLoose(s *picture.Segment) {
	if m.loose.Records > 0 {
		s.AddGroup(m.loose)
		s.Used = max(s.Used, m.loose.Offset+m.loose.Size)
	}
	m.loose = picture.Group{}
}
