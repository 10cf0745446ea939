package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// A child adds these lines to its [judge.Report].
const (
	reopenedLine = "reopened" // the log was closed and opened again
	fullLine     = "full"     // the disk was full for a time
	sampleLine   = "sample"   // the values of a sample follow
	closedLine   = "closed"   // the log was closed, and the process ends
)

// account holds all that the children have reported about one log.
type account struct {
	model *judge.Model

	job    soakJob // of the current child
	closed bool    // that child has closed the log

	// In all rounds:
	episodes int // times that the disk was full
	reopened int
	samples  []sample
}

func newAccount(job soakJob) *account { return &account{job: job, model: judge.NewModel(1)} }

// beginRound prepares the job of the next child.
func (a *account) beginRound(policy wal.SyncPolicy) {
	a.job.Round++
	a.job.Sync = policy
	a.closed = false
}

// note reads one line of a report.
func (a *account) note(line string) error {
	word, rest, _ := strings.Cut(line, " ")
	switch word {
	case reopenedLine:
		a.reopened++
	case fullLine:
		a.episodes++
	case closedLine:
		a.closed = true
	case sampleLine:
		var s sample
		if _, err := fmt.Sscan(rest, &s[0], &s[1], &s[2], &s[3], &s[4]); err != nil {
			return fmt.Errorf("report %q: %w", line, err)
		}
		a.samples = append(a.samples, s)
	default:
		return a.model.Line(line)
	}
	return nil
}

// check judges the log. In every other round it only reads, so the next child recovers the log.
func (a *account) check() error {
	l, err := wal.Open(a.job.Log, &wal.Options{SegmentSize: segmentSize, MustExist: true, ReadOnly: a.job.Round%2 == 0})
	if err != nil {
		return err
	}
	err = a.model.Check(l, judge.ProcessEnded)
	return errors.Join(err, l.Close())
}
