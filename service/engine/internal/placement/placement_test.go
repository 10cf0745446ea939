package placement

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// cluster has one open member for each letter, which names its rack. Ids start at 1.
func cluster(racks string) (members []Member) {
	for i, rack := range racks {
		members = append(members, Member{ID: uint64(i + 1), Rack: strings.Trim(string(rack), "-"), Open: true})
	}
	return members
}

// withLogs appends a new log for each size.
func withLogs(partitions []Partition, factor int, sizes ...int) []Partition {
	for _, size := range sizes {
		partitions = append(partitions, slices.Repeat([]Partition{{Log: uint64(len(partitions)), Factor: factor}}, size)...)
	}
	return partitions
}

func apply(partitions []Partition, moves []Move) []Partition {
	partitions = slices.Clone(partitions)
	for _, m := range moves {
		partitions[m.Partition].Replicas = m.To
	}
	return partitions
}

func filled(members []Member, partitions []Partition) []Partition {
	return apply(partitions, Fill(members, partitions))
}

func without(id uint64, partitions []Partition) []Partition {
	partitions = slices.Clone(partitions)
	for i, p := range partitions {
		partitions[i].Replicas = slices.DeleteFunc(slices.Clone(p.Replicas), func(r uint64) bool { return r == id })
	}
	return partitions
}

func counts(members []Member, partitions []Partition) (held, led []int) {
	for _, m := range members {
		h, l := 0, m.Leads
		for _, p := range partitions {
			if i := slices.Index(p.Replicas, m.ID); i == 0 {
				h, l = h+1, l+1
			} else if i > 0 {
				h++
			}
		}
		held, led = append(held, h), append(led, l)
	}
	return held, led
}

func span(counts []int) int { return slices.Max(counts) - slices.Min(counts) }

func copies(partitions []Partition, moves []Move) (n int) {
	for _, m := range moves {
		for _, id := range m.To {
			if !slices.Contains(partitions[m.Partition].Replicas, id) {
				n++
			}
		}
	}
	return n
}

func byLog(partitions []Partition) map[uint64][]Partition {
	logs := map[uint64][]Partition{}
	for _, p := range partitions {
		logs[p.Log] = append(logs[p.Log], p)
	}
	return logs
}

// requireSound checks the factors, and that no replica could move to a rack with fewer of them.
func requireSound(t *testing.T, members []Member, partitions []Partition) {
	t.Helper()
	for _, p := range partitions {
		inRack := map[string]int{}
		holders := 0
		for _, m := range members {
			if slices.Contains(p.Replicas, m.ID) {
				inRack[m.Rack]++
				holders++
			}
		}
		if holders != len(p.Replicas) || holders != min(p.Factor, len(members)) {
			t.Fatalf("%+v is not on as many members as its factor", p)
		}
		for _, from := range members {
			for _, to := range members {
				if slices.Contains(p.Replicas, from.ID) && !slices.Contains(p.Replicas, to.ID) && inRack[from.Rack] > inRack[to.Rack]+1 {
					t.Fatalf("%+v crowds rack %q, although rack %q has room", p, from.Rack, to.Rack)
				}
			}
		}
	}
}

func TestSixMembersShareALog(t *testing.T) {
	for racks, want := range map[string][]int{
		"------": {30, 30, 30, 30, 30, 30},
		"aaabbb": {30, 30, 30, 30, 30, 30},
		"aabbcc": {30, 30, 30, 30, 30, 30},
		"aabbcd": {30, 30, 30, 30, 30, 30},
		"abbccc": {60, 30, 30, 20, 20, 20},
		"abbbbb": {60, 24, 24, 24, 24, 24},
	} {
		members := cluster(racks)
		partitions := filled(members, withLogs(nil, 3, 60))
		requireSound(t, members, partitions)
		held, led := counts(members, partitions)
		require.Equal(t, want, held, racks)
		require.Equal(t, []int{10, 10, 10, 10, 10, 10}, led, racks)
		require.Empty(t, Balance(members, partitions), racks)
	}
}

func TestSeventhMemberGetsItsShareWithTheFewestCopies(t *testing.T) {
	for racks, want := range map[string][]int{
		"-------": {36, 36, 36, 36, 36, 36, 36},
		"aaabbbb": {36, 36, 36, 36, 36, 36, 36},
		"aabbccc": {42, 42, 42, 42, 28, 28, 28},
		"aabbccd": {36, 36, 36, 36, 36, 36, 36},
		"aaaaaab": {28, 28, 28, 28, 28, 28, 84},
	} {
		members := cluster(racks)
		before := filled(members[:6], withLogs(nil, 3, 84))
		moves := Balance(members, before)
		requireSound(t, members, apply(before, moves))
		held, led := counts(members, apply(before, moves))
		require.Equal(t, want, held, racks)
		require.Equal(t, []int{12, 12, 12, 12, 12, 12, 12}, led, racks)
		require.Equal(t, want[6], copies(before, moves), racks)
	}
}
