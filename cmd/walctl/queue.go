package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file recognizes the log of package queue, for the commands that work on any log.

func isLedger(meta recovery.Piece) bool {
	return queuefmt.IsLedger(codec.Visible(meta.Codec, meta.Data))
}

// isQueue reports whether the log in dir is a queue. The log may be damaged, and plan may be nil.
func (t *tool) isQueue(dir string, plan *recovery.Plan) bool {
	if plan != nil && plan.Refusal() == nil {
		return queuefmt.IsLedger(visibleMeta(plan))
	}
	return isLedger(t.oldestMeta(dir))
}

// refuseQueue returns an error if dir has a queue. remedy says what to do instead of the command.
func (t *tool) refuseQueue(command, dir, remedy string) error {
	if !t.isQueue(dir, nil) {
		return nil
	}
	return fmt.Errorf("%s: %s has a queue: %s", command, dir, remedy)
}

// ownerRefusal returns an error if plan has a machine or a queue that does not open, although the log does.
func ownerRefusal(plan *recovery.Plan) (advice string, err error) {
	if !queuefmt.IsLedger(visibleMeta(plan)) {
		return restoreAdvice, machineGap(plan)
	}
	err = checkLedger(visibleMeta(plan), plan.Report.Last)
	if errors.Is(err, segment.ErrVersion) { // only a newer walctl can judge it
		return "", nil
	}
	return "Restore the queue from a backup or an archive", err
}

// checkLedger returns an error unless a queue opens with that meta and that last record.
func checkLedger(meta []byte, last segment.LSN) error {
	ledger, err := queuefmt.ParseLedger(meta)
	if err != nil {
		return err
	}
	if ledger.Reach() > last {
		return fmt.Errorf("a consumer has got item %d, but the queue ends at %d", ledger.Reach(), last)
	}
	return nil
}

const lostSaveNote = "Its newest save may be lost. Items may then come again, and consumers may be missing."

// queueAdvice says what is left to do for a damaged queue, after the advice for any log.
func (l loss) queueAdvice() []string {
	lines := []string{"To make a sound queue of OUT, with the same IDs and consumers: walctl import OUT NEW"}
	if err := l.passing.Refusal(); err != nil {
		return append(lines, "As it is, the queue does not open: "+plain(err))
	}
	lines = append(lines,
		"The queue also opens as it is. Its consumers then pass the damaged items for good, so try a repair first.")
	if l.passing.Report.MetaUnknown {
		lines = append(lines, lostSaveNote)
	}
	if l.passing.Report.EndUnknown {
		lines = append(lines, fmt.Sprintf("Items after %d may be lost uncounted, and new items get their IDs.", l.passing.Report.Last))
	}
	return lines
}

// itemOf splits a record of a queue.
func itemOf(record []byte) (put time.Time, data []byte, err error) {
	put, data, ok := queuefmt.ParseItem(record)
	if !ok {
		return put, nil, fmt.Errorf("%w: the record is too short for an item", segment.ErrCorrupt)
	}
	return put.UTC(), data, nil
}

func ledgerText(l queuefmt.Ledger) string {
	text := fmt.Sprintf("the queue needs the items from %d on", l.Front)
	for _, c := range l.Consumers {
		text += fmt.Sprintf("; %q gets %d next, %d pending", c.Name, c.Next, len(c.Pending))
	}
	return text + "\n"
}

type isQueueLine struct {
	_     struct{} `doc:"only for a queue"`
	Queue bool     `json:"queue" doc:"true"`
}

func (isQueueLine) String() string { return "\na queue: \"walctl consumers\" shows its backlog\n" }
