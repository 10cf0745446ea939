package main

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file prints how the records lie in the files: dump -groups.

// layout prints all files of s.
func (d *dumper) layout(s *survey) error {
	if !s.single {
		if err := d.put(logOf(s)); err != nil {
			return err
		}
	}
	for at, p := range s.segments {
		if d.left == 0 {
			break
		}
		if at+1 < len(s.segments) && p.end != nil && p.end.Last < d.from {
			continue
		}
		if err := d.segment(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err // a segment that a writer has removed is no error
		}
	}
	return nil
}

func (d *dumper) segment(p *segmentFile) error {
	if err := d.put(headOf(p)); err != nil || p.headerErr != nil {
		return err
	}
	file, err := d.fsys.Open(p.Path, vfs.ReadOnly)
	if err != nil {
		return err
	}
	defer file.Close()
	p.ReaderAt = file
	var sc segment.Scanner
	sc.Start(&p.File, p.size)
	if done, err := d.walk(&sc, p); done || err != nil {
		return err
	}
	stop := sc.Stop()
	if stop.Kind == segment.StopRead {
		return fmt.Errorf("%s: at %d: %w", p.Path, stop.Off, stop.Err)
	}
	c, err := new(segment.Scanner).Claims(&p.File, stop.Off, p.size)
	if err != nil {
		return err
	}
	_, inside := sc.GroupEnd()
	rest := restLine{Stop: stop.Off}
	switch {
	case p.end != nil && stop.Off == p.end.Length && c.Zero:
		rest.Is = "end, set by " + p.endedBy()
	case stop.Kind == segment.StopLimit:
		rest.Is = "end of the file"
	case c.Zero && stop.Kind == segment.StopInvalid && sc.Off() == stop.Off && !inside:
		rest.Is = "zeros to the end of the file"
		if p.Header.Reused() {
			rest.Is = "zeros; later pages of this recycled file may hold data of an older segment"
		}
	default:
		rest.Is, rest.Invalid = reason(stop.Err), true
		rest.Used, rest.Headers, rest.Watermark, rest.Last = c.Used, c.Headers, c.Durable, c.Last
	}
	return d.put(rest)
}

// walk prints groups and frames. It returns true when it has printed the last record that the flags
// ask for.
func (d *dumper) walk(sc *segment.Scanner, p *segmentFile) (done bool, err error) {
	for {
		switch sc.Next() {
		case segment.StepEnd:
			return false, nil
		case segment.StepGroup:
			g := sc.Group()
			if d.left == 0 || d.to != 0 && g.Base > d.to {
				d.left = 0
				return true, nil
			}
			if d.from != 0 && g.End() <= d.from {
				if g.Kind < 128 {
					sc.SkipGroup()
				}
				continue
			}
			err = d.put(groupOf(sc.GroupOff(), g, p))
		case segment.StepFrame:
			f := *sc.Frame()
			if f.LSN != 0 && f.LSN < d.from {
				continue
			}
			if f.LSN != 0 && (d.left == 0 || d.to != 0 && f.LSN > d.to) {
				d.left = 0
				return true, nil
			}
			err = d.frame(f, p, sc.NextLSN())
			if f.LSN != 0 && d.left > 0 {
				d.left--
			}
		}
		if err != nil {
			return true, err
		}
	}
}

// segmentHead is the first line of a segment.
type segmentHead struct {
	_       struct{} `doc:"with -groups: a segment; its groups and records follow"`
	Segment uint64   `json:"segment" doc:"its number"`
	Path    string   `json:"path" doc:"its file"`
	Size    int64    `json:"size" doc:"bytes of the file"`
	Error   string   `json:"error,omitempty" doc:"why its header cannot be read; then the fields below are left out"`
	Log     string   `json:"log,omitempty" doc:"id of the log"`
	Salt    string   `json:"salt,omitempty" doc:"random number of the segment, in hexadecimal"`
	Unit    int64    `json:"unit,omitempty" doc:"each group begins at a multiple of it, in bytes"`
	Created string   `json:"created,omitempty" doc:"when the file was made"`
	Made    int64    `json:"created_size,omitempty" doc:"bytes that the file had then"`
	Follows uint64   `json:"follows,omitempty" doc:"number of the segment before it; left out: there is none, or it is not known"`
	EndsAt  int64    `json:"follows_end,omitempty" doc:"where that segment ends, in bytes"`
	EndsLSN uint64   `json:"follows_last,omitempty" doc:"its last record"`
}

func headOf(p *segmentFile) segmentHead {
	h := segmentHead{Segment: p.id, Path: p.Path, Size: p.size}
	if p.headerErr != nil {
		h.Error = plain(p.headerErr)
		return h
	}
	h.Log, h.Salt, h.Unit = p.Header.Log.String(), fmt.Sprintf("%016x", p.Header.Salt), p.Header.Unit
	h.Created, h.Made = stamp(p.Header.Created), p.Header.Size
	pin := p.First.Prev
	h.Follows, h.EndsAt, h.EndsLSN = pin.ID, pin.Length, uint64(pin.Last)
	return h
}

func (h segmentHead) String() string {
	if h.Error != "" {
		return fmt.Sprintf("segment %d, %s: %d bytes: %s\n", h.Segment, h.Path, h.Size, h.Error)
	}
	return fmt.Sprintf("segment %d, %s: %d bytes, log %s, salt %s, unit %d, created %s with %d bytes\n",
		h.Segment, h.Path, h.Size, h.Log, h.Salt, h.Unit, h.Created, h.Made)
}

type groupLine struct {
	_         struct{}    `doc:"with -groups: a group; its records follow"`
	Group     string      `json:"group" doc:"its kind: group, opening, mark or seal"`
	Offset    int64       `json:"offset" doc:"where it begins in the file, in bytes"`
	Base      segment.LSN `json:"next" doc:"number of its first record or, if it has none, of the next one"`
	Frames    uint32      `json:"frames" doc:"how many frames it has; each record and each meta is a frame"`
	Records   uint32      `json:"records" doc:"how many of them are records"`
	Length    int64       `json:"size" doc:"bytes of the group"`
	Watermark int64       `json:"watermark" doc:"how many bytes of the file were durable before the group"`
	Clean     bool        `json:"clean_close,omitempty" doc:"true: the log was closed after it"`
	Dead      bool        `json:"dead,omitempty" doc:"true: it is not part of the log any more"`

	why string // it is dead
}

func groupOf(off int64, g segment.Group, p *segmentFile) groupLine {
	kinds := map[segment.Kind]string{segment.KindGroup: "group", segment.KindOpening: "opening",
		segment.KindMark: "mark", segment.KindSeal: "seal"}
	name, ok := kinds[g.Kind]
	if !ok {
		name = fmt.Sprintf("group of kind %d", g.Kind)
	}
	l := groupLine{Group: name, Offset: off, Base: g.Base, Frames: g.Frames, Records: g.Records, Length: g.Length,
		Watermark: g.Durable, Clean: g.Flags&segment.FlagClean != 0}
	if g.Records > 0 { // a group without records loses nothing, so it is never dead
		l.why = p.deadAt(off)
		l.Dead = l.why != ""
	}
	return l
}

func (l groupLine) String() string {
	name := l.Group
	if l.Clean {
		name += " of a clean close"
	}
	return fmt.Sprintf("  %d %s: LSN %d, %s, %s, %d bytes, watermark %d%s\n", l.Offset, name, l.Base,
		count(l.Frames, "frame"), count(l.Records, "record"), l.Length, l.Watermark, l.why)
}

// restLine says what follows the last group.
type restLine struct {
	_         struct{}    `doc:"with -groups: what follows the last valid group of a segment"`
	Stop      int64       `json:"stop" doc:"where that begins, in bytes"`
	Is        string      `json:"is" doc:"what is there"`
	Invalid   bool        `json:"invalid,omitempty" doc:"true: the bytes do not verify: a write was interrupted, or they are damaged"`
	Used      int64       `json:"data_end,omitempty" doc:"then: where the last byte that is not zero ends"`
	Headers   int         `json:"valid_headers,omitempty" doc:"then: how many valid headers of groups follow"`
	Watermark int64       `json:"watermark,omitempty" doc:"then: the highest watermark in these; if it is above stop, durable data is damaged"`
	Last      segment.LSN `json:"last,omitempty" doc:"then: the highest LSN in these"`
}

func (l restLine) String() string {
	if !l.Invalid {
		return fmt.Sprintf("  %d %s\n", l.Stop, l.Is)
	}
	s := fmt.Sprintf("  %d stop: %s\n", l.Stop, l.Is) +
		fmt.Sprintf("    after that: data up to %d, %s", l.Used, count(l.Headers, "valid group header"))
	if l.Headers > 0 {
		s += fmt.Sprintf(", highest watermark %d, highest LSN %d", l.Watermark, l.Last)
	}
	return s + "\n"
}

// deadAt returns ", dead" and the reason if p is no part of the log from off on.
func (p *segmentFile) deadAt(off int64) string {
	switch {
	case p.foreign:
		return ", dead: the segment does not belong here"
	case p.dead:
		return ", dead: the segment is not part of the log any more"
	case p.end == nil || off < p.end.Length:
		return ""
	}
	return fmt.Sprintf(", dead: %s ends this one at %d", p.endedBy(), p.end.Length)
}

// Types of frames. See section 4 of package segment.
const (
	typeOpening segment.Type = 3
	typeSeal    segment.Type = 4
	typeIndex   segment.Type = 5
)

// frame prints f. With -json it prints only records and metas: the other lines say the rest.
func (d *dumper) frame(f segment.Frame, p *segmentFile, next segment.LSN) error {
	why := p.deadAt(f.Off)
	switch f.Type {
	case segment.TypeRecord:
		return d.put(recordLine{LSN: f.LSN, Data: nonNil(f.Data), More: f.More, Offset: f.Off, Codec: f.Codec, Dead: why != "", hex: d.hex, why: why})
	case segment.TypeMeta:
		return d.put(metaLine{Meta: nonNil(f.Data), Next: next, More: f.More, Offset: f.Off, Codec: f.Codec, hex: d.hex, why: why})
	case typeOpening:
		d.say("%sopening%s: %s", at(f.Off), moreText(f.More), p.follows())
	case typeSeal:
		d.say("%sseal: the segment ends before this group", at(f.Off))
	case typeIndex:
		d.say("%sindex, %s", at(f.Off), count(len(f.Data), "byte"))
	default:
		d.say("%sframe of type %d%s, %s", at(f.Off), f.Type, moreText(f.More), count(len(f.Data), "byte"))
	}
	return nil
}

// follows returns the contents of the opening frame as text.
func (p *segmentFile) follows() string {
	pin := p.First.Prev
	switch {
	case p.openingErr != nil:
		return plain(p.openingErr)
	case pin.ID == 0:
		return "follows no segment"
	}
	return fmt.Sprintf("follows segment %d, which ends at %d with LSN %d, durable to %d", pin.ID, pin.Length, pin.Last, pin.Durable)
}
