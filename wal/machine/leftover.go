package machine

import "github.com/tidemark/tidemark/segment"

// This file measures what earlier runs have left in the log since the last save. The replay does not show all of it: each
// run begins a segment, and a Store may be ahead of the machine's last save.

// mostSegments is the number of segments that make a save due at Open, however small they are.
const mostSegments = 100

// countLeftover notes the bytes that a save would free, and that the replay has not counted. No save or call may run yet.
func (m *core) countLeftover() {
	if m.opts.Set == nil {
		m.mu.leftover = max(0, m.segmentBytes()-m.backlog())
	} else { // the set takes care of its segments
		m.mu.leftover = m.skippedBytes()
	}
}

// segmentBytes returns the bytes that the segments since the last save count as. Older ones are only there for a hold or an
// archive, or until the first call. Another save would not free them, nor the empty segment after the last record.
func (m *core) segmentBytes() (bytes int64) {
	saved := max(m.mu.root.Covered, m.mu.root.Last)
	last := m.log.files().LastLSN()
	least := max(m.threshold()/mostSegments, segment.HeaderSize)
	for _, s := range m.log.files().Segments() {
		if saved < s.First && s.First <= last {
			bytes += max(s.Size, least)
		}
	}
	return bytes
}

// skippedBytes returns the bytes of the records that a Store has saved by itself. It stops once they make a save due.
func (m *core) skippedBytes() (bytes int64) {
	if m.mu.loaded <= m.mu.root.Covered {
		return 0
	}
	for r, err := range m.log.Records(m.mu.root.Covered + 1) {
		if err != nil { // the state does not need the record, and a save drops it
			return m.threshold()
		}
		bytes += countedSize(r.Data)
		if r.LSN == m.mu.loaded || bytes >= m.threshold() {
			break
		}
	}
	return bytes
}
