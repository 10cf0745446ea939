package verify

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/segment"
)

// Step names what a choice does. If repair takes the step, this is also its flag.
type Step string

// The steps.
const (
	Finish    Step = "finish"
	Undo      Step = "undo"
	Repair    Step = "repair"
	From      Step = "from"
	Keys      Step = "keys"
	AskServer Step = "server"
	Rejoin    Step = "rejoin"
	Start     Step = "start"
	Replace   Step = "replace"

	Gaps        Step = "accept-loss"
	Rebuild     Step = "rebuild"
	KeepLater   Step = "keep-later"
	ReuseLSNs   Step = "reuse-lsns"
	DropAll     Step = "drop-all"
	Renumber    Step = "renumber"
	LostChanges Step = "accept-lost-changes"
)

// Choice is one thing that the operator can do about a log. It is a promise:
//
//   - If its conditions hold, the owner opens the result, or a danger says what the owner wants first.
//   - The owner then lacks no record but those that the choice names.
//
// The test in bench/engines/operator takes every choice.
type Choice struct {
	Step    Step     `json:"choice" doc:"finish, undo, repair, from, keys, server, rejoin, start, replace, or the flag of repair that does it"`
	Does    string   `json:"does" doc:"the same in a sentence"`
	If      []Caveat `json:"if,omitempty" doc:"what must hold, each with a text and an id: copy, keys, peers, saved, unreferenced, unread, no-adapter, no-meta, starts or refused"`
	Keeps   string   `json:"keeps,omitempty" doc:"what the log has afterwards"`
	Loses   string   `json:"loses,omitempty" doc:"what it lacks"`
	Kept    []Span   `json:"keeps_records,omitempty" doc:"the records of keeps, if they are known: stream, first and last"`
	Lost    []Span   `json:"loses_records,omitempty" doc:"those of loses; last is null if nothing says where they end"`
	Dangers []Caveat `json:"dangers,omitempty" doc:"what else follows, each with a text and an id"`
	Command []string `json:"command,omitempty" doc:"the words of the one command; COPY and FILE stand for your paths"`
	In      string   `json:"in,omitempty" doc:"the directory in which to run it, if that is not the present one"`

	Consent Consent     `json:"-"` // the flags of Command
	First   segment.LSN `json:"-"` // of the new log, after KeepLater and DropAll
	Refusal error       `json:"-"` // why repair must not take this step; nil: it may

	rank     uint64 // the sound records that it gives up, or one of the last ranks
	unlisted bool   // repair takes the step if it is told to, but offers better ones
}

// Consent is what the operator passes to repair, so that it takes a step that loses something.
type Consent struct {
	Step   Step
	Loss   string // the value of -accept-loss
	Stream string // the value of -stream
}

func (c Consent) flags() (flags []string) {
	if c.Stream != "" {
		flags = append(flags, "-stream", c.streamWord())
	}
	if c.Loss != "" {
		flags = append(flags, "-accept-loss", c.Loss)
	}
	if c.Step != Gaps && c.Step != "" {
		flags = append(flags, "-"+string(c.Step))
	}
	return flags
}

// streamWord puts the name in quotes if a terminal, JSON or [content.StreamName] would change it.
func (c Consent) streamWord() string {
	if quoted := strconv.Quote(c.Stream); quoted != `"`+c.Stream+`"` {
		return quoted
	}
	return c.Stream
}

// String returns the flags.
func (c Consent) String() string { return strings.Join(c.flags(), " ") }

// Caveat is a condition or a danger.
type Caveat struct {
	ID   string      `json:"id"`
	Text string      `json:"text"`
	LSN  segment.LSN `json:"lsn,omitempty"` // that the text names
}

// only adds a condition.
func (c *Choice) only(id string, lsn segment.LSN, format string, args ...any) {
	c.If = append(c.If, Caveat{id, fmt.Sprintf(format, args...), lsn})
}

// warn adds a danger, unless text is empty.
func (c *Choice) warn(id, text string) {
	if text != "" && !slices.ContainsFunc(c.Dangers, func(d Caveat) bool { return d.Text == text }) {
		c.Dangers = append(c.Dangers, Caveat{ID: id, Text: text})
	}
}

// Offered returns the choices that repair lists.
func Offered(choices []Choice) []Choice {
	return slices.DeleteFunc(slices.Clone(choices), func(c Choice) bool { return c.Refusal != nil || c.unlisted })
}
