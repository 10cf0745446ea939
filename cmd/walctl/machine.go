package main

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file recognizes the log of package machine, and keeps the commands from taking a part of its state.

const (
	restoreAdvice  = "Restore the machine from a backup or an archive"
	timelineAdvice = "If an archive has the lost records, archiving stops. " +
		"Set Options.NewTimeline or -new-timeline to the number in its error."
	newArchiveAdvice = "This log has a new id. If the machine has an archive or a backup, begin a new one."
)

func isMachineRoot(meta recovery.Piece) bool {
	return machinefmt.IsRoot(codec.Visible(meta.Codec, meta.Data))
}

// refuseMachine returns an error if dir has a machine. remedy says what to do instead of the command.
func (t *tool) refuseMachine(command, dir, remedy string) error {
	if !isMachineRoot(t.oldestMeta(dir)) {
		return nil
	}
	return fmt.Errorf("%s: %s has a state machine: %s", command, dir, remedy)
}

// machineGap returns an error if plan has a machine that lacks records.
func machineGap(plan *recovery.Plan) error {
	return machinefmt.Check(visibleMeta(plan), plan.Report.First, plan.Report.Last)
}

// checkRemains returns an error unless a machine can open with what a command leaves of its log.
func checkRemains(meta []byte, first, last segment.LSN) error {
	if !machinefmt.IsRoot(meta) {
		return errors.New("the state machine lacks its meta")
	}
	return machinefmt.Check(meta, first, last)
}

type machineLine struct {
	_       struct{}      `doc:"only for a state machine"`
	Machine string        `json:"machine" doc:"where it saves its state: \"log\" or \"store\""`
	Covered segment.LSN   `json:"covered" doc:"the saved state has the records up to this LSN; a store may have more"`
	Chunks  []segment.LSN `json:"snapshot" doc:"LSNs of the first and the last part of the snapshot; null: there is none"`
	Size    int64         `json:"snapshot_bytes" doc:"size of the snapshot, before compression"`
}

func (l machineLine) String() string {
	switch {
	case l.Machine == "store":
		return "a state machine that saves its state in a store, outside of the log\n"
	case l.Chunks == nil:
		return "a state machine without a snapshot\n"
	}
	return fmt.Sprintf("a state machine with a snapshot of LSN %d: %s in %s\n",
		l.Covered, bytesText(l.Size), span(l.Chunks[0], l.Chunks[1]))
}

// describeMachine returns false unless meta is the root of a machine.
func describeMachine(meta []byte) (machineLine, bool) {
	root, err := machinefmt.ParseRoot(meta)
	l := machineLine{Machine: "log", Covered: root.Covered, Size: root.Size}
	if root.Kind == machinefmt.InStore {
		l.Machine = "store"
	}
	if root.First != 0 {
		l.Chunks = []segment.LSN{root.First, root.Last}
	}
	return l, err == nil
}

// putMachine prints nothing unless meta is the root of a machine.
func (t *tool) putMachine(meta []byte) error {
	l, ok := describeMachine(meta)
	if !ok {
		return nil
	}
	t.say("")
	return t.put(l)
}
