package main

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/picture"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file has the lines that verify prints.

type verdictLine struct {
	_       struct{}       `doc:"the verdict: first from verify, last from repair"`
	Verdict verify.Verdict `json:"verdict" doc:"sound, degraded, torn, ambiguous, corrupt, unknown or unfinished"`
	Why     string         `json:"why" doc:"the verdict in a sentence"`
	Starts  verify.Outlook `json:"starts" doc:"whether the program starts with the log as it is: yes, no or maybe"`
	Dir     string         `json:"dir" doc:"directory of the log"`
	Log     string         `json:"log,omitempty" doc:"id of the log"`

	*keptRecords // nil: the log is corrupt, or a file cannot be read

	isLast bool // the verdict follows the description of the log
}

type keptRecords struct {
	Segments int         `json:"segments" doc:"segments of the log; if it is corrupt or unknown, this and the next fields are left out"`
	First    segment.LSN `json:"first" doc:"first LSN, or the next one if there is no record"`
	Last     segment.LSN `json:"last" doc:"last LSN that Open would keep; first less one if there is no record"`
	Durable  segment.LSN `json:"durable" doc:"last LSN that the files prove durable"`
}

func newVerdictLine(dir string, v *verify.Result) verdictLine {
	line := verdictLine{Dir: dir, Starts: v.Outlook()}
	line.Verdict, line.Why = v.Verdict()
	if v.Plan == nil {
		return line
	}
	r := v.Plan.Report
	line.Log = r.Log
	if line.Verdict != verify.Corrupt {
		line.keptRecords = &keptRecords{r.Segments, r.First, r.Last, r.Durable}
	}
	return line
}

func (l verdictLine) String() string {
	verdict := fmt.Sprintf("%s: %s\n", l.Verdict, l.Why)
	if l.isLast {
		return l.aboutLog() + verdict
	}
	return verdict + l.aboutLog()
}

func (l verdictLine) aboutLog() string {
	if l.Log == "" {
		return ""
	}
	s := fmt.Sprintf("log %s in %s", l.Log, l.Dir)
	if l.keptRecords != nil {
		s += ": " + recordsIn(l.First, l.Last, l.Segments)
		if l.First <= l.Last {
			s += fmt.Sprintf(", known to be durable up to %d", l.Durable)
		}
	}
	return s + "\n"
}

type damageLine struct {
	_        struct{}     `doc:"damage"`
	Damage   string       `json:"damage" doc:"what does not verify, or what is missing"`
	Path     string       `json:"path" doc:"the file"`
	Offset   int64        `json:"offset" doc:"where, in bytes"`
	First    segment.LSN  `json:"first" doc:"LSN of the first lost record, or of the next one if none is lost"`
	Last     *segment.LSN `json:"last" doc:"LSN of the last lost record; first less one if none is lost; null if it is not known"`
	Stored   string       `json:"stored,omitempty" doc:"checksum in the file, in hexadecimal"`
	Computed string       `json:"computed,omitempty" doc:"checksum that its bytes have"`
}

func damageOf(p recovery.Piece) damageLine {
	d := damageLine{Damage: p.Why.Error(), Path: p.Path, Offset: p.Offset, First: p.LSN}
	if p.Last != recovery.Unknown {
		d.Last = &p.Last
	}
	var hole *segment.UnreadableError
	if errors.As(p.Why, &hole) {
		d.Damage = words.Reason(hole)
		d.Offset = hole.Offset
	}
	var at *segment.CorruptError
	if errors.As(p.Why, &at) {
		d.Damage = at.Reason
		if at.Stored != at.Computed {
			d.Stored = fmt.Sprintf("%016x", at.Stored)
			d.Computed = fmt.Sprintf("%016x", at.Computed)
		}
	}
	return d
}

func (d damageLine) String() string {
	last := recovery.Unknown
	if d.Last != nil {
		last = *d.Last
	}
	s := words.Gap(recovery.Piece{LSN: d.First, Last: last}) + ": "
	if d.Path != "" {
		s += fmt.Sprintf("%s at %d: ", d.Path, d.Offset)
	}
	s += d.Damage
	if d.Stored != "" {
		s += fmt.Sprintf(" %s, want %s", d.Stored, d.Computed)
	}
	if last < d.First && d.Damage == "the file is missing" { // it had records, so others have their LSNs
		s += "; records that were truncated may be back before it"
	}
	return s + "\n"
}

type degradedLine struct {
	_        struct{} `doc:"damage that costs no record"`
	Degraded string   `json:"degraded" doc:"what does not verify"`
	Path     string   `json:"path" doc:"the file"`
	Offset   int64    `json:"offset" doc:"where, in bytes"`
	Repair   string   `json:"repair" doc:"what \"walctl repair\" does"`
}

func (d degradedLine) String() string {
	return fmt.Sprintf("%s at %d: %s: \"walctl repair\" would %s\n", d.Path, d.Offset, d.Degraded, d.Repair)
}

type noteLine struct {
	_    struct{} `doc:"anything else, for people"`
	Note string   `json:"note" doc:"a sentence"`
}

func (n noteLine) String() string { return n.Note + "\n" }

type costLine struct {
	_ struct{} `doc:"records of a stream that cannot be read"`
	picture.Name
	Lost [2]segment.LSN `json:"lost" doc:"LSNs of the first and the last one, in the stream"`
	Why  string         `json:"cause" doc:"the error of the first one"`
}

func (l costLine) String() string {
	return fmt.Sprintf("lost in stream %q: %s\n", l.Text, words.Range(l.Lost))
}

type choiceLine struct {
	_ struct{} `doc:"one thing that you can do; the safest comes first"`
	verify.Choice

	number int
}

func (l choiceLine) String() string {
	s := fmt.Sprintf("%d. %s\n", l.number, l.Does)
	for _, condition := range l.If {
		s += labelled("Only if", condition.Text)
	}
	return s + costOf(l.Choice) + labelled("In", l.In) + labelled("Run", shellquote.Command(l.Command)) + "\n"
}

func costOf(c verify.Choice) string {
	s := labelled("Keeps", c.Keeps) + labelled("Loses", c.Loses)
	for _, danger := range c.Dangers {
		s += labelled("Danger", danger.Text)
	}
	return s
}

// labelled returns a line of a choice, or nothing if text is empty.
func labelled(label, text string) string {
	if text == "" {
		return ""
	}
	return fmt.Sprintf("   %-8s %s\n", label+":", text)
}
