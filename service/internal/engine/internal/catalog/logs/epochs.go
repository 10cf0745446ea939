package logs

import (
	"crypto/sha256"
	"fmt"
	"math"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
)

// Kafka's protocol names a log by a UUID, and a period of its leadership by an epoch of 31 bits. A
// consumer uses the epoch to notice that records have been replaced. Only a takeover or a restore
// replaces committed records, so these must raise the epoch. An election raises it while there is room.
const (
	electionBits = 16
	keptRestores = 3
)

// epochsBegin is the time from which a restore counts seconds.
var epochsBegin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// UUID returns the id of a log of that cluster.
// A takeover may give the number of a lost log to another, so the incarnation counts too.
func UUID(cluster string, c *pb.LogCommand) (id [16]byte) {
	copy(id[:], c.Uuid)
	if len(c.Uuid) == 0 {
		hash := sha256.Sum256(fmt.Append(nil, cluster, " ", c.LogId, " ", FoundingOf(c, 0).Incarnation, " ", c.Log))
		copy(id[:], hash[:])
		id[0] &= 0x7f // so its base64 never starts with "-", which Kafka's tools take for a flag
	}
	return id
}

// LeaderEpoch returns the epoch for a term of the log's partitions. It never falls as the term rises.
func LeaderEpoch(c *pb.LogCommand, term uint64) int32 {
	incarnation := term / takeovers.TermsPerIncarnation
	elections := min(max(term%takeovers.TermsPerIncarnation, 1), 1<<electionBits) - 1
	epoch := incarnation<<electionBits + elections
	if n := len(c.Restores); n > 0 {
		epoch += uint64(c.Restores[n-1].FirstEpoch)
	}
	return int32(min(epoch, math.MaxInt32))
}

// NoteRestore notes in c that its partitions were restored up to ends, from a backup of that cluster
// and incarnation. The log keeps its UUID, and its epochs go on above those of the lost cluster.
//
// That cluster may have had takeovers after the backup, and the backup may have been restored before.
// So the first epoch also follows the clock.
func NoteRestore(c *pb.LogCommand, cluster string, incarnation uint32, ends []uint64, now time.Time) {
	id := UUID(cluster, c)
	seconds := min(max(now.Unix()-epochsBegin.Unix(), 0), 1<<30)
	first := max(LeaderEpoch(c, takeovers.FirstTerm(incarnation+1)), int32(seconds))
	dropped := max(len(c.Restores)+1-keptRestores, 0)
	c.Uuid = id[:]
	c.Restores = append(c.Restores[dropped:], &pb.Restore{FirstEpoch: first, Ends: ends})
}

// RestoredEnd returns the offset from which restores have replaced the records that partition n had
// in an epoch. It reports false if there was no restore since that epoch.
func RestoredEnd(c *pb.LogCommand, n uint32, epoch int32) (end uint64, restored bool) {
	end = math.MaxUint64
	for _, r := range c.Restores {
		if epoch >= r.FirstEpoch {
			continue
		} else if int(n) >= len(r.Ends) {
			return 0, true
		}
		end = min(end, r.Ends[n])
		restored = true
	}
	return end, restored
}
