package machine

import (
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// progress says how far a state is in its log.
type progress struct {
	root    machinefmt.Root // for a Store, Covered is as of its last save
	loaded  wal.LSN         // that the Load of a Store has returned
	next    wal.LSN         // the state has all records before this one
	applied wal.LSN         // of the last record that is no chunk
	unsaved int64           // bytes of the applied records that are not saved
	wasted  int64           // bytes of the chunks of failed saves
	surplus int64           // bytes of the chunks after lastNeeded
	compact bool            // a save would free no space
}

// lastNeeded returns the LSN after which the state has passed only chunks of an unfinished save.
func (p *progress) lastNeeded() wal.LSN { return max(p.applied, p.root.Covered, p.root.Last) }

// passRecords notes that the next n records were applied.
func (p *progress) passRecords(n int, size int64) {
	p.next += wal.LSN(n)
	p.applied = p.next - 1
	p.unsaved += size
	p.surplus = 0
	p.compact = false
}

// endSize is the size that the end of a snapshot counts as. No chunk has it.
const endSize = 0

// passOwn notes that the next record is a chunk of that size, or the end of a snapshot.
func (p *progress) passOwn(size int64) {
	p.surplus += size
	if size == endSize {
		p.applied = p.next
		p.surplus = 0
	}
	p.next++
}

// skipChunk is passOwn for a replay, in which no save runs.
func (p *progress) skipChunk(size int64) {
	if p.next >= p.root.First && p.next <= p.root.Last {
		p.next++
		return
	}
	p.wasted += size
	p.passOwn(size)
}
