package catalog

import (
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// MaxPrincipal is how many bytes of a principal a log or a group stores. The size of a group allows for them.
const MaxPrincipal = 200

// StoredPrincipal returns the part of a principal that the catalog stores.
func StoredPrincipal(p string) string { return reason.Text(p[:min(len(p), MaxPrincipal)]) }

// Usage says how much room the logs, the consumer groups, the names of producers and the transactional ids take.
// They stay after their clients have gone.
type Usage struct {
	GroupBytes, GroupBytesLimit       int // at the limit, new groups are refused
	ProducerNames, ProducerNamesLimit int // see Engine.InitProducer
	Partitions, PartitionLimit        int // of all logs together

	TransactionBytes, TransactionBytesLimit int // at the limit, a new id replaces idle ones, or is refused

	ExpireGroups time.Duration // see Options.ExpireGroups

	settingsBytes int
	idsMakeRoom   bool // the transactional ids are not crowded without those that a new one can replace
	refused       struct{ groups, names, partitions, settings, transactions *share.Refusals }
	largest       struct{ groups, names, partitions, settings, transactions string } // see share.Ledger.Largest
}

// Usage leaves PartitionLimit and ExpireGroups to the caller.
func (s *State) Usage() Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := Usage{GroupBytesLimit: consumers.MaxBytes, ProducerNamesLimit: producers.MaxNames, TransactionBytesLimit: transactors.MaxBytes}
	u.TransactionBytes, u.largest.transactions = s.subjects.transactors.Usage()
	u.GroupBytes, u.largest.groups = s.subjects.groups.Usage()
	u.ProducerNames, u.largest.names = s.subjects.catalog.Producers.Usage()
	u.Partitions, u.largest.partitions = s.subjects.catalog.Logs.PartitionUsage()
	u.settingsBytes, u.largest.settings = s.subjects.catalog.Logs.SizeUsage()
	u.idsMakeRoom = !share.Crowded(u.TransactionBytes, transactors.MaxBytes) ||
		!share.Crowded(s.subjects.transactors.BusyBytes(time.Now()), transactors.MaxBytes)
	u.refused.transactions = &s.subjects.transactors.Refusals
	u.refused.groups = &s.subjects.groups.Refusals
	u.refused.names = &s.RefusedNames
	u.refused.partitions = s.subjects.catalog.Logs.RefusedPartitions
	u.refused.settings = s.subjects.catalog.Logs.RefusedSize
	return u
}

// Warnings returns an error for each limit that is used to 80 % or more. The operator has chosen the
// limit of partitions, so it gets one only if tenants take them. Idle transactional ids count only while clients are refused.
func (u Usage) Warnings() []error {
	groups := u.refused.groups.Judge(u.GroupBytes, u.GroupBytesLimit,
		"the consumer groups take %d %% of their %d MiB%s, and new groups are refused at that limit; %s",
		percent(u.GroupBytes, u.GroupBytesLimit), u.GroupBytesLimit>>20, u.largest.groups, consumers.Advice)
	names := u.refused.names.Judge(u.ProducerNames, u.ProducerNamesLimit,
		"the server has %d of %d producer names%s, and at that limit a new name fences unused ones, or is refused; %s",
		u.ProducerNames, u.ProducerNamesLimit, u.largest.names, producers.Advice)
	ids := u.refused.transactions.Judge(u.TransactionBytes, u.TransactionBytesLimit,
		"the transactional ids take %d %% of their %d MiB%s, and at that limit a new id replaces idle ones, or is refused; %s",
		percent(u.TransactionBytes, u.TransactionBytesLimit), u.TransactionBytesLimit>>20, u.largest.transactions, transactors.Advice)
	settings := u.refused.settings.Judge(u.settingsBytes, logs.MaxBytes,
		"the settings of the logs take %d %% of their %d MiB%s, and new logs are refused at that limit; %s",
		percent(u.settingsBytes, logs.MaxBytes), logs.MaxBytes>>20, u.largest.settings, logs.SizeAdvice)
	partitions := u.refused.partitions.Judge(u.Partitions, u.PartitionLimit,
		"the logs have %d of %d partitions%s, and new ones are refused at that limit; %s",
		u.Partitions, u.PartitionLimit, u.largest.partitions, logs.PartitionsAdvice)
	if u.idsMakeRoom && share.IsNotice(ids) {
		ids = nil
	}
	if u.largest.partitions == "" {
		partitions = nil
	}
	return slices.DeleteFunc([]error{groups, names, ids, settings, partitions}, func(err error) bool { return err == nil })
}

func percent(n, limit int) int64 { return 100 * int64(n) / int64(max(limit, 1)) }
