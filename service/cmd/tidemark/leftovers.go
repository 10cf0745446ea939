package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/reason"
)

// deletedAtOnce is the number of concurrent deletions of groups. They share their syncs.
const deletedAtOnce = 64

// choice chooses the groups or the producer names to delete.
type choice struct {
	Name   string `arg:"" optional:"" help:"The exact name."`
	Prefix string `help:"All whose names start with this text."`
	Idle   period `placeholder:"DURATION" help:"All that were not used for this long, such as 7d."`
	DryRun bool   `help:"Print what would be deleted, and change nothing."`
}

// check refuses an empty selection, so that an unset variable in a script deletes nothing.
func (s choice) check() error {
	if s.Name == "" && s.Prefix == "" && s.Idle == 0 {
		return errors.New("want a name, --prefix, or --idle with a duration above 0")
	}
	return nil
}

// summary returns the last line of a deletion, after the table that has these rows.
func (s choice) summary(rows []string, noun string) string {
	text, n := "", count(uint64(len(rows)-1), noun)
	if len(rows) > 1 {
		text = columns(rows...) + "\n\n"
	}
	if s.DryRun {
		return text + "A dry run: it would delete " + n + "."
	}
	return text + "Deleted " + n + "."
}

type deleteGroupCommand struct {
	choice
	Force bool `help:"Also delete groups with members. Stop their consumers or revoke their credentials first, or they join again."`
	remote
}

func (*deleteGroupCommand) Help() string {
	return "With --prefix and --idle, a group must match both. Without --force, groups with members stay. " +
		"A commit is a use, and so is a member that joins or leaves. The time of use is exact to a minute.\n\n" +
		"Reading is not a use. A gRPC consumer of a quiet log keeps its group by committing the same offsets again. " +
		"A consumer that comes back after the deletion has no offsets, so it repeats or skips records.\n\n" +
		"\"tidemark serve --expire-groups\" deletes idle groups by the same rules. In a cluster, set it on all members. " +
		"After a start, the server first waits for an hour, or for that period if it is shorter."
}

func (c *deleteGroupCommand) Run(t *tool) error {
	if err := c.check(); err != nil {
		return err
	} else if c.Force && c.Idle > 0 {
		return errors.New("a group with members is not idle: want either --force or --idle")
	}
	return c.call(func(server *client.Client) error {
		if c.choice == (choice{Name: c.Name}) {
			if err := c.delete(t.ctx, server, c.Name); err != nil {
				return adviseOnGroup(err)
			}
			return t.put(map[string]string{"deleted": c.Name}, "Deleted the group %s.", c.Name)
		}
		groups, err := c.find(t.ctx, server)
		if err != nil {
			return err
		} else if !c.DryRun {
			groups, err = c.deleteAll(t.ctx, server, groups)
		}
		rows, key := []string{"GROUP\tLAST USED"}, "deleted"
		if c.DryRun {
			key = "would_delete"
		}
		for _, g := range groups {
			if rows = append(rows, cell(g.Group)+"\t"+lastUsed(g.UsedMs)); t.json {
				putJSON(t.out, map[string]string{key: g.Group}) // run reports an error of the output
			}
		}
		if !t.json {
			t.put(nil, "%s", c.summary(rows, "group"))
		}
		return adviseOnGroup(err)
	})
}

func (c *deleteGroupCommand) delete(ctx context.Context, server *client.Client, group string) error {
	if c.Force {
		return server.ForceDeleteGroup(ctx, group)
	}
	return server.DeleteIdleGroup(ctx, group, time.Duration(c.Idle))
}

func lastUsed(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return formatTime(ms)
}

// find returns the selected groups. Those with members need --force.
func (c *deleteGroupCommand) find(ctx context.Context, server *client.Client) (found []*client.GroupInfo, _ error) {
	groups, err := server.ListGroups(ctx, max(c.Prefix, c.Name))
	for _, g := range groups {
		switch {
		case len(g.Members) > 0 && !c.Force, c.Name != "" && g.Group != c.Name, !strings.HasPrefix(g.Group, c.Prefix):
		case c.Idle == 0 || time.Since(time.UnixMilli(g.UsedMs)) >= time.Duration(c.Idle):
			found = append(found, g)
		}
	}
	return found, err
}

// deleteAll returns the groups that it has deleted, also after an error. It skips a group that has
// come into use or has gone meanwhile. A denied group does not stop the others.
func (c *deleteGroupCommand) deleteAll(ctx context.Context, server *client.Client, groups []*client.GroupInfo) ([]*client.GroupInfo, error) {
	deleted, denied := make([]*client.GroupInfo, len(groups)), make([]error, len(groups))
	calls, going := errgroup.WithContext(ctx)
	calls.SetLimit(deletedAtOnce)
	for i, g := range groups {
		calls.Go(func() error {
			if going.Err() != nil {
				return going.Err()
			}
			switch err := c.delete(ctx, server, g.Group); {
			case err == nil:
				deleted[i] = g
			case reason.Of(err) == reason.Denied, reason.Of(err) == reason.GroupInUse && c.Force:
				denied[i] = err
			case reason.Of(err) != reason.GroupInUse && reason.Of(err) != reason.NoSuchGroup:
				return err
			}
			return nil
		})
	}
	err := calls.Wait()
	return slices.DeleteFunc(deleted, func(g *client.GroupInfo) bool { return g == nil }), cmp.Or(err, cmp.Or(denied...))
}

type producersCommand struct {
	List   listProducersCommand   `cmd:"" default:"withargs" help:"List the names of producers. \"tidemark producers\" does the same."`
	Delete deleteProducersCommand `cmd:"" help:"Free names of producers, and fence these producers."`
}

func (*producersCommand) Help() string {
	return "A producer with a name, as in \"tidemark append --producer\", ends all earlier producers of that name: they get FENCED. " +
		"Each principal has its own names. These commands need the action \"cluster\".\n\n" +
		"A server or a cluster keeps 10,000 names of up to 249 bytes, and has a notice from 8,000 on. At the limit, a principal with few names " +
		"uses a reserve. Any other new name frees the least recently used names of the principals that have most, 100 at a time. " +
		"A name stays if its producer has appended in the last seven days, or if its principal has fewer names than the caller. " +
		"If no name can be freed, the new one gets TOO_LARGE.\n\n" +
		"The producer of a freed name gets FENCED, and must start again. For that, the server remembers the last 50,000 freed names."
}

type listProducersCommand struct {
	Prefix string `help:"List only the names that start with this text."`
	remote
}

func (c *listProducersCommand) Run(t *tool) error {
	return c.call(func(server *client.Client) error {
		producers, err := server.ListProducers(t.ctx, &client.ProducerFilter{Prefix: c.Prefix})
		if err != nil {
			return err
		}
		return putProducers(t, producers, func(rows []string) string {
			if len(producers) == 0 {
				return "No producer names."
			}
			return columns(rows...)
		})
	})
}

type deleteProducersCommand struct {
	choice
	Principal string `help:"All of this principal, such as user:ann."`
	remote
}

func (*deleteProducersCommand) Help() string {
	return "Without --principal, it covers the names of all principals. A name must match all flags. A running producer with such a name gets FENCED, " +
		"and must start again. The start of a producer is a use, and so is an append in the last seven days. " +
		"The server may forget earlier appends, so --idle 30d may match a producer that appended ten days ago."
}

func (c *deleteProducersCommand) Run(t *tool) error {
	if err := c.check(); err != nil && c.Principal == "" {
		return err
	}
	return c.call(func(server *client.Client) error {
		act := server.DeleteProducers
		if c.DryRun {
			act = server.ListProducers
		}
		producers, err := act(t.ctx, &client.ProducerFilter{Name: c.Name, Prefix: c.Prefix, Principal: c.Principal, IdleMs: uint64(time.Duration(c.Idle).Milliseconds())})
		if err != nil {
			return err
		} else if c.Name != "" && c.Idle == 0 && len(producers) == 0 {
			return advise(fmt.Errorf("there is no producer %q", c.Name), "\"tidemark producers\" lists the names.")
		}
		return putProducers(t, producers, func(rows []string) string { return c.summary(rows, "producer name") })
	})
}

// putProducers prints a line of JSON for each producer, or the text for the rows of their table.
func putProducers(t *tool, producers []*client.ProducerInfo, text func(rows []string) string) error {
	rows := []string{"PRODUCER\tPRINCIPAL\tEPOCH\tLAST USED"}
	for _, p := range producers {
		if rows = append(rows, fmt.Sprintf("%s\t%s\t%d\t%s", cell(p.Name), cell(p.Principal), p.Epoch, lastUsed(p.UsedMs))); t.json {
			putJSON(t.out, p) // run reports an error of the output
		}
	}
	if t.json {
		return nil
	}
	return t.put(nil, "%s", text(rows))
}
