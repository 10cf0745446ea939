package assign

// Range cuts each log into consecutive ranges, one for each subscriber. The first members get one partition
// more, if some are left over. So logs with the same size and subscribers are cut alike, which a join by key needs.
// It ignores the last assignment.
func Range(teams []Team) {
	given := map[*Member][]Partition{}
	for _, p := range poolsOf(teams) {
		members := allMembers(p.teams)
		for _, log := range p.logs {
			each, leftOver := log.Partitions/int32(len(members)), log.Partitions%int32(len(members))
			var next int32
			for i := int32(0); next < log.Partitions; i++ {
				end := next + each
				if i < leftOver {
					end++
				}
				for ; next < end; next++ {
					given[members[i]] = append(given[members[i]], Partition{log.ID, next})
				}
			}
		}
	}
	for _, m := range allMembers(teams) {
		m.Partitions = SetOf(given[m])
	}
}
