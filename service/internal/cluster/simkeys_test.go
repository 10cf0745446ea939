package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/wal"
)

// planKeys leaves a spare server, and sometimes the chores that change members.
func planKeys(s *sim) {
	s.planScene()
	s.plan.servers = 3
	if s.oneIn(3) {
		s.plan.chores, s.plan.length = someOf(s, simChores, 2), 6*time.Second
	}
}

// keyOperator is the operator with the key files of the servers. A key is a number.
type keyOperator struct {
	*actor
	files map[*simServer]*codectest.Keys
}

// useKeys turns encryption on, and rotates twice, member by member. A key then goes missing, or a
// server with other keys wants to join. The status must warn while the keys differ. A read that
// needs the lost key must name it, and the other server must be refused.
func useKeys(a *actor) {
	o := keyOperator{a, map[*simServer]*codectest.Keys{}}
	a.after(a.about(2*time.Second), a.endFaultsSoon)
	for i, server := range a.members() {
		o.give(server, 1)
		err := o.restart(server)
		a.check(err == nil, "false alarm: %v refuses its first key: %v", server, err)
		if i == 0 {
			o.awaitWarning(server, "not encrypted on")
		}
	}
	a.note("clusters encrypted")
	o.rotate(1, 2)
	o.rotate(1, 2, 3)
	if a.oneIn(3) {
		o.inviteStranger()
	} else {
		o.loseKey(oneOf(a.sim, a.members()...))
	}
	for _, spare := range a.serversWith(pb.Peer_REMOVED) {
		o.give(spare, 3)
	}
	a.eventually("end the warnings about keys", func() error {
		if p := a.anyProcess(); a.warns(p, "encrypt") {
			return fmt.Errorf("%v warns", p)
		}
		return nil
	})
}

// give writes the key file of a server.
func (o keyOperator) give(server *simServer, keys ...byte) {
	o.logf("%v gets the keys %v", server, keys)
	if o.files[server] == nil {
		o.files[server] = new(codectest.Keys)
	}
	o.files[server].Set(keys...)
	server.codec = func() *wal.Codec {
		codec, err := wal.NewCodec(wal.CodecOptions{Keys: o.files[server].Get, AcceptPlain: true})
		o.check(err == nil, "needless stop: %v has no codec: %v", server, err)
		return codec
	}
}

func isUp(server *simServer) error {
	if p := server.process; !p.running() || p.paused() {
		return fmt.Errorf("%v is down", server)
	}
	return nil
}

// restart returns nil once the server runs again, or the error with which it refuses its keys.
func (o keyOperator) restart(server *simServer) (refusal error) {
	server.onRefusal = func(err error) bool {
		if errors.Is(err, wal.ErrKey) {
			refusal = err
		}
		return refusal != nil
	}
	if p := server.process; p != nil {
		p.losePower(o.about(50 * time.Millisecond))
	} else {
		o.start(server)
	}
	o.eventually("start with other keys", func() error {
		if refusal != nil {
			return nil
		}
		return isUp(server)
	})
	server.onRefusal = nil
	return refusal
}

// reload is restart for a process that keeps running. It falls back on a restart after a fault.
func (o keyOperator) reload(server *simServer) error {
	if p := server.process; isUp(server) == nil {
		server.onRefusal = func(err error) bool { return errors.Is(err, wal.ErrKey) }
		err := o.call(p, patience, func(context.Context) error { return p.engine.ReloadKeys() })
		server.onRefusal = nil
		if err == nil || errors.Is(err, wal.ErrKey) {
			o.note("reloads of keys", p, err)
			return err
		}
	}
	return o.restart(server)
}

func (o keyOperator) rotate(keys ...byte) {
	for i, server := range o.members() {
		o.give(server, keys...)
		err := oneOf(o.sim, o.reload, o.reload, o.restart)(server)
		o.check(err == nil, "false alarm: %v refuses all its keys: %v", server, err)
		if i == 0 {
			o.awaitWarning(server, "is missing on")
		}
	}
	o.takeAppends("after a rotation")
}

func (o keyOperator) awaitWarning(server *simServer, text string) {
	o.eventually("warn of different keys", func() error {
		if isUp(server) != nil || !o.warns(server.process, text) {
			return fmt.Errorf("%v does not say %q", server, text)
		}
		return nil
	})
}

// loseKey takes the key 2 out of a file. If the member accepts that, it goes on without the key, and
// none of its reads may fail.
func (o keyOperator) loseKey(server *simServer) {
	o.give(server, 1, 3)
	err := oneOf(o.sim, o.reload, o.restart)(server)
	if err == nil {
		o.note("keys retired", server)
	} else {
		o.check(strings.Contains(err.Error(), wal.Key{2}.ID().String()), "false alarm: %v names another key: %v", server, err)
		o.note("lost keys named", server)
		o.give(server, 1, 2, 3)
	}
	err = o.restart(server)
	o.check(err == nil, "late refusal: %v: %v", server, err)
}

// inviteStranger tries to add a server with other keys, or none. It then joins with only the newest key.
func (o keyOperator) inviteStranger() {
	server := o.serversWith(pb.Peer_REMOVED)[0]
	if o.oneIn(2) {
		o.give(server, 1, 9)
	}
	o.wipe(server)
	req := &pb.AddMemberRequest{Id: server.name, PeerAddress: server.address}
	o.eventually("refuse other keys", func() error {
		err := o.command("members added", server, func(ctx context.Context, e *engine.Engine) error { return e.AddMember(ctx, req) })
		o.check(err != nil, "silent join: %v has other keys than the members", server)
		if strings.Contains(err.Error(), "the cluster encrypts") {
			return nil
		}
		return err
	})
	o.note("strangers refused", server)
	o.give(server, 3)
	server.role = pb.Peer_VOTER
	o.wipe(server)
}
