package main

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// groupPrinter is dump -groups. It prints the bytes of each file as package segment decodes them, up to the first
// that do not verify.
type groupPrinter struct {
	out      printer
	survey   *logdir.Survey
	from, to segment.LSN // to 0: to the end
	left     int         // records still to print; negative: all
	format   dataFormat
}

// printAll prints all files.
func (p *groupPrinter) printAll() error {
	s := p.survey
	if !s.Single {
		if err := p.out.put(logOf(s)); err != nil {
			return err
		}
	}
	for at, h := range s.Segments {
		if p.left == 0 {
			break
		}
		if at+1 < len(s.Segments) && h.End != nil && h.End.Last < p.from {
			continue
		}
		if err := p.segment(h); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err // a segment that a writer has removed is no error
		}
	}
	return nil
}

func (p *groupPrinter) segment(h *logdir.Head) error {
	if err := p.out.put(headOf(h)); err != nil || h.HeaderErr != nil {
		return err
	}
	file, err := p.survey.Open(h)
	if err != nil {
		return err
	}
	defer file.Close()
	var sc segment.Scanner
	sc.Start(&h.File, h.Size)
	if done, err := p.walk(&sc, h); done || err != nil {
		return err
	}
	rest, claims, err := recovery.ReadRest(&h.File, h.Size, &sc)
	if err != nil {
		return err
	}
	return p.out.put(restOf(h, sc.Stop(), rest, claims))
}

// walk prints groups and frames. It returns true when it has printed the last record that the flags
// ask for.
func (p *groupPrinter) walk(sc *segment.Scanner, h *logdir.Head) (done bool, err error) {
	for {
		switch sc.Next() {
		case segment.StepEnd:
			return false, nil
		case segment.StepGroup:
			g := sc.Group()
			if p.left == 0 || p.to != 0 && g.Base > p.to {
				p.left = 0
				return true, nil
			}
			if p.from != 0 && g.End() <= p.from {
				if g.Kind < 128 {
					sc.SkipGroup()
				}
				continue
			}
			err = p.out.put(groupOf(sc.GroupOff(), g, h))
		case segment.StepFrame:
			f := *sc.Frame()
			if f.LSN != 0 && f.LSN < p.from {
				continue
			}
			if f.LSN != 0 && (p.left == 0 || p.to != 0 && f.LSN > p.to) {
				p.left = 0
				return true, nil
			}
			err = p.frame(f, h, sc.NextLSN())
			if f.LSN != 0 && p.left > 0 {
				p.left--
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

func headOf(h *logdir.Head) segmentHead {
	l := segmentHead{Segment: h.ID, Path: h.Path, Size: h.Size}
	if h.HeaderErr != nil {
		l.Error = h.HeaderErr.Error()
		return l
	}
	l.Log = h.Header.Log.String()
	l.Salt = fmt.Sprintf("%016x", h.Header.Salt)
	l.Unit = h.Header.Unit
	l.Created = words.Time(h.Header.Created)
	l.Made = h.Header.Size
	pin := h.First.Prev
	l.Follows = pin.ID
	l.EndsAt = pin.Length
	l.EndsLSN = uint64(pin.Last)
	return l
}

func (l segmentHead) String() string {
	if l.Error != "" {
		return fmt.Sprintf("segment %d, %s: %d bytes: %s\n", l.Segment, l.Path, l.Size, l.Error)
	}
	return fmt.Sprintf("segment %d, %s: %d bytes, log %s, salt %s, unit %d, created %s with %d bytes\n",
		l.Segment, l.Path, l.Size, l.Log, l.Salt, l.Unit, l.Created, l.Made)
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

func groupOf(off int64, g segment.Group, h *logdir.Head) groupLine {
	kinds := map[segment.Kind]string{segment.KindGroup: "group", segment.KindOpening: "opening",
		segment.KindMark: "mark", segment.KindSeal: "seal"}
	name, ok := kinds[g.Kind]
	if !ok {
		name = fmt.Sprintf("group of kind %d", g.Kind)
	}
	l := groupLine{Group: name, Offset: off, Base: g.Base, Frames: g.Frames, Records: g.Records, Length: g.Length,
		Watermark: g.Durable, Clean: g.Flags&segment.FlagClean != 0}
	if g.Records > 0 { // a group without records loses nothing, so it is never dead
		l.why = deadAt(h, off)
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
		words.Count(l.Frames, "frame"), words.Count(l.Records, "record"), l.Length, l.Watermark, l.why)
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

func restOf(h *logdir.Head, stop segment.Stop, rest recovery.Rest, c segment.Claims) restLine {
	switch {
	case h.End != nil && stop.Off == h.End.Length && c.Zero:
		return restLine{Stop: stop.Off, Is: "end, set by " + endedBy(h)}
	case rest == recovery.RestNone:
		return restLine{Stop: stop.Off, Is: "end of the file"}
	case rest == recovery.RestZeros && h.Header.Reused():
		return restLine{Stop: stop.Off, Is: "zeros; later pages of this recycled file may hold data of an older segment"}
	case rest == recovery.RestZeros:
		return restLine{Stop: stop.Off, Is: "zeros to the end of the file"}
	}
	return restLine{Stop: stop.Off, Is: words.Reason(stop.Err), Invalid: true,
		Used: c.Used, Headers: c.Headers, Watermark: c.Durable, Last: c.Last}
}

func (l restLine) String() string {
	if !l.Invalid {
		return fmt.Sprintf("  %d %s\n", l.Stop, l.Is)
	}
	s := fmt.Sprintf("  %d stop: %s\n", l.Stop, l.Is) +
		fmt.Sprintf("    after that: data up to %d, %s", l.Used, words.Count(l.Headers, "valid group header"))
	if l.Headers > 0 {
		s += fmt.Sprintf(", highest watermark %d, highest LSN %d", l.Watermark, l.Last)
	}
	return s + "\n"
}

// deadAt returns ", dead" and the reason if h is no part of the log from off on.
func deadAt(h *logdir.Head, off int64) string {
	switch {
	case h.Foreign:
		return ", dead: the segment does not belong here"
	case h.Dead:
		return ", dead: the segment is not part of the log any more"
	case !h.EndsBefore(off):
		return ""
	}
	return fmt.Sprintf(", dead: %s ends this one at %d", endedBy(h), h.End.Length)
}

// endedBy returns the name of the segment or the file that ends h.
func endedBy(h *logdir.Head) string {
	if h.EndedBy == 0 {
		return segment.FrontName
	}
	return fmt.Sprintf("segment %d", h.EndedBy)
}

// frame prints f. With -json it prints only records and metas: the other lines say the rest.
func (p *groupPrinter) frame(f segment.Frame, h *logdir.Head, next segment.LSN) error {
	why := deadAt(h, f.Off)
	switch f.Type {
	case segment.TypeRecord:
		return p.out.put(recordLine{LSN: f.LSN, Data: nonNil(f.Data), More: f.More, Offset: f.Off, Codec: f.Codec, Dead: why != "",
			format: p.format, why: why})
	case segment.TypeMeta:
		return p.out.put(metaLine{Meta: nonNil(f.Data), Next: next, More: f.More, Offset: f.Off, Codec: f.Codec, format: p.format,
			why: why})
	case logdir.TypeOpening:
		p.out.say("%sopening%s: %s", at(f.Off), moreText(f.More), openingText(h))
	case logdir.TypeSeal:
		p.out.say("%sseal: the segment ends before this group", at(f.Off))
	case logdir.TypeIndex:
		p.out.say("%sindex, %s", at(f.Off), words.Count(len(f.Data), "byte"))
	default:
		p.out.say("%sframe of type %d%s, %s", at(f.Off), f.Type, moreText(f.More), words.Count(len(f.Data), "byte"))
	}
	return nil
}

// openingText returns the contents of the opening frame as text.
func openingText(h *logdir.Head) string {
	pin := h.First.Prev
	switch {
	case h.OpeningErr != nil:
		return h.OpeningErr.Error()
	case pin.ID == 0:
		return "follows no segment"
	}
	return fmt.Sprintf("follows segment %d, which ends at %d with LSN %d, durable to %d", pin.ID, pin.Length, pin.Last, pin.Durable)
}
