package edit

import (
	"context"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Truncation says which records to drop.
type Truncation struct {
	LSN    segment.LSN
	Front  bool // drop the records before LSN, not those after it
	DryRun bool // only find out what would be dropped
}

// Truncated is the result of [Truncate].
type Truncated struct {
	_       struct{}      `doc:"what was dropped"`
	Dropped []segment.LSN `json:"dropped" doc:"the first and the last LSN that was dropped; null: none"`
	First   segment.LSN   `json:"first" doc:"first LSN now, or the next one if there is no record"`
	Last    segment.LSN   `json:"last" doc:"last LSN now; first less one if there is no record"`
	Freed   int64         `json:"freed" doc:"bytes that the removed segments had"`
	Done    bool          `json:"done" doc:"false with -n"`

	Consent string `json:"-"` // what the owner of an emptied log needs; may be empty
}

// Truncate drops records durably, unless the owner of the log needs them.
func Truncate(ctx context.Context, log content.Log, t Truncation) (Truncated, error) {
	dir := log.Dir
	s, err := dir.Survey()
	if err != nil {
		return Truncated{}, err
	}
	plan, _ := recovery.Examine(log.Config()) // Open reports that error
	k := log.Kind(ctx, plan)
	if k == kind.Plain && plan != nil && plan.MetaCodec != 0 && log.TellingMeta(content.MetaOf(plan)) == nil {
		return Truncated{}, fmt.Errorf("truncate: the meta of %s is encrypted, so nothing says whose log this is: pass -keys with its key", dir.Path)
	}
	if k.Grant != 0 {
		return Truncated{}, fmt.Errorf("truncate: %s has %s: %s", dir.Path, k.Name, words.For(k).NoTruncate)
	}
	sizes := map[uint64]int64{}
	for _, h := range s.Segments {
		sizes[h.ID] = h.Size
	}
	o := wal.Options{FS: dir.FS, MustExist: true, ReadOnly: t.DryRun, Codec: keyring.AsStored}
	owner.Grant(&o, owner.Tool) // a copy keeps its mark
	l, err := wal.Open(dir.Path, &o)
	if err != nil {
		return Truncated{}, dir.Explain(err)
	}
	result, err := t.apply(l, sizes)
	if result.Last < result.First {
		result.Consent = words.For(k).Consent
	}
	return result, errors.Join(err, l.Close())
}

// apply truncates l, except in a dry run. sizes has the bytes of the segments before l was opened.
func (t Truncation) apply(l *wal.Log, sizes map[uint64]int64) (result Truncated, err error) {
	first, last := l.Bounds()
	from, to := first, min(t.LSN, last+1)-1 // the records to drop
	if !t.Front {
		from, to = max(t.LSN, first-1)+1, last
	}
	result = Truncated{First: first, Last: last, Done: !t.DryRun}
	switch {
	case t.Front && t.LSN > last+1:
		return result, fmt.Errorf("truncate: -before %d: the last LSN is %d, so the highest for -before is %d", t.LSN, last, last+1)
	case !t.Front && t.LSN < first-1:
		return result, fmt.Errorf("truncate: -after %d: the first LSN is %d, so the lowest for -after is %d", t.LSN, first, first-1)
	case t.LSN == 0 && t.Front, to+1 <= from:
		return result, nil
	}
	result.Dropped = []segment.LSN{from, to}
	if t.Front {
		result.First = t.LSN
	} else {
		result.Last = t.LSN
	}
	segments := l.Segments()
	for i, s := range segments {
		isGone := s.First > t.LSN
		if t.Front {
			isGone = i+1 < len(segments) && segments[i+1].First <= t.LSN
		}
		if isGone {
			result.Freed += sizes[s.ID]
		}
	}
	switch {
	case t.DryRun:
		return result, nil
	case t.Front:
		return result, l.TruncateFront(t.LSN)
	}
	return result, l.TruncateBack(t.LSN)
}
