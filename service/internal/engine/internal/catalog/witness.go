package catalog

import (
	"fmt"
	"iter"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// This file has what the catalog knows of the ends of partitions.

// A Claim is a group's committed offset above 0. A client may commit any offset. So a claim beyond the end of a partition
// proves a loss only together with other damage, or if it is one of the [Proofs].
type Claim struct {
	Group string
	*pb.GroupOffset
}

func (c Claim) String() string {
	return fmt.Sprintf("group %q has committed offset %d", c.Group, c.Offset)
}

// Doubt describes a claim beyond the end of the partition with that name.
func (c Claim) Doubt(partition string, end uint64) string {
	return fmt.Sprintf("%s ends at offset %d, but %v: either records are lost, or a client has chosen that offset", partition, end, c)
}

// Claims returns the claims of all groups, by the names of the groups.
func (s *State) Claims() iter.Seq[Claim] {
	return func(yield func(Claim) bool) {
		for _, g := range s.Groups().Sorted() {
			for _, o := range g.Offsets {
				if o.Offset > 0 && o.Negative == nil && !yield(Claim{g.Group, o}) {
					return
				}
			}
		}
	}
}

// Proofs has a claim for each partition that certainly has had records.
type Proofs map[provenPartition]Claim

type provenPartition struct {
	logID uint64
	n     int
}

// Proofs returns the claims for which the server itself has seen records. Those that 227d60c6 has stored are not among them.
func (s *State) Proofs() Proofs {
	proofs := Proofs{}
	for c := range s.Claims() {
		if c.GetHadRecords() {
			proofs[provenPartition{s.Find(c.Log).GetLogId(), int(c.Partition)}] = c
		}
	}
	return proofs
}

// CheckEmpty returns an error if partition n of a log must not be empty. The name is for that error.
func (p Proofs) CheckEmpty(name string, logID uint64, n int) error {
	c, isProven := p[provenPartition{logID, n}]
	if !isProven {
		return nil
	}
	return reason.New(reason.Corrupt, "%s is empty, but it has had records, and %v; run tidemark verify", name, c)
}

// HadRecords is a storage.Witness. It knows the claims, and the ends of the last restore.
func (s *State) HadRecords(logID uint64) map[int]string {
	log, proofs := s.View().ByID(logID), map[int]string{}
	for c := range s.Claims() {
		if c.Log == log.GetLog() {
			proofs[int(c.Partition)] = c.String()
		}
	}
	if restores := log.GetRestores(); len(restores) > 0 {
		for n, end := range restores[len(restores)-1].Ends {
			if end > 0 {
				proofs[n] = fmt.Sprint("a restore has filled it up to offset ", end)
			}
		}
	}
	return proofs
}
