package recovery

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/segment"
)

// This file finds the records that a checkpoint's directory has outside of the checkpoint. An interrupted
// backup leaves such records. So does an operator who puts the FRONT of a backup into a log, and then they
// have no other copy. The files do not always say which happened, so the recovery deletes none of them.

// Surplus is a file of a checkpoint's directory with records or a newer meta that the checkpoint does not count.
// If it has neither, it cannot be read as a segment of this log, and may have anything.
type Surplus struct {
	Name        string
	First, Last LSN  // of those records; 0: it has none. Without [Config.Full], Last may be too low.
	Meta        bool // it has a newer meta. Without Config.Full, records may hide that.
}

// keepSurplus changes the plan of a checkpoint. If any segment outside of it has a surplus, the recovery sets
// aside all that were ever used: a segment without records still links the others.
func (p *Plan) keepSurplus() {
	var links, holders []step
	kept := map[string]bool{}
	for _, removal := range p.removals {
		id, isSegment := segment.ParseName(removal.name)
		if !isSegment || removal.kind != stepRemove {
			continue
		}
		s, what := p.findSurplus(id, 0)
		kept[s.Name] = what != holdsNothing
		switch what {
		case holdsLink:
			links = append(links, step{kind: stepAside, name: s.Name})
		case holdsSurplus:
			holders = append(holders, step{kind: stepAside, name: s.Name})
			p.Surplus = append(p.Surplus, s)
		}
	}
	if p.mayGoOnAfterEnd() && !slices.Contains(p.quarantine, step{kind: stepAside, name: segment.Name(p.Last.ID)}) {
		end := p.Front.End
		if s, what := p.findSurplus(end.ID, max(end.Length, p.Last.First.Step)); what == holdsSurplus {
			holders = append(holders, step{kind: stepDuplicate, name: s.Name})
			p.Surplus = append(p.Surplus, s)
		}
	}
	if len(holders) == 0 {
		return
	}
	slices.SortFunc(p.Surplus, func(a, b Surplus) int { return strings.Compare(a.Name, b.Name) })
	// The holders go last. So after a crash the next recovery removes no link that they need.
	sync := []step{{kind: stepSyncDir}}
	rest := slices.DeleteFunc(p.removals, func(s step) bool { return kept[s.name] || s.kind == stepSyncDir })
	if len(links) > 0 {
		links = append(links, sync...)
	}
	p.removals = slices.Concat(links, holders, sync, rest)
}

// mayGoOnAfterEnd reports whether the last segment has a group after the end of the checkpoint, except for a seal.
func (p *Plan) mayGoOnAfterEnd() bool {
	s := p.Last
	if s == nil || s.ID != p.Front.End.ID || s.Size <= s.First.Step {
		return false
	}
	return s.claims.Headers > 1 || s.claims.Headers == 1 && !s.claims.Sealed
}

// holding says what a file would be kept for.
type holding uint8

const (
	holdsNothing holding = iota // it was never used, nothing needs it, or it is gone
	holdsLink                   // it has an opening, and no surplus
	holdsSurplus
)

// findSurplus looks at the bytes of segment id from offset from on. A file that cannot be read is a surplus, so
// a bad sector outside of the checkpoint does not keep it from opening.
func (p *Plan) findSurplus(id uint64, from int64) (Surplus, holding) {
	s := Surplus{Name: segment.Name(id)}
	c, err := p.openFile(id)
	defer c.close()
	switch {
	case errors.Is(err, fs.ErrNotExist): // a backup runs
		return s, holdsNothing
	case err != nil || c.headErr != nil:
		return s, holdsSurplus
	case c.openErr != nil:
		claims, err := p.scanner.Claims(&c.File, segment.HeaderSize+segment.GroupHeaderSize, c.Size)
		if err == nil && claims.Headers == 0 {
			return s, holdsNothing
		}
		return s, holdsSurplus
	}
	err = p.scanSurplus(c, from, &s)
	switch {
	case err != nil || s.First != 0 || s.Meta:
		return s, holdsSurplus
	case p.followsEnd(c) && id == p.dir.highest(): // an interrupted Open has begun it
		return s, holdsNothing
	}
	return s, holdsLink
}

// scanSurplus fills in s. It passes damage. The error is one of the file, or a [segment.VersionError].
func (p *Plan) scanSurplus(c *candidate, from int64, s *Surplus) error {
	sc := &p.scanner
	sc.Start(&c.File, c.Size)
	sc.Between(c.First.Base, 0)
	for p.cfg.Full || s.First == 0 {
		switch sc.Next() {
		case segment.StepGroup:
			g := sc.Group()
			if g.Kind == segment.KindSeal {
				return nil
			}
			if g.Records > 0 && sc.GroupOff() >= from { // the header counts, even if its records are damaged
				s.First = cmp.Or(s.First, g.Base)
				s.Last = g.End() - 1
			}
		case segment.StepFrame:
			if f := sc.Frame(); f.Type == segment.TypeMeta && f.Off >= from {
				s.Meta = s.Meta || p.isNewerMeta(c, f.Data)
			}
		default:
			resumed := sc.Resume()
			if resumed {
				continue
			}
			if stop := sc.Stop(); stop.Kind == segment.StopRead || stop.Kind == segment.StopVersion {
				return stop.Err
			}
			return nil
		}
	}
	return nil
}

// isNewerMeta reports whether a meta in c was set after the end of the checkpoint. The segment that follows
// the end repeats the checkpoint's meta, perhaps under another key.
func (p *Plan) isNewerMeta(c *candidate, meta []byte) bool {
	switch {
	case c.ID < p.Front.End.ID:
		return false
	case p.Last == nil || p.Last.Meta == nil:
		return true
	case p.followsEnd(c) && bytes.Equal(meta, c.First.Meta):
		return false
	}
	return !bytes.Equal(meta, p.Last.Meta)
}

// followsEnd reports whether c begins exactly where the checkpoint ends.
func (p *Plan) followsEnd(c *candidate) bool {
	end, prev := p.Front.End, c.First.Prev
	return prev.ID == end.ID && prev.Length == end.Length
}
