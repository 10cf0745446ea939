// Package census counts what a log has: records, groups and bytes, the streams of a set, the keys in use, and the
// space that holds keep. The tags of its results are those of walctl's JSON.
package census

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Stats is the result of [Count].
type Stats struct {
	_        struct{}    `doc:"the log; this comes first"`
	First    segment.LSN `json:"first" doc:"its first record or, if it has none, the next one"`
	Last     segment.LSN `json:"last" doc:"its last record; below first if it has none"`
	Durable  segment.LSN `json:"durable,omitempty" doc:"the newest record that the watermarks prove durable"`
	Records  int64       `json:"records" doc:"how many records were read"`
	Damaged  string      `json:"damaged,omitempty" doc:"the first damage"`
	Segments int         `json:"segments" doc:"how many segments it has"`
	Groups   int64       `json:"groups" doc:"how many groups have records"`
	Marks    int64       `json:"marks" doc:"how many groups only say how far the log is durable"`
	Metas    int64       `json:"metas" doc:"how many metas were set, as far as the log still has them"`
	Meta     []byte      `json:"meta,omitzero" doc:"the one in force, in base64"`
	Hidden   bool        `json:"meta_encrypted,omitempty" doc:"true: there is no key for it, and meta has only its visible start"`
	Bytes    BytesByKind `json:"bytes" doc:"bytes of the files of segments by kind, as described above"`
	Sizes    []Bucket    `json:"record_sizes" doc:"how many records (count) have at least \"from\" bytes, and fewer than twice that"`
	PerGroup []Bucket    `json:"records_per_group" doc:"how many groups (count) have at least \"from\" records, and fewer than twice that"`

	Periods []Period `json:"-"` // oldest first
}

// BytesByKind says what the bytes of the files are used for.
type BytesByKind struct {
	Records   int64 `json:"records"`
	Metas     int64 `json:"metas"`
	Framing   int64 `json:"framing"`
	Truncated int64 `json:"truncated"`
	Unused    int64 `json:"unused"`
	Other     int64 `json:"other"`
}

// counter is the state of [Count].
type counter struct {
	Stats
	keys            *keyring.Ring
	sizes, perGroup histogram
	periods         []Period     // one for each segment
	segment         *logdir.Head // of the last period
}

// Count reads the whole log. Damage is in the result.
func Count(ctx context.Context, log *logdir.Survey, keys *keyring.Ring, show progress.Display) (Stats, error) {
	c := &counter{keys: keys, Stats: Stats{First: log.First, Last: log.First - 1, Segments: len(log.Live)}}
	if log.Plan != nil {
		c.Durable = log.Plan.Report.Durable
	}
	if err := c.read(ctx, log, show); err != nil {
		return Stats{}, err
	}
	if err := c.addFiles(log); err != nil {
		return Stats{}, err
	}
	c.Sizes = c.sizes.buckets()
	c.PerGroup = c.perGroup.buckets()
	c.Periods = joined(c.periods)
	return c.Stats, nil
}

func (c *counter) read(ctx context.Context, log *logdir.Survey, show progress.Display) error {
	bar := show.Start("stats", log.LiveSize())
	defer bar.End()
	onGroup := func(g segment.Group, before int64) {
		bar.At(before)
		switch {
		case g.Records > 0:
			c.Groups++
			c.perGroup.add(uint64(g.Records))
		case g.Kind == segment.KindMark:
			c.Marks++
		}
	}
	for p, err := range log.Pieces(ctx, logdir.ReadOptions{Truncated: true, OnGroup: onGroup}) {
		if err != nil {
			return err
		}
		if p.Segment != c.segment && p.Segment != nil && p.Segment.Begun() {
			c.segment = p.Segment
			c.periods = append(c.periods, Period{Segments: 1, from: p.Segment.First.Time})
		}
		c.add(p)
	}
	return nil
}

// add counts p.
func (c *counter) add(p logdir.Piece) {
	switch n := int64(len(p.Data)); p.Kind {
	case logdir.Record:
		now := &c.periods[len(c.periods)-1]
		now.Records++
		now.Bytes += n
		if p.LSN < c.First {
			c.Bytes.Truncated += int64(segment.FrameSize(len(p.Data)))
			return
		}
		c.Records++
		c.Last = p.LSN
		c.Bytes.Records += n
		c.sizes.add(uint64(n))
	case logdir.Meta:
		c.Metas++
		c.Bytes.Metas += n
		p, _ = c.keys.Decode(p) // stats needs no key
		c.Meta = append([]byte{}, codec.Visible(p.Codec, p.Data)...)
		c.Hidden = p.Codec != 0
	case logdir.Lost:
		if c.Damaged == "" {
			c.Damaged = whyText(p)
		}
	}
}

// whyText says where and why records are lost, as verify does.
func whyText(p logdir.Piece) string {
	var c *segment.CorruptError
	if !errors.As(p.Why, &c) {
		return p.Why.Error()
	}
	return fmt.Sprintf("%s at %d: %s", c.Path, c.Offset, words.Reason(c))
}

// addFiles sets the bytes that are in no record, and the end of the last period.
func (c *counter) addFiles(log *logdir.Survey) error {
	b := &c.Bytes
	for _, h := range log.Segments {
		status, err := log.Status(h)
		if errors.Is(err, fs.ErrNotExist) {
			continue // a writer removed it meanwhile
		}
		if err != nil {
			return err
		}
		if h.Dead || h.Foreign || !h.Begun() {
			b.Other += h.Size
			continue
		}
		b.Framing += status.Used
		if status.State == logdir.Sealed {
			b.Framing += h.Size - status.Used
		} else {
			b.Unused += h.Size - status.Used
		}
	}
	b.Framing = max(0, b.Framing-b.Records-b.Metas-b.Truncated)
	live := log.Live
	if len(live) == 0 || len(c.periods) == 0 {
		return nil
	}
	file, err := log.Dir.FS.Open(live[len(live)-1].Path, vfs.ReadOnly)
	if err != nil {
		return nil // only the end of the last period is not known
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && !info.Written.IsZero() {
		c.periods[len(c.periods)-1].to = info.Written.UnixNano()
	}
	return nil
}
