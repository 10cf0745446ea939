package catalog

import (
	"fmt"
	"time"

	"github.com/tidemark/tidemark/service/internal/share"
)

// MaxPrincipal is how many bytes of a principal a log or a group stores. They fit into groupOverhead.
const MaxPrincipal = 200

const (
	groupsAdvice     = "list unused groups with: tidemark groups delete --idle 7d --dry-run"
	namesAdvice      = "list unused names with: tidemark producers delete --idle 1d --dry-run"
	partitionsAdvice = "delete a log, or raise --max-partitions"
	settingsAdvice   = "delete a log, or some of Kafka's configs"
)

// Usage says how much room the logs, the consumer groups and the names of producers take. They stay after their clients have gone.
type Usage struct {
	GroupBytes, GroupBytesLimit       int // at the limit, new groups are refused
	ProducerNames, ProducerNamesLimit int // see Engine.InitProducer
	Partitions, PartitionLimit        int // of all logs together

	ExpireGroups time.Duration // see Options.ExpireGroups

	settingsBytes int
	largest       struct{ groups, names, partitions, settings string } // see share.Ledger.Largest
}

// Warnings returns an error for each limit that is used to 80 % or more. The operator has chosen the
// limit of partitions, so it gets a warning only if tenants take them.
func (u Usage) Warnings() (warnings []error) {
	if share.Crowded(u.GroupBytes, u.GroupBytesLimit) {
		warnings = append(warnings, fmt.Errorf("the consumer groups take %d %% of their %d MiB%s, and new groups are refused at that limit; %s",
			percent(u.GroupBytes, u.GroupBytesLimit), u.GroupBytesLimit>>20, u.largest.groups, groupsAdvice))
	}
	if share.Crowded(u.ProducerNames, u.ProducerNamesLimit) {
		warnings = append(warnings, fmt.Errorf("the server has %d of %d producer names%s, and at that limit a new name fences unused ones, or is refused; %s",
			u.ProducerNames, u.ProducerNamesLimit, u.largest.names, namesAdvice))
	}
	if share.Crowded(u.settingsBytes, maxLogsBytes) {
		warnings = append(warnings, fmt.Errorf("the settings of the logs take %d %% of their %d MiB%s, and new logs are refused at that limit; %s",
			percent(u.settingsBytes, maxLogsBytes), maxLogsBytes>>20, u.largest.settings, settingsAdvice))
	}
	if share.Crowded(u.Partitions, u.PartitionLimit) && u.largest.partitions != "" {
		warnings = append(warnings, fmt.Errorf("the logs have %d of %d partitions%s, and new ones are refused at that limit; %s",
			u.Partitions, u.PartitionLimit, u.largest.partitions, partitionsAdvice))
	}
	return warnings
}

func percent(n, limit int) int64 { return 100 * int64(n) / int64(max(limit, 1)) }

func (m *State) Usage() Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := Usage{
		GroupBytes: m.groups.size(), GroupBytesLimit: maxGroupBytes, ProducerNames: len(m.named), ProducerNamesLimit: MaxNamedProducers,
		Partitions: int(m.partitions), settingsBytes: m.size,
	}
	u.largest.groups = m.groups.largest()
	u.largest.names = m.held.names.Largest()
	u.largest.partitions = m.held.partitions.Largest()
	u.largest.settings = m.held.size.Largest()
	return u
}
