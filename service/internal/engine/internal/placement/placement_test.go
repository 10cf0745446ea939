package placement

import (
	"fmt"
	"math/rand/v2"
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

// evenRacks are clusters in which all members can hold the same with factor 3, also without the last member.
var evenRacks = []string{"-----", "-------", "------------", "abababa", "abcdeabcde", "abcdefg"}

func someSizes(random *rand.Rand, n int) (sizes []int) {
	for range n {
		sizes = append(sizes, 1+random.IntN(2)*random.IntN(30))
	}
	return sizes
}

func requireEven(t *testing.T, members []Member, partitions []Partition, replicas, leaders int) {
	t.Helper()
	if held, led := counts(members, partitions); span(held) > replicas || span(led) > leaders {
		t.Fatalf("%+v hold %v and lead %v, want them within %d and %d", members, held, led, replicas, leaders)
	}
}

func TestLogsStayEvenAsTheyAreCreated(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, racks := range append(evenRacks, "------", "abcabc", "abcabcabcabc", "abcdabcd") {
		members := cluster(racks)
		var small, mixed []Partition
		for range 200 {
			small = filled(members, withLogs(small, 3, 1))
			requireEven(t, members, small, 1, 1)
		}
		for _, size := range someSizes(random, 40) {
			mixed = filled(members, withLogs(mixed, 3, size))
			requireEven(t, members, mixed, 1, 2)
			requireEven(t, members, mixed[len(mixed)-size:], 1, 1)
		}
		requireSound(t, members, append(small, mixed...))
	}
}

func TestNewMemberGetsItsShareOfEachLog(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 2))
	for _, racks := range evenRacks {
		members := cluster(racks)
		last := len(members) - 1
		before := filled(members[:last], withLogs(withLogs(nil, 3, someSizes(random, 100)...), 3, 1200))
		moves := Balance(members, before)
		after := apply(before, moves)
		requireSound(t, members, after)
		requireEven(t, members, after, 1, 1)
		for _, log := range byLog(after) {
			requireEven(t, members, log, 1, 2)
		}
		held, _ := counts(members, after)
		require.LessOrEqual(t, copies(before, moves), held[last]*12/10, racks)
	}
}

func TestLargeLogIsSpreadAlthoughTheTotalsAreEven(t *testing.T) {
	members := cluster("------")
	partitions := slices.Concat(filled(members[:3], withLogs(nil, 3, 20)), filled(members[3:], withLogs(nil, 3, slices.Repeat([]int{1}, 21)...))[1:])
	moves := Balance(members, partitions)
	requireEven(t, members, apply(partitions, moves), 0, 1)
	requireEven(t, members, apply(partitions, moves)[:20], 0, 1)
	require.Equal(t, 60, copies(partitions, moves))
}

func TestNewLogDoesNotPileUpOnAnEmptyMember(t *testing.T) {
	members := cluster("-------")
	partitions := filled(members, withLogs(filled(members[:6], withLogs(nil, 3, 100)), 3, 14))
	held, _ := counts(members, partitions[100:])
	require.Equal(t, []int{6, 6, 6, 6, 6, 6, 6}, held)
}

func TestDrainCopiesOnlyTheReplicasOfTheMember(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 3))
	for _, racks := range evenRacks {
		members := cluster(racks)
		last := len(members) - 1
		before := filled(members, withLogs(nil, 3, someSizes(random, 60)...))
		held, _ := counts(members, before)
		before = without(members[last].ID, before)
		moves := Fill(members[:last], before)
		require.Len(t, moves, held[last], racks)
		require.Equal(t, held[last], copies(before, moves), racks)
		requireSound(t, members[:last], apply(before, moves))
		requireEven(t, members[:last], apply(before, moves), 2, 2)
	}
}

func TestFactorChangesWithoutNeedlessCopies(t *testing.T) {
	members := cluster("abcabc")
	partitions := filled(members, withLogs(nil, 3, 60))
	for _, step := range []struct{ factor, copies int }{{5, 120}, {3, 0}, {9, 180}, {1, 0}} {
		for i := range partitions {
			partitions[i].Factor = step.factor
		}
		moves := Fill(members, partitions)
		require.Equal(t, step.copies, copies(partitions, moves))
		partitions = apply(partitions, moves)
		requireSound(t, members, partitions)
		requireEven(t, members, partitions, 1, 1)
	}
}

func TestLeadersMakeUpForOtherPartitions(t *testing.T) {
	members := cluster("------")
	partitions := filled(members, withLogs(nil, 3, 60))
	members[0].Leads = 6
	moves := Balance(members, partitions)
	requireEven(t, members, apply(partitions, moves), 0, 0)
	require.Zero(t, copies(partitions, moves))
}

func TestAllOthersShareTheLoadOfAFailedMember(t *testing.T) {
	members := cluster("------------")
	var oneByOne []Partition
	for range 600 {
		oneByOne = filled(members, withLogs(oneByOne, 3, 1))
	}
	half := filled(members[:6], withLogs(nil, 3, 600))
	for _, partitions := range [][]Partition{oneByOne, filled(members, withLogs(nil, 3, 600)), apply(half, Balance(members, half))} {
		for i, failed := range members {
			its := slices.DeleteFunc(slices.Clone(partitions), func(p Partition) bool { return !slices.Contains(p.Replicas, failed.ID) })
			shared, _ := counts(slices.Delete(slices.Clone(members), i, i+1), its)
			require.Greater(t, slices.Min(shared), 9, "27 would be even: %v", shared)
			require.Less(t, slices.Max(shared), 54, "27 would be even: %v", shared)
		}
	}
}

func TestOddInput(t *testing.T) {
	require.Empty(t, Balance(nil, withLogs(nil, 3, 2)), "no members")
	require.Empty(t, Balance(cluster("abc"), nil), "no partitions")
	require.Empty(t, Fill(cluster("abc"), []Partition{{}, {Replicas: []uint64{1, 2}}}), "no factor")
	members := []Member{{ID: 0, Open: true}, {ID: guesses, Open: true}, {ID: 7}}
	require.Equal(t, []Move{{0, []uint64{guesses, 7, 0}}}, Fill(members, []Partition{{Replicas: []uint64{7, guesses}, Factor: 4}}), "ids that share their low bits")
}

// TestAnyStart has unequal racks, mixed factors, and members that are unknown or not open.
func TestAnyStart(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 4))
		racks := make([]byte, 1+random.IntN(10))
		for i := range racks {
			racks[i] = "abcd"[random.IntN(1+int(seed%4))]
		}
		members, allOpen := cluster(string(racks)), seed%3 > 0
		ids := len(members)
		if !allOpen {
			ids += 2
		}
		for i := range members {
			members[i].Open, members[i].Leads = allOpen || random.IntN(4) > 0, random.IntN(4)
		}
		var before []Partition
		for _, size := range someSizes(random, 6) {
			before = withLogs(before, 1+random.IntN(5), size)
		}
		for i := range before {
			for _, m := range random.Perm(ids)[:random.IntN(min(ids, 5)+1)] {
				before[i].Replicas = append(before[i].Replicas, uint64(m+1))
			}
		}
		input := fmt.Sprint(members, before)
		fills, moves := Fill(members, before), Balance(members, before)
		require.Equal(t, input, fmt.Sprint(members, before), "seed %d", seed)
		require.Equal(t, moves, Balance(members, before), "seed %d", seed)
		after := apply(before, moves)
		require.Empty(t, Balance(members, after), "seed %d", seed)
		if allOpen {
			requireSound(t, members, after)
		}
		for _, m := range fills {
			p := before[m.Partition]
			require.NotEqual(t, len(p.Replicas), len(m.To), "seed %d", seed)
			require.Equal(t, max(0, len(m.To)-len(p.Replicas)), copies(before, []Move{m}), "seed %d", seed)
		}
		closed := func(ids []uint64) []uint64 {
			return slices.DeleteFunc(slices.Sorted(slices.Values(ids)), func(id uint64) bool { return int(id) <= len(members) && members[id-1].Open })
		}
		for _, m := range append(fills, moves...) {
			if p := before[m.Partition]; len(closed(p.Replicas)) <= p.Factor {
				require.True(t, slices.Equal(closed(p.Replicas), closed(m.To)), "seed %d: %v to %v", seed, p, m.To)
			}
			require.Len(t, slices.Compact(slices.Sorted(slices.Values(m.To))), len(m.To), "seed %d", seed)
		}
	}
}
