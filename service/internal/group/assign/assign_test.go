package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/outline"
)

// logsOf returns the logs "a", "b" and so on, with these numbers of partitions.
func logsOf(partitions ...int32) (logs []outline.Log) {
	for i, n := range partitions {
		logs = append(logs, outline.Log{Name: string(rune('a' + i)), ID: outline.ID{byte('a' + i)}, Partitions: n})
	}
	return logs
}

func membersOf(prefix string, n int) (members []*Member) {
	for i := range n {
		members = append(members, &Member{ID: fmt.Sprintf("%s%04d", prefix, i)})
	}
	return members
}

func show(m *Member) (text string) {
	for log, indexes := range m.Partitions.ByLog() {
		text += fmt.Sprintf("%c%v", log[0], indexes)
	}
	return text
}

// ownersOf checks that each partition of the teams' logs has exactly one owner, and that this owner subscribes to it.
func ownersOf(t *testing.T, teams []Team) map[Partition]*Member {
	t.Helper()
	owners, wanted := map[Partition]*Member{}, map[Partition]bool{}
	for _, team := range teams {
		subscribed := map[Partition]bool{}
		for _, log := range team.Logs {
			for i := range log.Partitions {
				subscribed[Partition{log.ID, i}] = true
				wanted[Partition{log.ID, i}] = true
			}
		}
		for _, m := range team.Members {
			require.True(t, slices.IsSortedFunc(m.Partitions, comparePartitions))
			for _, p := range m.Partitions {
				require.True(t, subscribed[p] && owners[p] == nil, "%s has %v", m.ID, p)
				owners[p] = m
			}
		}
	}
	require.Len(t, owners, len(wanted))
	return owners
}

func TestASetKeepsNoMemoryForRepetitions(t *testing.T) {
	require.Less(t, cap(SetOf(make([]Partition, 1000))), 10)
}

func TestRangeCutsLogsOfOneSizeAlike(t *testing.T) {
	members := membersOf("m", 3)
	Range([]Team{{logsOf(5, 5, 1), members}})
	require.Equal(t, "a[0 1]b[0 1]c[0]", show(members[0]))
	require.Equal(t, "a[2 3]b[2 3]", show(members[1]))
	require.Equal(t, "a[4]b[4]", show(members[2]))
}

func TestRangeKeepsTheOrderOfStaticMembersWhenTheirIDsChange(t *testing.T) {
	dynamic, second, first := &Member{ID: "a"}, &Member{ID: "b", InstanceID: "2"}, &Member{ID: "c", InstanceID: "1"}
	Range([]Team{{logsOf(3), []*Member{dynamic, second, first}}})
	require.Equal(t, []string{"a[0]", "a[1]", "a[2]"}, []string{show(first), show(second), show(dynamic)})
}

func TestUniformSharesEachLog(t *testing.T) {
	members := membersOf("m", 2)
	Uniform([]Team{{logsOf(4, 4), members[:1]}})
	Uniform([]Team{{logsOf(4, 4), members}})
	require.Equal(t, "a[0 1]b[0 1]", show(members[0]))
	require.Equal(t, "a[2 3]b[2 3]", show(members[1]))
}

// fewestMoves returns how many partitions the members must give up at least, so that their counts differ by at most one.
func fewestMoves(members []*Member, partitions int) (moves int) {
	var counts []int
	for _, m := range members {
		counts = append(counts, len(m.Partitions))
	}
	slices.Sort(counts)
	slices.Reverse(counts)
	for i, count := range counts {
		share := partitions / len(members)
		if i < partitions%len(members) {
			share++
		}
		moves += max(count-share, 0)
	}
	return moves
}

func TestUniformBalancesOneTeamWithTheFewestMoves(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 100 {
		team := Team{logsOf(1+random.Int32N(20), 1+random.Int32N(20), 1), membersOf("first", 1)}
		for round := range 8 {
			team.Members = slices.DeleteFunc(team.Members, func(*Member) bool { return random.IntN(4) == 0 })
			team.Members = append(team.Members, membersOf(fmt.Sprint(round), 1+random.IntN(3))...)
			team.Logs[0].Partitions += random.Int32N(3)
			partitions := int(team.Logs[0].Partitions + team.Logs[1].Partitions + 1)
			before, wantMoves := map[*Member]Partitions{}, fewestMoves(team.Members, partitions)
			for _, m := range team.Members {
				before[m] = m.Partitions
			}

			Uniform([]Team{team})
			ownersOf(t, []Team{team})
			moves := 0
			for m, had := range before {
				_, lost := had.Split(m.Partitions.Has)
				moves += len(lost)
				require.InDelta(t, float64(partitions)/float64(len(team.Members)), len(m.Partitions), 0.999)
			}
			require.Equal(t, wantMoves, moves)
		}
	}
}

// randomTeams has overlapping and empty subscriptions. The members have partitions from other subscriptions.
func randomTeams(random *rand.Rand) (teams []Team) {
	logs := logsOf(1+random.Int32N(9), 1+random.Int32N(9), 1+random.Int32N(30), 1)
	for i := range 1 + random.IntN(5) {
		teams = append(teams, Team{logs, membersOf(fmt.Sprint(i), 1+random.IntN(3))})
	}
	Range(teams)
	for i := range teams {
		teams[i].Logs = slices.DeleteFunc(slices.Clone(logs), func(outline.Log) bool { return random.IntN(2) == 0 })
	}
	return teams
}

// A coordinator assigns again whenever any log changes, and must then move nothing without need.
func TestASecondRunChangesNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 0))
	for _, assignor := range []Assignor{Uniform, Range} {
		for range 300 {
			teams := randomTeams(random)
			assignor(teams)
			first := ownersOf(t, teams)
			slices.Reverse(teams)
			assignor(teams)
			for p, owner := range ownersOf(t, teams) {
				require.Same(t, first[p], owner)
			}
		}
	}
}

func TestUniformLeavesNoPartitionWithAMuchBusierMember(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 0))
	for range 300 {
		teams := randomTeams(random)
		Uniform(teams)
		for p, owner := range ownersOf(t, teams) {
			for _, team := range teams {
				if slices.ContainsFunc(team.Logs, func(log outline.Log) bool { return log.ID == p.Log }) {
					for _, m := range team.Members {
						require.LessOrEqual(t, len(owner.Partitions), len(m.Partitions)+1)
					}
				}
			}
		}
	}
}

func BenchmarkAMemberJoins(b *testing.B) {
	for _, name := range []string{"uniform", "range"} {
		for _, members := range []int{100, 1000} {
			b.Run(fmt.Sprint(name, "/", members), func(b *testing.B) {
				all, logs := membersOf("m", members), logsOf(slices.Repeat([]int32{int32(members)}, 10)...)
				for b.Loop() {
					all[0].Partitions = nil
					ByName(name)([]Team{{logs, all[1:]}})
					ByName(name)([]Team{{logs, all}})
				}
			})
		}
	}
}
