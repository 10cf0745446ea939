package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file prints FRONT.

// printSlots prints both slots of the FRONT at path.
func printSlots(out printer, fsys vfs.FS, path string) (int, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return exitError, err
	}
	defer file.Close()
	slots, err := frontfile.ReadSlots(file, path)
	if err != nil {
		return exitError, err
	}
	now, whole, err := frontfile.Read(file, path)
	if !out.json {
		switch {
		case err != nil:
			out.say("%s: neither slot is valid", path)
		case whole:
			out.say("%s: both slots are valid", path)
		default:
			out.say("%s: one slot is damaged, and the other one counts", path)
		}
	}
	used, _ := now.Slot()
	for _, s := range slots {
		if err := out.put(slotOf(s, err == nil && s.Off == used)); err != nil {
			return exitError, err
		}
	}
	switch {
	case errors.Is(err, segment.ErrCorrupt):
		return exitCorrupt, nil
	case err != nil:
		return exitError, nil
	case !whole:
		return exitDegraded, nil
	}
	return exitSound, nil
}

type slotLine struct {
	_          struct{}      `doc:"of a FRONT: one of its two slots"`
	Slot       int64         `json:"slot" doc:"where it begins in the file, in bytes"`
	Counts     bool          `json:"counts" doc:"true: the log uses this slot, not the other one"`
	Error      string        `json:"error,omitempty" doc:"why it is damaged; then the other fields may be wrong, or are left out"`
	Log        string        `json:"log,omitempty" doc:"id of the log; zeros and unknown values are left out, here and below"`
	Generation uint64        `json:"generation,omitempty" doc:"rises with each write; the valid slot with the higher one counts"`
	First      segment.LSN   `json:"first,omitempty" doc:"first record or, if the log is empty, the next one"`
	Oldest     uint64        `json:"oldest,omitempty" doc:"segments with a lower number are leftovers"`
	Newest     uint64        `json:"newest,omitempty" doc:"the newest segment when this was written"`
	NewestSize int64         `json:"newest_size,omitempty" doc:"bytes to which its file has grown"`
	Proved     int64         `json:"newest_proved,omitempty" doc:"bytes of it that a recovery has made durable"`
	Ready      string        `json:"ready_salt,omitempty" doc:"salt of the unused segment that Close has left, in hexadecimal"`
	Trimmed    uint64        `json:"trimmed,omitempty" doc:"a segment whose file was made shorter"`
	Length     int64         `json:"trimmed_size,omitempty" doc:"bytes that this file still has at least"`
	Checkpoint bool          `json:"checkpoint,omitempty" doc:"true: the log is a checkpoint that no writer has opened"`
	End        uint64        `json:"end,omitempty" doc:"the segment in which the checkpoint ends"`
	EndSalt    string        `json:"end_salt,omitempty" doc:"its salt, in hexadecimal"`
	EndAt      int64         `json:"end_offset,omitempty" doc:"where the checkpoint ends in it, in bytes"`
	EndChain   string        `json:"end_chain,omitempty" doc:"checksum of the last header of a group before that, in hexadecimal"`
	EndLast    segment.LSN   `json:"end_last,omitempty" doc:"last record before that"`
	Codecs     segment.Codec `json:"codecs,omitempty" doc:"how records may be stored; the sum of 1 for s2, 2 for zstd, and 4 for encrypted"`
	Key        string        `json:"key,omitempty" doc:"id of the key that encrypted when this was written"`
}

func slotOf(s frontfile.Slot, counts bool) slotLine {
	l := slotLine{Slot: s.Off, Counts: counts, Generation: s.Generation,
		First: s.First, Oldest: s.Oldest, Newest: s.Newest, NewestSize: s.NewestSize, Proved: s.Proved,
		Trimmed: s.Trimmed, Length: s.Length, Checkpoint: s.Ended, Codecs: s.Codecs}
	if s.Ready != 0 {
		l.Ready = fmt.Sprintf("%016x", s.Ready)
	}
	if s.Key != 0 {
		l.Key = s.Key.String()
	}
	if s.Log != (segment.LogID{}) {
		l.Log = s.Log.String()
	}
	if s.Err != nil {
		l.Error = words.Reason(s.Err)
	}
	if end := s.End; end.ID != 0 {
		l.End = end.ID
		l.EndSalt = fmt.Sprintf("%016x", end.Salt)
		l.EndAt = end.Length
		l.EndChain = fmt.Sprintf("%016x", end.Chain)
		l.EndLast = end.Last
	}
	return l
}

func (l slotLine) String() string {
	var s strings.Builder
	state := "valid"
	switch {
	case l.Counts:
		state = "valid, and counts"
	case l.Error != "":
		state = "not valid: " + l.Error
	}
	if l.Log == "" {
		return fmt.Sprintf("slot at %d: %s\n", l.Slot, state)
	}
	if l.Error != "" {
		state += "; these fields may be wrong"
	}
	fmt.Fprintf(&s, "slot at %d: %s\n", l.Slot, state)
	add := func(name string, value any) { fmt.Fprintf(&s, "  %-12s %v\n", name, value) }
	add("log", l.Log)
	add("generation", l.Generation)
	add("first LSN", l.First)
	add("oldest", fmt.Sprintf("segment %d", l.Oldest))
	if l.Newest == 0 {
		add("newest", "none")
	} else {
		add("newest", fmt.Sprintf("segment %d", l.Newest))
	}
	if l.NewestSize != 0 {
		add("grown", fmt.Sprintf("to %d bytes", l.NewestSize))
	}
	if l.Proved != 0 {
		add("proved", fmt.Sprintf("durable up to %d", l.Proved))
	}
	if l.Ready != "" {
		add("ready", "the unused segment with salt "+l.Ready)
	}
	if l.Trimmed != 0 {
		add("trimmed", fmt.Sprintf("segment %d, to %d bytes", l.Trimmed, l.Length))
	}
	if l.Codecs != 0 {
		add("codecs", l.Codecs)
	}
	if l.Key != "" {
		add("key", l.Key)
	}
	switch {
	case l.End != 0:
		add("checkpoint", fmt.Sprintf("ends at %d in segment %d, with LSN %d", l.EndAt, l.End, l.EndLast))
		add("", fmt.Sprintf("salt %s, chain %s", l.EndSalt, l.EndChain))
	case l.Checkpoint:
		add("checkpoint", "without segments")
	}
	return s.String()
}
