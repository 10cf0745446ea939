package cluster_test

// Advice is a promise. A failure begins with the name of the rule that it breaks:
//
//	unknown advice  statusLines has each notice, and each warning that names a command.
//	useless advice  After the operator has obeyed each line once, the status asks for nothing more.
//
// The engine's status has no lines about a server's sockets, callers and certificates. Package server tests those.

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// A statusLine is a kind of notice or warning. Unless it stays, it must be gone at the end of a run.
type statusLine struct {
	*regexp.Regexp
	stays bool // it asks for nothing
}

var (
	needsPlan    = regexp.MustCompile(`^log .*; run tidemark rebalance, or change the factor$`)
	needsVoters  = regexp.MustCompile(`^log .*; add (a|\d+) voters? and run tidemark rebalance, or (lower the factor|assign fewer replicas)$`)
	waitsForRoom = regexp.MustCompile(`^the move of .* waits for room on ([^,]*), .*: free space, or add a member in that rack and run tidemark rebalance$`)
)

var statusLines = []statusLine{
	{Regexp: regexp.MustCompile(`^the loss of .* would stop `), stays: true},
	{Regexp: regexp.MustCompile(`^log .*; an assignment has chosen that$`), stays: true},
	{Regexp: regexp.MustCompile(`^\d+ more differences between settings and replicas$`), stays: true},

	// obeyStatus obeys these.
	{Regexp: needsPlan},
	{Regexp: needsVoters},

	// These end when the members run, and have caught up.
	{Regexp: regexp.MustCompile(`^log .*; their moves have not ended$`)},
	{Regexp: regexp.MustCompile(`^the move of .* waits for (a member that has the partition|.*, which does not answer|.* to catch up)$`)},
	{Regexp: regexp.MustCompile(`^\d+ more moves wait for members$`)},
	{Regexp: regexp.MustCompile(`^log .* has no leader: start `)},
	{Regexp: regexp.MustCompile(`^log .* is damaged on .*\. It copies the partition again `)},

	// A member says this beside the line above, if a lost replica had records in the journal. It ends with that replica.
	{Regexp: regexp.MustCompile(`^journal: it has records that data/logs/.* lacks, .*: file does not exist; run tidemark verify data$`)},

	// addMembersForRoom and freeDisks obey these.
	{Regexp: waitsForRoom},
	{Regexp: regexp.MustCompile(`^the move of .* waits for room on .*: free space$`)},
	{Regexp: regexp.MustCompile(`^log .* is damaged on .*\. The new copy waits for room `)},

	// woundMajority repairs the files, or promotes a member by force. forceAlone and reconcile obey the last two.
	{Regexp: regexp.MustCompile(`^log .* is damaged on .*\. (The others .* are no sound majority|No other member has a copy)`)},
	{Regexp: regexp.MustCompile(`^the cluster refuses a rebalance and a new factor for now: `)},
	{Regexp: regexp.MustCompile(`^since a forced promotion, .*: run tidemark members promote for the others$`)},

	// Only the operator can judge the records of such a copy, and it stays until then.
	{Regexp: regexp.MustCompile(`a forced promotion has lost the move .* get its records with tidemark dump\. To end this warning`), stays: true},
}

// kindOf returns nil for a line that the simulation does not know.
func kindOf(line string) *statusLine {
	for i, kind := range statusLines {
		if kind.MatchString(line) {
			return &statusLines[i]
		}
	}
	return nil
}

// checkKnown fails for a line that the operator could not obey.
func (s *sim) checkKnown(status *pb.Status) {
	for _, line := range slices.Concat(status.Notices, status.Warnings) {
		if slices.Contains(status.Notices, line) || strings.Contains(line, "tidemark ") {
			s.check(kindOf(line) != nil, "unknown advice: add this to statusLines: %s", line)
		}
	}
}

// freshStatus returns a status that has all earlier commands.
func (a *actor) freshStatus() (*pb.Status, error) {
	p := a.coordinator()
	if p == nil {
		return nil, errors.New("the meta log has no leader")
	}
	var status *pb.Status
	_, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error {
		err := e.Barrier(ctx)
		status = e.Status(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	a.checkKnown(status)
	return status, nil
}

// awaitAdvice returns the lines that need a command, once all moves and all other lines have ended.
func (a *actor) awaitAdvice() (lines []string) {
	a.eventually("end its notices", func() error {
		status, err := a.freshStatus()
		if err != nil {
			return err
		}
		if status.Moves > 0 {
			return fmt.Errorf("%d partitions move", status.Moves)
		}
		lines = nil
		for _, line := range slices.Concat(status.Warnings, status.Notices) {
			switch kind := kindOf(line); {
			case needsPlan.MatchString(line), needsVoters.MatchString(line):
				lines = append(lines, line)
			case kind != nil && !kind.stays:
				return errors.New(line)
			}
		}
		return nil
	})
	return lines
}

// obeyStatus does what each line says. If a line offers two ways, it takes either.
func (a *actor) obeyStatus() {
	lines := a.awaitAdvice()
	if lines == nil {
		return
	}
	for _, line := range lines {
		a.logf("the operator obeys: %s", line)
		if match := needsVoters.FindStringSubmatch(line); match != nil {
			a.addVotersOrAskLess(match[1], match[2])
		} else {
			a.rebalanceOrChangeFactor()
		}
	}
	left := a.awaitAdvice()
	a.check(left == nil, "useless advice: the operator has obeyed %q, and the status says %q", lines, left)
}

func (a *actor) rebalanceOrChangeFactor() {
	eligible, setting := a.eligibleAndFactor()
	if n := 1 + a.IntN(len(eligible)); n != setting && a.oneIn(2) {
		a.setFactorOnAdvice(n)
	} else {
		a.rebalanceOnAdvice()
	}
}

func (a *actor) addVotersOrAskLess(number, less string) {
	eligible, _ := a.eligibleAndFactor()
	switch {
	case a.oneIn(2):
		n, _ := strconv.Atoi(number) // 0 for "a"
		for range max(n, 1) {
			a.addVoter(a.drawRack(len(a.servers)))
			a.note("voters added on advice")
		}
		a.eventually("add voters", a.reconcile)
		a.rebalanceOnAdvice()
	case less == "lower the factor":
		a.setFactorOnAdvice(len(eligible))
	default:
		for n := range a.plan.partitions {
			a.eventually("take an assignment", func() error { return a.assign(eligible[:1], n) })
		}
		a.note("assignments on advice")
	}
}

func (a *actor) rebalanceOnAdvice() {
	a.eventually("rebalance", func() error { return a.rebalance("rebalances on advice", new(pb.RebalanceRequest)) })
}

func (a *actor) setFactorOnAdvice(n int) {
	a.eventually("take a factor", func() error { return a.setFactor(n) })
	a.note("factors set on advice")
}

// eligibleAndFactor returns the members that may get replicas, and the setting of the main log.
func (a *actor) eligibleAndFactor() (eligible []*simServer, factor int) {
	var found layout
	a.eventually("list its members", func() error {
		p := a.coordinator()
		if p == nil {
			return errNoAnswer
		}
		_, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error { return e.Barrier(ctx) })
		found = layoutOf(p.engine)
		return err
	})
	for _, m := range found.members {
		if m.Role == pb.Peer_VOTER && !m.Draining {
			eligible = append(eligible, a.server(m.Name))
		}
	}
	return eligible, found.factor
}

// addVoter starts a new machine. reconcile then adds it.
func (s *sim) addVoter(rack string) {
	name := string(rune('A' + len(s.servers)))
	server := &simServer{name: name, address: name, rack: rack, role: pb.Peer_VOTER}
	s.servers = append(s.servers, server)
	s.wipe(server)
}

// addMembersForRoom obeys the moves that wait for room, and frees no space. It repeats the rebalance,
// since a plan passes over a member that does not answer. If the wait lasts, it adds another member,
// since the first may have taken the place of one that is leaving.
func (a *actor) addMembersForRoom() {
	nextHelp := map[string]time.Duration{} // by the member that lacks room
	a.eventually("end the waits for room with new members", func() error {
		status, err := a.freshStatus()
		if err != nil {
			return err
		}
		i := slices.IndexFunc(status.Warnings, waitsForRoom.MatchString)
		if i < 0 {
			return nil
		}
		line := status.Warnings[i]
		for name := range strings.SplitSeq(waitsForRoom.FindStringSubmatch(line)[1], " and ") {
			if a.now() >= nextHelp[name] {
				nextHelp[name] = a.now() + 30*time.Second
				a.addVoter(a.server(name).rack)
				a.note("members added for room", name)
			}
		}
		a.reconcile()
		a.sleep(time.Second / 2)
		a.rebalance("rebalances for room", new(pb.RebalanceRequest))
		return errors.New(line)
	})
}
