package recovery

import "slices"

// This file examines a checkpoint: a copy of a log that no writer has opened yet. FRONT says where
// it ends, and everything before that is durable. So no crash explains damage, and nothing is cut
// or rewritten.

// judgeCheckpoint judges the segments of a checkpoint, newest first. live has the ids from the
// oldest one on. The recovery removes those after the end, except for a [Surplus].
func (p *Plan) judgeCheckpoint(live []uint64) error {
	end := p.Front.End
	p.Renew = true
	live = p.removeAfter(end.ID, live)
	if end.ID == 0 {
		return nil
	}
	c, err := p.openEarlier(end, true)
	if c == nil {
		return err
	}
	w := &descent{Plan: p, at: c, chain: []uint64{end.ID}, proved: true}
	defer func() { w.at.close() }()
	if p.cfg.Full {
		p.ahead.begin(c)
		defer p.ahead.end()
	}
	s, err := c.scan(&end)
	if err != nil {
		return err
	}
	p.judgeEnd(s)
	_, err = w.descend(live)
	return err
}

// judgeEnd makes s, which ends at the end of the checkpoint, the last segment.
func (p *Plan) judgeEnd(s *Scan) action {
	f := s.earlierFacts(true)
	what := p.decide(f, s.damage(f))
	p.Last, p.Report.Durable, p.Report.LostTo = s, s.Durable, s.pin.Last
	return what
}

// removeAfter plans the removal of the segments of live whose ids are above end. It returns the
// others.
func (p *Plan) removeAfter(end uint64, live []uint64) []uint64 {
	at, _ := slices.BinarySearch(live, end+1)
	for _, id := range slices.Backward(live[at:]) {
		p.remove(id)
	}
	return live[:at]
}

// endAtFront ends a point-in-time recovery of a checkpoint in at, the last segment.
func (s *salvage) endAtFront(at *candidate) error {
	end := s.Front.End
	scan, err := at.scan(&end)
	if err != nil {
		return err
	}
	if s.judgeEnd(scan) != actKeep {
		s.accept(scan, actRewriteAndCut)
	}
	s.Renew = true
	return nil
}
