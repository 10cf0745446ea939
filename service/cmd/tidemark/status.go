package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/service/client"
)

type statusCommand struct{ remote }

func (*statusCommand) Help() string {
	return "The exit code is 1 unless the health is good. In a cluster, that needs all members up and caught up, and a leader for each partition. Notices do not count.\n\n" +
		"The health is also bad if a copy waits for room, or if a partition has fewer replicas than its factor and no move will change that. " +
		"Notices name other differences from the factor, replicas on a learner or a drained member, changes that wait for other members, and racks whose loss would stop a log.\n\n" +
		"A limit that is 80 % used is a notice. The health is bad only if clients were refused, and the peak lasts over 5 s.\n\n" +
		"LEADS and REPLICAS count partitions. LAG counts the batches that other members have applied, and this one has not."
}

func (c *statusCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		status, err := server.Status(t.ctx)
		if err != nil {
			return err
		}
		if isEmptyMember(status) && strings.Contains(c.Server, ",") {
			hasShown, err := c.showCluster(t)
			if hasShown {
				return err
			}
		}
		return c.show(t, server, status)
	})
}

// isEmptyMember reports whether a server is set up for a cluster, and belongs to none yet.
func isEmptyMember(status *client.Status) bool {
	return status.Replication != "none" && len(status.Members) == 0
}

// showCluster shows the status from the first address that belongs to a cluster, and reports whether there is one.
func (c *statusCommand) showCluster(t *tool) (hasShown bool, err error) {
	var waiting []string
	for address := range strings.SplitSeq(c.Server, ",") {
		one := c.remote
		one.Server = strings.TrimSpace(address)
		one.RetryFor = 0 // the next address may answer
		err = one.call(func(server *client.Client) error {
			status, err := server.Status(t.ctx)
			if err != nil {
				return err
			}
			if isEmptyMember(status) {
				waiting = append(waiting, fmt.Sprintf("the server at %s is empty, and waits for \"tidemark members add\"", one.Server))
				return nil
			}
			hasShown = true
			status.Notices = append(status.Notices, waiting...)
			return c.show(t, server, status)
		})
		if hasShown {
			break
		}
	}
	return hasShown, err
}

func (c *statusCommand) show(t *tool, server *client.Client, status *client.Status) error {
	rows := []string{"Server\t" + c.Server, "Id\t" + status.ServerId}
	if len(status.Members) > 0 {
		rows = []string{"Cluster\t" + status.ClusterId, "Seen from\t" + status.MemberId, "Coordinator\t" + cmp.Or(status.LeaderId, "none")}
	}
	rows = append(rows, "Version\t"+status.Version, "Replication\t"+status.Replication)
	if status.LeaderId != "" { // otherwise the call might wait for one
		logs, err := server.ListLogs(t.ctx, "")
		if err != nil {
			return err
		}
		var bytes uint64
		for _, log := range logs {
			for _, p := range log.Partitions {
				bytes, status.Failed = bytes+p.Bytes, cmp.Or(status.Failed, p.Error)
			}
		}
		rows = append(rows, fmt.Sprintf("Logs\t%d, with %s", len(logs), size(bytes)))
	}
	if status.Moves > 0 {
		rows = append(rows, fmt.Sprintf("Moves\t%d; \"tidemark rebalance --show\" lists them", status.Moves))
	}
	problems := slices.Concat(clusterProblems(status), status.Warnings)
	if status.Failed != "" {
		problems = slices.Insert(problems, 0, status.Failed)
	}
	rows = append(rows, "Health\t"+cmp.Or(strings.Join(problems, "\n\t"), "good"))
	if notices := noticesOf(status); len(notices) > 0 {
		rows = append(rows, "Notices\t"+strings.Join(notices, "\n\t"))
	}
	text := columns(rows...)
	if len(status.Members) > 0 {
		text += "\n\n" + memberTable(status)
	}
	t.put(status, "%s", text) // run reports an error of the output
	if len(problems) > 0 {
		return exit(exitError)
	}
	return nil
}

func noticesOf(status *client.Status) (notices []string) {
	for _, m := range status.Members {
		if m.WaitsFor != "" {
			notices = append(notices, describeChange(m))
		}
	}
	return append(notices, status.Notices...)
}

func clusterProblems(status *client.Status) (problems []string) {
	if status.Replication == "none" {
		return nil
	} else if len(status.Members) == 0 {
		return []string{"the server waits for \"tidemark members add\""}
	}
	var voters, up int
	for _, m := range status.Members {
		switch {
		case m.Live || m.Leaving:
		case m.Slow:
			problems = append(problems, m.Id+" answers slowly: check its load, its disk and the network")
		default:
			problems = append(problems, m.Id+" does not answer")
		}
		if !m.Learner && !m.Leaving {
			if voters++; isUp(m) {
				up++
			}
		}
	}
	if status.Leaderless > 0 {
		problems = append(problems, "no leader for "+count(uint64(status.Leaderless), "partition"))
	}
	promotedIsDown := slices.ContainsFunc(status.Members, func(m *client.Member) bool { return m.Promoted && !isUp(m) })
	stillVotes := slices.IndexFunc(status.Members, func(m *client.Member) bool { return (m.Leaving || m.Learner) && isUp(m) && m.WaitsFor != "" })
	switch {
	case 2*up <= voters && status.LeaderId != "" && stillVotes >= 0:
		problems = append(problems, "the majority needs "+status.Members[stillVotes].Id+": keep it running, and start the voters that are down")
	case 2*up <= voters && status.LeaderId != "" && voters > int(status.MetaVoters):
		problems = append(problems, fmt.Sprintf("%d of %d voters up, and the logs on all members need %d", up, voters, voters/2+1), "start the voters that are down")
	case 2*up <= voters:
		problems = append(problems, fmt.Sprintf("no majority: %d of %s up, and appends need %d", up, count(uint64(voters), "voter"), voters/2+1),
			"start the voters that are down; if they run, read their logs, and run tidemark verify on this member",
			"if their peer addresses have changed, run \"tidemark members add NAME NEWADDRESS\" for each", adviceOnLostVoters(status))
	case promotedIsDown:
		problems = append(problems, "start the promoted member, or choose another with \"tidemark promote NAME\"")
	case status.LeaderId == "":
		problems = append(problems, "no coordinator, so logs, groups and members cannot change")
		if electors := int(status.MetaVoters); voters-up > electors/2 && voters > electors {
			problems = append(problems, fmt.Sprintf("only %d voters elect it: start those that are down", electors), adviceOnLostVoters(status))
		}
	}
	return problems
}

// isUp reports whether a member counts for a majority.
func isUp(m *client.Member) bool { return m.GetLive() || m.GetSlow() }

func adviceOnLostVoters(status *client.Status) string {
	const force = "\"tidemark promote NAME --force --dry-run\""
	if status.Replication == "manual" {
		return "if they are lost for good, see " + force
	}
	return "if they are lost for good, restart a survivor with --elect manual, and see " + force
}

func memberTable(status *client.Status) string {
	rows := []string{"MEMBER\tROLE\tSTATE\tLEADS\tLAG\tADDRESS"}
	for _, m := range status.Members {
		state := fmt.Sprintf("up\t%d\t%d", m.Leads, m.LagEntries)
		if m.Slow {
			state = "SLOW\t-\t-"
		} else if !m.Live {
			state = "DOWN\t-\t-"
		} else if m.Behind && status.LeaderId != "" {
			state = strings.Replace(state, "up", "BEHIND", 1)
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s", m.Id, role(m), state, cmp.Or(m.Address, "?")))
	}
	if addRacks(rows, status); hasPlacedLogs(status) {
		rows[0] += "\tREPLICAS"
		for i, m := range status.Members {
			rows[1+i] += fmt.Sprint("\t", m.Replicas)
		}
	}
	return columns(rows...)
}
