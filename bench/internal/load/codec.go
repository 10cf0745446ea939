package load

import (
	"fmt"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// The targets of [Encryption].
const (
	plainNew          = "plain"
	encryptedNew      = "encrypted"
	plainRecycled     = "plain, truncated"
	encryptedRecycled = "encrypted, truncated"
)

// encryptionGoals has the least rate of an encrypted log, relative to a plain one.
var encryptionGoals = []struct {
	goroutines int
	ratio      float64
}{{1, 0.9}, {8, 0.9}, {64, 0.8}}

func encryptionName(goroutines int) string { return fmt.Sprintf("encryption, %d at once", goroutines) }

// Encryption returns workloads of durable appends with and without encryption. They have many short
// rounds, since the difference is smaller than the noise of a disk.
func Encryption() (list []Workload, err error) {
	c, err := wal.NewCodec(wal.CodecOptions{Keys: func() ([]wal.Key, error) { return []wal.Key{{1}}, nil }})
	targets := []Target{Tidemark(plainNew, wal.Options{}), Tidemark(encryptedNew, wal.Options{Codec: c}),
		Truncated(plainRecycled, wal.Options{}), Truncated(encryptedRecycled, wal.Options{Codec: c})}
	for i := range targets {
		targets[i].OnlyAppends = false // these appends do not measure the disk
	}
	for _, goal := range encryptionGoals {
		list = append(list, Workload{Name: encryptionName(goal.goroutines), Run: Durable(goal.goroutines, CommonSize).Run,
			Rounds: 25, For: 200 * time.Millisecond, Targets: targets, Options: Options{SegmentSize: 4 << 20}, StaysOpen: true})
	}
	return list, err
}

// encryptionVerdicts returns the verdicts on m, if that is a workload of [Encryption].
func encryptionVerdicts(m Measured) (list []verdict) {
	for _, goal := range encryptionGoals {
		if m.Workload != encryptionName(goal.goroutines) {
			continue
		}
		for _, pair := range [][2]string{{encryptedNew, plainNew}, {encryptedRecycled, plainRecycled}} {
			v := m.relative(pair[0], pair[1], Result.Rate)
			list = append(list, judge(m.Workload+": to "+pair[1], fmt.Sprintf("%.2f", goal.ratio), v >= goal.ratio, "%.2f", v))
		}
	}
	return list
}
