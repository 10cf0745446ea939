package replica

import (
	"fmt"
	"hash/crc32"
	"io"
	"iter"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/entry"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
)

// A member saves the entries that its leader lacks in the data directory, as lines of JSON:
//
//	<log>-<partition>.id<log id>.from<offset>.<checksum>.diverged  records. An unknown log is @<id>
//	meta.<checksum>.diverged                                       commands of the meta log
//
// The id keeps two logs apart on a file system that ignores letter case. The checksum is that of the
// entries. So a file never replaces one with other records, and a crash leaves no second copy.
// With a codec, the checksum covers only their headers and sizes, since it could betray a short value.
//
// A file may also have records that the new leader has. That happens if the log was compacted, or if the member has missed an
// earlier takeover. A leader that only loses its leadership leaves no file.

const divergedSuffix = ".diverged"

func divergedFile(c *pb.LogCommand, partition uint16, offset uint64, checksum uint32) string {
	const format = "%.160s-%d.id%d.from%d.%08x" + divergedSuffix // the name of a file has at most 255 bytes
	return fmt.Sprintf(format, c.Log, partition, c.LogId, offset, checksum)
}

// saveRecords returns once a file has the records, durably. If there are none, it makes no file.
func (p *Replica) saveRecords(entries iter.Seq2[entry.Entry, error]) error {
	dir := p.host.Dir
	s, err := summarize(dir, entries)
	if err != nil || s.first == s.end {
		return err
	}
	name := divergedFile(p.command, uint16(p.Group.ID), s.first, s.checksum)
	path, err := dir.WriteFile(name, func(w io.Writer) error {
		for e, err := range entries {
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
	p.Logger.Warn("saved the records that the leader lacks", "file", path, "first_offset", s.first, "last_offset", s.end-1)
	return nil
}

// saveCommands returns once a file has the commands, durably.
func saveCommands(dir *storage.Dir, entries []entry.Entry) error {
	s, _ := summarize(dir, each(entries)) // each yields no error
	name := fmt.Sprintf("meta.%08x%s", s.checksum, divergedSuffix)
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

func summarize(dir *storage.Dir, entries iter.Seq2[entry.Entry, error]) (summary, error) {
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

func each(entries []entry.Entry) iter.Seq2[entry.Entry, error] {
	return func(yield func(entry.Entry, error) bool) {
		for _, e := range entries {
			if !yield(e, nil) {
				return
			}
		}
	}
}
