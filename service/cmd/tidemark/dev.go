package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/service/client"
)

const maxDevServers = 9

type devCommand struct {
	Servers   int     `default:"3" help:"The number of servers, up to 9. If the directory has more, all of those run."`
	Elect     *string `enum:"raft,manual" placeholder:"MODE" help:"With raft, the members elect the leaders. With manual, you choose them. The default is raft, or the mode of the last run."`
	Data      string  `default:"./tidemark-dev" predictor:"dir" help:"The directory for the data, the configuration and the log of each server."`
	FreePorts bool    `help:"Take any free ports for new servers, instead of those from 8080, 9092 and 7070 on."`
}

func (*devCommand) Help() string {
	return "Each server is a process of its own, on loopback and without TLS. Kill one to see what happens. " +
		"The next run goes on with the same data and ports. To begin anew, remove the directory."
}

func (c *devCommand) Run(t *tool) error {
	if c.Servers < 1 || c.Servers > maxDevServers {
		return fmt.Errorf("--servers is %d, want 1 to %d", c.Servers, maxDevServers)
	}
	children, err := c.plan()
	if err != nil {
		return err
	}
	defer stopAll(children)
	ended := make(chan *child, len(children))
	if err := t.startAll(children, ended); err != nil {
		return err
	}

	// If a server ends now, the others might wait for it for ever.
	starting := *t
	ctx, fail := context.WithCancelCause(t.ctx)
	defer fail(nil)
	starting.ctx = ctx
	for _, s := range children {
		go func() {
			<-s.ended
			fail(s.failure())
		}()
	}
	if err := starting.join(children); err != nil {
		return cmp.Or(t.ctx.Err(), context.Cause(ctx), err)
	}

	t.put(map[string]any{"server": addresses(children), "members": children}, "%s", c.banner(t.program, children))
	return t.watch(ended)
}

func (t *tool) startAll(children []*child, ended chan<- *child) error {
	for i, s := range children {
		var flags []string
		if i == 0 && !slices.ContainsFunc(children, (*child).hasData) {
			// If the first server has lost its data, it must not found a second cluster.
			flags = []string{"--bootstrap"}
		}
		if err := s.start(t.ctx, ended, flags...); err != nil {
			return cmp.Or(t.ctx.Err(), err)
		}
	}
	return nil
}

// join adds the servers that wait for that, and returns when all are settled and there are leaders.
func (t *tool) join(children []*child) error {
	var members, waiting []*child
	for _, s := range children {
		err := (&remote{Server: s.URL}).call(func(server *client.Client) error {
			status, err := server.Status(t.ctx)
			if status.GetClusterId() == "" {
				waiting = append(waiting, s)
			} else {
				members = append(members, s)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if len(members) == 0 {
		return fmt.Errorf("no server is a member of a cluster: remove %s to begin anew", children[0].dir)
	}
	server, err := client.New(addresses(members), nil)
	if err != nil {
		return err
	}
	defer server.Close()
	status, err := server.Status(t.ctx)
	for _, s := range waiting {
		if err == nil {
			status, err = server.AddMember(t.ctx, &client.AddMemberRequest{Id: s.Name, PeerAddress: s.Peer, Replace: findMember(status, s.Name) != nil})
		}
	}
	if err != nil {
		return err
	}
	_, err = wait{advice: changeGoesOn, goal: func(status *client.Status) string {
		for _, s := range children {
			if m := findMember(status, s.Name); !m.GetLive() || !m.GetSettled() {
				return s.Name + " is not ready"
			}
		}
		if status.LeaderId == "" || status.Leaderless > 0 {
			return "some partitions have no leader"
		}
		return ""
	}}.run(t, server, status)
	return err
}

// watch reports the servers that end, until the user interrupts it.
func (t *tool) watch(ended <-chan *child) error {
	for {
		t.out.Flush()
		select {
		case <-t.ctx.Done():
			return nil
		case s := <-ended:
			if pause(t.ctx, interruptSkew); t.ctx.Err() == nil {
				again := t.program + " serve --config " + quote(s.path(".json"))
				t.put(map[string]string{"ended": s.Name, "error": s.failure().Error(), "start": again},
					"\n%v\nTo start it again, run this in another terminal:\n\n  %s", s.failure(), again)
			}
		}
	}
}

func addresses(children []*child) string {
	var list []string
	for _, s := range children {
		list = append(list, strings.TrimPrefix(s.URL, "http://"))
	}
	return strings.Join(list, ",")
}

func (c *devCommand) banner(program string, children []*child) string {
	rows, brokers := []string{"  MEMBER\tADDRESS\tKAFKA\tPROCESS\tLOG"}, []string(nil)
	for _, s := range children {
		rows = append(rows, fmt.Sprintf("  %s\t%s\t%s\t%d\t%s", s.Name, s.URL, s.Kafka, s.PID, s.path(".log")))
		brokers = append(brokers, s.Kafka)
	}
	try := []string{
		"export TIDEMARK_SERVER=" + addresses(children),
		program + " append hello",
		program + " status",
		"kcat -b " + strings.Join(brokers, ",") + " -L",
	}
	if len(children) >= 3 {
		if try = append(try, fmt.Sprint("kill -9 ", children[0].PID)); children[0].elect == "manual" {
			try = append(try, program+" promote "+children[1].Name)
		}
		try = append(try, program+" append world", program+" read")
	}
	return fmt.Sprintf("Tidemark runs a cluster of %s, with its data in %s.\n\n%s\n\nTry it in another terminal:\n\n  %s\n\n"+
		"Watch it at %s/ in a browser. Ctrl-C stops all servers.",
		count(uint64(len(children)), "server"), c.Data, columns(rows...), strings.Join(try, "\n  "), children[len(children)-1].URL)
}
