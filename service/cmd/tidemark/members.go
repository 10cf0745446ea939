package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

type membersCommand struct {
	List    memberListCommand    `cmd:"" default:"withargs" help:"List the members. \"tidemark members\" does the same."`
	Add     memberAddCommand     `cmd:"" help:"Add a server that runs on an empty directory, or give the new address of a member."`
	Promote memberPromoteCommand `cmd:"" help:"Make a learner a voter."`
	Demote  memberDemoteCommand  `cmd:"" help:"Make a voter a learner, which only copies the logs."`
	Drain   memberDrainCommand   `cmd:"" help:"Move the partitions of a member to the others."`
	Remove  memberRemoveCommand  `cmd:"" help:"Remove a member, for good."`
	Replace memberReplaceCommand `cmd:"" help:"Let an empty server take the place of a member."`
}

type memberListCommand struct{ remote }

func (c *memberListCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		status, err := server.Status(t.ctx)
		switch {
		case err != nil:
			return err
		case t.json:
			for _, m := range status.Members {
				putJSON(t.out, m) // run reports an error of the output
			}
			return nil
		case len(status.Members) == 0:
			return t.put(nil, "No members. The server is not in a cluster.")
		}
		rows := []string{"MEMBER\tROLE\tPEER ADDRESS\tADDRESS\tKAFKA\tBROKER ID\tVERSION"}
		for _, m := range status.Members {
			rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%s", m.Id, role(m), m.PeerAddress,
				cmp.Or(m.Address, "?"), cmp.Or(m.KafkaAddress, "off"), m.Number, cmp.Or(m.Version, "?")))
		}
		addRacks(rows, status)
		return t.put(nil, "%s", columns(rows...))
	})
}

// addRacks adds a column to a table of the members, if one of them has a rack.
func addRacks(rows []string, status *client.Status) {
	if slices.ContainsFunc(status.Members, func(m *client.Member) bool { return m.Rack != "" }) {
		rows[0] += "\tRACK"
		for i, m := range status.Members {
			rows[1+i] += "\t" + cell(m.Rack)
		}
	}
}

func findMember(status *client.Status, name string) *client.Member {
	// A replaced member may still be leaving, under the same name and a lower number.
	var found *client.Member
	for _, m := range status.Members {
		if m.Id == name && m.Number >= found.GetNumber() {
			found = m
		}
	}
	return found
}

func wantedRole(m *client.Member) string {
	if m.Learner {
		return "learner"
	}
	return "voter"
}

func role(m *client.Member) string {
	switch {
	case m.Leaving:
		return "leaving"
	case !m.Settled:
		return "becoming a " + wantedRole(m)
	case m.Draining:
		return wantedRole(m) + ", draining"
	case m.Promoted:
		return wantedRole(m) + ", promoted"
	}
	return wantedRole(m)
}

// describeChange says how far a member is that has not settled.
func describeChange(m *client.Member) string {
	if m.WaitsFor == "" {
		return fmt.Sprintf("%s is %s", m.Id, role(m))
	}
	return fmt.Sprintf("%s is %s, and waits for %s", m.Id, role(m), m.WaitsFor)
}

// memberChange is the common part of the commands that change a member.
type memberChange struct {
	Name string `arg:"" help:"The name of the member."`
	waitFlags
	remote
}

// run makes a change, and waits for the goal that until returns for the member.
func (c *memberChange) run(t *tool, until func(*client.Member) goal, change func(*client.Client) (*client.Status, error)) error {
	return c.call(func(server *client.Client) error {
		if err := c.checkJoined(t, server); err != nil {
			return err
		}
		status, err := change(server)
		if err != nil {
			return err
		}
		m := findMember(status, c.Name)
		if m == nil {
			return fmt.Errorf("%s was removed in the meantime", c.Name)
		}
		if !c.NoWait {
			if status, err = c.await(t, server, status, until(m)); err != nil {
				return err
			}
			m = findMember(status, c.Name)
		}
		if c.NoWait && (until(m)(status) != "" || status.Moves > 0) {
			return t.put(m, "%s is becoming a %s. \"tidemark status\" shows how far it is.", m.Id, wantedRole(m))
		}
		return t.put(m, "%s is a %s. %s", m.Id, wantedRole(m), tolerance(status))
	})
}

// checkJoined refuses a server that waits to be added, if it is the only one that the client knows.
// The client would ask it again for all of --retry-for.
func (c *memberChange) checkJoined(t *tool, server *client.Client) error {
	if strings.Contains(c.Server, ",") {
		return nil
	}
	status, err := server.Status(t.ctx)
	if err == nil && status.Replication != "none" && status.ClusterId == "" {
		return advise(fmt.Errorf("the server at %s waits to be added to a cluster", c.Server),
			"Set --server to the address of a member.")
	} else if errors.Is(err, client.ErrUnreachable) {
		return err
	}
	return nil // the change may be allowed where the status is not
}

func settling(want *client.Member) goal {
	return func(status *client.Status) string {
		switch m := findMember(status, want.Id); {
		case m == nil || m.Number != want.Number || m.Learner != want.Learner:
			return "the server does not show the change"
		case m.Settled:
			return ""
		case !m.Live:
			return fmt.Sprintf("%s does not answer at %s", m.Id, m.PeerAddress)
		case m.LagEntries > 0:
			return fmt.Sprintf("%s has a lag of %d", m.Id, m.LagEntries)
		default:
			return describeChange(m)
		}
	}
}

// joining is settling for a new member, which must also have the logs. A learner has its role long
// before that.
func joining(want *client.Member) goal {
	return func(status *client.Status) string {
		switch m, missing := findMember(status, want.Id), settling(want)(status); {
		case missing != "":
			return missing
		case !m.Live:
			return fmt.Sprintf("%s does not answer at %s", m.Id, m.PeerAddress)
		case m.Behind:
			return fmt.Sprintf("%s copies the logs, and has a lag of %d", m.Id, m.LagEntries)
		}
		return ""
	}
}

// await waits for a goal, and for the moves that take a partition from the member or copy one to it.
func (c *memberChange) await(t *tool, server *client.Client, status *client.Status, missing goal) (*client.Status, error) {
	moves := func(m *client.Move) bool { return leaves(c.Name)(m) || slices.Contains(m.Copying, c.Name) }
	return wait{missing, moves, c.Name, c.Timeout, changeGoesOn}.run(t, server, status)
}

// tolerance says how many voters may fail.
func tolerance(status *client.Status) string {
	var voters uint64
	for _, m := range status.Members {
		if !m.Learner && !m.Leaving {
			voters++
		}
	}
	if voters < 3 {
		return fmt.Sprintf("The cluster has %s, and stops if one fails.", count(voters, "voter"))
	}
	text := fmt.Sprintf("The cluster has %d voters, and %d of them may fail", voters, (min(voters, uint64(status.MetaVoters))-1)/2)
	if hasPlacedLogs(status) {
		return text + " as long as each partition keeps a majority of its replicas."
	}
	return text + "."
}

// hasPlacedLogs reports whether some member lacks a partition.
func hasPlacedLogs(status *client.Status) bool {
	partitions := status.Leaderless
	for _, m := range status.Members {
		partitions += m.Leads
	}
	return slices.ContainsFunc(status.Members, func(m *client.Member) bool { return !m.Leaving && m.Replicas < partitions })
}

type memberAddCommand struct {
	memberChange
	PeerAddress string `arg:"" help:"The HOST:PORT at which the members reach it."`
	Learner     bool   `help:"It only copies the logs, and does not vote."`
}

func (*memberAddCommand) Help() string {
	return "Start the server first, with --name and --peer-listen, and without --bootstrap. It copies the logs that are on all members, and votes once it has caught up. " +
		"The command waits until it has them. \"tidemark rebalance\" then gives it a share of the logs with a replication factor.\n\n" +
		"If the peer addresses of all members have changed, run it for each member, with the new address. That needs no majority. " +
		"The members accept an address only if the server there has the name and the data of that member. They store it once they have a majority."
}

func (c *memberAddCommand) Run(t *tool) error {
	add := func(server *client.Client) (*client.Status, error) {
		return server.AddMember(t.ctx, &client.AddMemberRequest{Id: c.Name, PeerAddress: c.PeerAddress, Learner: c.Learner})
	}
	moved := false
	err := c.call(func(server *client.Client) error {
		status, err := server.Status(t.ctx)
		if errors.Is(err, client.ErrUnreachable) {
			return err
		} else if moved = err == nil && isStranded(status, c.Name); !moved {
			return nil // the change may be allowed where the status is not
		}
		_, err = add(server)
		return err
	})
	if err != nil {
		return err
	} else if !moved {
		return c.run(t, joining, add)
	}
	// The server that has answered may be that member itself. So tell each one that answers at once.
	for address := range strings.SplitSeq(c.Server, ",") {
		one := c.remote
		one.Server, one.RetryFor = address, 0
		one.call(func(server *client.Client) error { _, err := add(server); return err })
	}
	return t.put(&client.Member{Id: c.Name, PeerAddress: c.PeerAddress},
		"%s is at %s. Do the same for each member that \"tidemark status\" still shows as down.", c.Name, c.PeerAddress)
}

// isStranded reports whether the cluster has that member, and may lack a leader until it has the
// addresses of more members.
func isStranded(status *client.Status, name string) bool {
	balance := 0
	for _, m := range status.Members {
		switch {
		case m.Learner || m.Leaving:
		case isUp(m):
			balance++
		default:
			balance--
		}
	}
	m := findMember(status, name)
	return m != nil && (balance <= 0 || status.LeaderId == "" && !isUp(m))
}

type memberReplaceCommand struct {
	memberChange
	PeerAddress string `arg:"" optional:"" help:"The HOST:PORT of the new server, if it differs from that of the old one."`
}

func (*memberReplaceCommand) Help() string {
	return "Use it if a member has lost its data, or stops for damage. Start the new server first, with the same --name, on an empty directory, and without --bootstrap.\n\n" +
		"It needs a majority of the voters without that member, and a majority of the replicas of each partition. The new member gets a new id, and the role and the partitions of the old one. " +
		"The command waits until it has copied them."
}

func (c *memberReplaceCommand) Run(t *tool) error {
	return c.run(t, joining, func(server *client.Client) (*client.Status, error) {
		return server.AddMember(t.ctx, &client.AddMemberRequest{Id: c.Name, PeerAddress: c.PeerAddress, Replace: true})
	})
}

type memberPromoteCommand struct{ memberChange }

func (c *memberPromoteCommand) Run(t *tool) error {
	return c.run(t, settling, func(server *client.Client) (*client.Status, error) {
		return server.UpdateMember(t.ctx, &client.UpdateMemberRequest{Id: c.Name})
	})
}

type memberDemoteCommand struct{ memberChange }

func (*memberDemoteCommand) Help() string {
	return "Its partitions of logs with a replication factor move to the other voters, as with \"tidemark members remove\"."
}

func (c *memberDemoteCommand) Run(t *tool) error {
	return c.run(t, settling, func(server *client.Client) (*client.Status, error) {
		return server.UpdateMember(t.ctx, &client.UpdateMemberRequest{Id: c.Name, Learner: true})
	})
}

type memberRemoveCommand struct {
	memberChange
	DryRun bool `help:"Only print the moves, and what would be amiss afterwards."`
}

func (*memberRemoveCommand) Help() string {
	return "The member need not run. If it runs, it stops by itself. To add that server again, empty its directory first.\n\n" +
		"Its partitions of logs with a replication factor move to the other members, and the command waits for that. " +
		"If the member runs and the others lack room, the command fails, and changes nothing.\n\n" +
		"Keep a running member up until the command succeeds: it keeps its votes until the others have caught up. After a timeout, repeat the command.\n\n" +
		"If all other voters have a partition already, it has fewer replicas until there is another voter. One voter must stay that is not drained."
}

func (c *memberRemoveCommand) dryRun(t *tool) error {
	return c.call(func(server *client.Client) error {
		plan, err := server.Rebalance(t.ctx, &client.RebalanceRequest{DryRun: true, Remove: c.Name})
		if err != nil {
			return err
		}
		return t.put(plan, "Nothing has changed. This is the plan:\n\n%s%s", moveTable(plan), afterwards(plan))
	})
}

func (c *memberRemoveCommand) Run(t *tool) error {
	if c.DryRun {
		return c.dryRun(t)
	}
	var status *client.Status
	err := c.call(func(server *client.Client) (err error) {
		status, err = server.RemoveMember(t.ctx, c.Name)
		if reason.Of(err) != reason.Invalid {
			return err
		}
		status, _ = server.Status(t.ctx)
		if status != nil && findMember(status, c.Name).GetLeaving() { // the command is repeated, and waits again
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	result := map[string]string{"removed": c.Name}
	if c.NoWait {
		return t.put(result, "%s is leaving. \"tidemark status\" shows how far it is.", c.Name)
	}
	if status.MemberId == c.Name { // that server is about to stop
		var others []string
		for _, m := range status.Members {
			if m.Id != c.Name && m.Address != "" {
				others = append(others, m.Address)
			}
		}
		c.Server = cmp.Or(strings.Join(others, ","), c.Server)
	}
	return c.call(func(server *client.Client) error {
		status, err := c.await(t, server, status, func(status *client.Status) string {
			if m := findMember(status, c.Name); m.GetWaitsFor() != "" {
				return describeChange(m)
			} else if len(status.Members) == 0 || m != nil {
				return "some partitions still have " + c.Name
			}
			return ""
		})
		if err != nil {
			return err
		}
		return t.put(result, "Removed %s. %s", c.Name, tolerance(status))
	})
}
