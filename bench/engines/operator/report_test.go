package operator

import (
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/wal"
)

// This file has all that the test knows about walctl's output. That is the objects of -json, without their sentences.

// A report is the output of verify or repair.
type report struct {
	verdict verdict
	isLast  bool   // nothing follows the verdict
	missing []span // in the log, and in its streams
	choices []choice
	taken   *choice

	repaired bool // repair has made a change that loses nothing
}

type verdict struct{ Verdict, Why, Starts string }

// A choice is one thing that the operator can do.
type choice struct {
	Step        string `json:"choice"`
	If, Dangers []caveat
	Kept        []span `json:"keeps_records"`
	Lost        []span `json:"loses_records"`
	Command     []string
}

type caveat struct {
	ID  string
	LSN wal.LSN
}

func (c choice) warns(ids ...string) bool {
	return slices.ContainsFunc(c.Dangers, func(d caveat) bool { return slices.Contains(ids, d.ID) })
}

// isLossless reports whether the command is said to lose nothing.
func (c choice) isLossless() bool { return c.Step == "repair" || c.Step == "from" || c.Step == "keys" }

var placeholders = map[string]func() string{
	"COPY": func() string { return copyDir },
	"FILE": func() string { return keyFile },
}

// args returns the command without the name of the program, and with the operator's paths.
func (c choice) args() (args []string) {
	for _, word := range c.Command[1:] {
		if path, ok := placeholders[word]; ok {
			word = path()
		}
		args = append(args, word)
	}
	return args
}

// A span is a range of records.
type span struct {
	Stream string
	First  wal.LSN
	Last   *wal.LSN // nil: it has no end
}

// lostAndFound begins the name of a stream that has lost its own.
const lostAndFound = "lost+found"

func (s span) has(lsn wal.LSN) bool { return s.First <= lsn && (s.Last == nil || lsn <= *s.Last) }

// parseReport reads the standard output of walctl.
func parseReport(text string) (r report, err error) {
	objects := json.NewDecoder(strings.NewReader(text))
	for {
		var object json.RawMessage
		if err := objects.Decode(&object); err != nil {
			if err == io.EOF {
				err = nil
			}
			return r, err
		}
		if err := r.add(object); err != nil {
			return r, err
		}
	}
}

func (r *report) add(object []byte) error {
	var o struct {
		Verdict, Choice, Damage, Action, Cause string
		Taken                                  *choice
	}
	err := json.Unmarshal(object, &o)
	r.isLast = o.Verdict != ""
	switch {
	case err != nil:
	case o.Verdict != "":
		err = json.Unmarshal(object, &r.verdict)
	case o.Taken != nil:
		r.taken = o.Taken
	case o.Choice != "":
		r.choices = append(r.choices, choice{})
		err = json.Unmarshal(object, &r.choices[len(r.choices)-1])
	case o.Action != "":
		r.repaired = true
	case o.Damage != "":
		r.missing = append(r.missing, span{})
		err = json.Unmarshal(object, &r.missing[len(r.missing)-1])
	case o.Cause != "":
		var cost struct {
			Stream string
			Lost   [2]wal.LSN
		}
		err = json.Unmarshal(object, &cost)
		r.missing = append(r.missing, span{cost.Stream, cost.Lost[0], &cost.Lost[1]})
	}
	return err
}
