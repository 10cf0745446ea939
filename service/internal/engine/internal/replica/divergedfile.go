package replica

import (
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/outcome"
	"github.com/tidemark/tidemark/service/internal/plain"
)

// A member saves the entries that its leader lacks in the data directory, as lines of JSON:
//
//	<log>-<partition>.id<log id>.from<offset>.<checksum>.diverged  records. An unknown log is @<id>
//	<the same>.committed.diverged                                  in its place, if the partition has had transactions
//	<the same>.undecided                                           records of the transactions that have no outcome here
//	meta.<checksum>.diverged                                       commands of the meta log
//
// A line has no outcome, so aborted records are left out. Release 227d60c6 wrote all records into the first file. The second
// name lets an operator tell those files from ours.
//
// The id keeps two logs apart on a file system that ignores letter case. The checksum is that of the
// entries. So a file never replaces one with other records, and a crash leaves no second copy.
// With a codec, the checksum covers only their headers and sizes, since it could betray a short value.
//
// A file may also have records that the new leader has. That happens if the log was compacted, if the member has missed an
// earlier takeover, or if a transaction began before the logs differ. A leader that only loses its leadership leaves no file.

const committedSuffix = ".committed" + storage.DivergedSuffix

// A stretch yields entries of a partition in their order, as often as it is asked.
type stretch = iter.Seq2[entry.Entry, error]

func divergedFile(c *pb.LogCommand, partition uint16, s summary, suffix string) string {
	const format = "%.160s-%d.id%d.from%d.%08x%s" // the name of a file has at most 255 bytes
	return fmt.Sprintf(format, c.Log, partition, c.LogId, s.first, s.checksum, suffix)
}

// lackedAfter returns the entries to save if the leader's log differs after an index. If they commit a transaction
// that began earlier, they include its earlier batches. The leader lacks that commit, so it may abort those.
func (p *Replica) lackedAfter(index uint64) (stretch, error) {
	later := p.RecordsAfter(index)
	fork := uint64(math.MaxUint64) // the first offset of later
	lowest := fork
	begun := map[uint64]uint64{} // by producer: the first offset of such a transaction
	for e, err := range later {
		if err != nil {
			return nil, err
		}
		fork = min(fork, e.Base)
		if m := e.Marker(); m.Commit && m.First < fork {
			begun[e.Producer.ID] = m.First
			lowest = min(lowest, m.First)
		}
	}
	if len(begun) == 0 {
		return later, nil
	}
	earlier, err := p.IndexBefore(lowest, index)
	if err != nil {
		return nil, err
	}
	return only(p.RecordsAfter(earlier), func(h entry.Header) bool {
		first, hasBegun := begun[h.Producer.ID]
		return h.Base >= fork || hasBegun && h.Transaction != 0 && h.Base >= first
	}), nil
}

// saveRecords returns once files have the committed and the undecided records, durably. It makes no file without records.
func (p *Replica) saveRecords(entries stretch) error {
	var ledger outcome.Ledger
	hasTransactions := p.HighestTransactionNumber() > 0
	for e, err := range entries {
		if err != nil {
			return err
		}
		ledger.Note(e)
		hasTransactions = hasTransactions || e.Transaction != 0
	}
	batches := func(want outcome.Outcome) stretch {
		return only(entries, func(h entry.Header) bool { return h.Kind == entry.KindRecords && !h.IsGap() && ledger.Of(h) == want })
	}

	suffix := storage.DivergedSuffix
	if hasTransactions {
		suffix = committedSuffix
		err := p.saveFile(batches(outcome.Undecided), storage.UndecidedSuffix,
			"saved the records of open transactions that the leader lacks; append them only if their producer has seen a commit")
		if err != nil {
			return err
		}
	}
	return p.saveFile(batches(outcome.Committed), suffix, "saved the records that the leader lacks")
}

func (p *Replica) saveFile(batches stretch, suffix, warning string) error {
	dir := p.host.Dir
	s, err := summarize(dir, batches)
	if err != nil || s.first == s.end {
		return err
	}
	name := divergedFile(p.command, uint16(p.Group.ID), s, suffix)
	path, err := dir.WriteFile(name, func(w io.Writer) error {
		for e, err := range batches {
			if err != nil {
				return err
			}
			for r, err := range entry.Records(e) {
				if err != nil {
					return err
				}
				if err := dir.WriteLine(w, plain.Marshal(r)); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	p.Logger.Warn(warning, "file", path, "first_offset", s.first, "last_offset", s.end-1)
	return nil
}

// saveCommands returns once a file has the commands, durably.
func saveCommands(dir *storage.Dir, entries []entry.Entry) error {
	s, _ := summarize(dir, each(entries)) // each yields no error
	name := fmt.Sprintf("meta.%08x%s", s.checksum, storage.DivergedSuffix)
	path, err := dir.WriteFile(name, func(w io.Writer) error {
		for _, e := range entries {
			command, err := catalog.Decode(e)
			if err != nil {
				return err
			}
			if err := dir.WriteLine(w, plain.Marshal(command)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	dir.Logger.Warn("saved the changes of logs and groups that the leader lacks", "file", path)
	return nil
}

// summary describes the entries of one file.
type summary struct {
	first, end uint64 // offsets
	checksum   uint32
}

func summarize(dir *storage.Dir, entries stretch) (summary, error) {
	var s summary
	var encoded []byte
	for e, err := range entries {
		if err != nil {
			return summary{}, err
		}
		if encoded == nil {
			s.first = e.Base
		}
		if dir.Codec != nil {
			e.Payload = make([]byte, len(e.Payload))
		}
		encoded = e.Append(encoded[:0])
		s.end = e.Next()
		s.checksum = crc32.Update(s.checksum, crc32.MakeTable(crc32.Castagnoli), encoded)
	}
	return s, nil
}

func each(entries []entry.Entry) stretch {
	return func(yield func(entry.Entry, error) bool) {
		for _, e := range entries {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// only yields the wanted entries, and all errors.
func only(entries stretch, wanted func(entry.Header) bool) stretch {
	return func(yield func(entry.Entry, error) bool) {
		for e, err := range entries {
			if err == nil && !wanted(e.Header) {
				continue
			}
			if !yield(e, err) {
				return
			}
		}
	}
}
