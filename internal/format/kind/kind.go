// Package kind has the table of the kinds of log. A log's owner is the package that has written it. A row says how to
// recognize that owner, who may write, what a whole copy is, and what a loss means.
//
// wal.Open, checkpoints, restores and the refusals of walctl ask the table, and name no kind. So a new kind is a row in
// table.go. If only its owner may write it, it also needs a grant in package owner.
package kind

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Kind is a row of the table. Its functions take the part of a meta that needs no key.
type Kind struct {
	ID   string // one word
	Name string // for messages, as in "DIR has a queue"

	// How to recognize it.
	prefix  string                 // of each meta. An encrypted log leaves it visible
	hasMeta func(meta []byte) bool // in the place of prefix, if the owner itself keeps its meta visible
	hasFile func(name string) bool // recognizes a file that no other kind has; may be nil

	// Who may write.
	Grant     owner.Kinds // wal.Open wants it from a writer; 0: any program may write
	HowToOpen string      // for a writer without the grant

	// What a whole copy is.
	HasStreams bool                                             // only package streams knows which records are live
	oldest     func(meta []byte) segment.LSN                    // see Oldest; may be nil
	hasState   func(meta []byte) bool                           // see HasState; may be nil
	check      func(meta []byte, first, last segment.LSN) error // see Check; may be nil
	outside    func(meta []byte) *Outside                       // see OutsideOf; may be nil
	InnerMetas func(records iter.Seq[[]byte]) [][]byte          // finds the metas of the streams; may be nil
	Sidecar    Sidecar                                          // a checkpoint has this file too
	guard      guard                                            // see Guard; may be zero

	// What a loss means.
	OnDamage   Policy
	OnCopy     CopyPolicy
	BlankMeta  func(first segment.LSN) []byte         // replaces the metas if all are damaged; nil: there is no such meta
	Dependents func(fsys vfs.FS, dir string) []string // returns the logs that lose records with this one; may be nil
	Renumbers  bool                                   // the records may get other LSNs
}

// Sidecar is wal.Sidecar. If it is zero, the log has none.
type Sidecar struct {
	Named  func(meta []byte) (name string, ok bool)
	Is     func(name string) bool
	Verify func(name string, r io.Reader) error
}

// Outside is a part of an owner's state that no copy of the log has.
type Outside struct {
	What string // as in "the copy lacks the tables of Pebble"
	Call string // copies it together with the log
}

// OutsideOf returns what a copy lacks, given the meta of a log or those of a set's streams. It returns nil if that is nothing.
func OutsideOf(metas ...[]byte) *Outside {
	for _, meta := range metas {
		k := Of(meta)
		if k.outside == nil {
			continue
		}
		if outside := k.outside(meta); outside != nil {
			return outside
		}
	}
	return nil
}

// Policy says what the start of an owner does about damage.
type Policy uint8

// The policies.
const (
	// Opens succeeds if wal.Open does. Reading a damaged record fails later.
	Opens Policy = iota

	// Replays also needs each record from [Kind.Oldest] on. If that is 0, only the owner knows which it needs.
	Replays

	// Refuses needs every record.
	Refuses

	// Salvages goes on if the owner has the damaged records elsewhere, even if wal.Open refuses.
	Salvages

	// Passes sets wal.Options.PassDamage, and so loses only the damaged records.
	Passes
)

// CopyPolicy says what the start of an owner does about the mark of package restoremark.
type CopyPolicy uint8

// The policies for a copy.
const (
	// GoesBack takes the earlier state, and reuses the LSNs after it. wal.Open ends the mark.
	GoesBack CopyPolicy = iota

	// Stops returns wal.ErrRestored until the operator accepts the earlier state, also on a stream.
	Stops

	// Adapts makes the copy safe to use, and then ends the mark itself.
	Adapts
)

// All returns the rows of the table.
func All() []*Kind { return slices.Clone(table) }

// Of returns the kind of a log with that meta. For an unknown meta, and for none, that is [Plain].
func Of(meta []byte) *Kind {
	return find(func(k *Kind) bool { return k.isMeta(meta) })
}

// OfPiece is [Of] for a meta as it is stored.
func OfPiece(meta recovery.Piece) *Kind { return Of(codec.Visible(meta.Codec, meta.Data)) }

// OfPlan returns the kind of the log that plan describes.
func OfPlan(plan *recovery.Plan) *Kind {
	meta := codec.Visible(plan.MetaCodec, plan.Meta)
	if plan.Meta == nil { // PointInTime may give up all metas
		meta = codec.Visible(plan.NewestMetaCodec, plan.Report.NewestMeta)
	}
	if k := Of(meta); k != Plain {
		return k
	}
	return OfFiles([]string{plan.JournalMark})
}

// OfFiles returns the kind of a log that has no readable meta, by the names in its directory.
func OfFiles(names []string) *Kind {
	return find(func(k *Kind) bool { return k.hasFile != nil && slices.ContainsFunc(names, k.hasFile) })
}

// OfGrant returns the kind whose owner passes that grant to wal.Open. Without one, it is [Plain].
func OfGrant(grant owner.Kinds) *Kind {
	return find(func(k *Kind) bool { return k.Grant == grant&^owner.Tool })
}

func find(matches func(*Kind) bool) *Kind {
	if at := slices.IndexFunc(table, matches); at >= 0 {
		return table[at]
	}
	return Plain
}

// Visible returns how many bytes of a whole meta must stay readable, so that [Of] needs no key.
func Visible(meta []byte) int { return len(Of(meta).prefix) }

func (k *Kind) isMeta(meta []byte) bool {
	if k.hasMeta != nil {
		return k.hasMeta(meta)
	}
	return k.prefix != "" && bytes.HasPrefix(meta, []byte(k.prefix))
}

// Admits reports whether wal.Open lets a caller with that grant write to such a log.
func (k *Kind) Admits(grant owner.Kinds) bool {
	return grant&owner.Tool != 0 || grant&k.Grant == k.Grant
}

// Oldest returns the oldest record that the owner needs, by its meta. It is 0 if the meta does not say.
func (k *Kind) Oldest(meta []byte) segment.LSN {
	if k.oldest == nil {
		return 0
	}
	return k.oldest(meta)
}

// HasState reports whether the owner of a log with that meta keeps its snapshots in the log, and so needs no other.
func HasState(meta []byte) bool {
	k := Of(meta)
	return k.hasState != nil && k.hasState(meta)
}

var errNoMeta = errors.New("the log lacks its meta")

// Check returns an error if the owner refuses a log that has that meta, and the records first to last. It has no
// error for a newer format, which only a newer version can judge.
func (k *Kind) Check(meta []byte, first, last segment.LSN) error {
	switch {
	case k != Plain && !k.isMeta(meta):
		return errNoMeta
	case k.check == nil:
		return nil
	}
	return k.check(meta, first, last)
}

// Check is [Kind.Check] for the kind that the meta has.
func Check(meta []byte, first, last segment.LSN) error { return Of(meta).Check(meta, first, last) }

// LivesWithGaps reports whether the owner can go on with a log that lacks records between others.
func (k *Kind) LivesWithGaps() bool { return k.OnDamage == Opens && k.OnCopy != Stops || k.KeepsLSNs() }

// KeepsLSNs reports whether the owner finds its records by their LSNs, and takes an empty one for a damaged one.
func (k *Kind) KeepsLSNs() bool { return k.HasStreams || k.OnDamage == Passes }
