package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/tidemark/tidemark/service/internal/cluster"
	"github.com/tidemark/tidemark/service/internal/engine"
	_ "github.com/tidemark/tidemark/service/internal/hangup" // for the time before and after Run
	"github.com/tidemark/tidemark/service/internal/seeds"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/sockets"
)

type serveCommand struct{ serveFlags }

func (*serveCommand) Help() string {
	return "A flag overrides its environment variable, and that overrides the file of --config. " +
		"The server follows changes to the certificates, the tokens and the ACL by itself; SIGHUP makes it look at once. It reads new keys only after SIGHUP.\n\n" +
		"After Ctrl-C or SIGTERM it answers the appends that it has taken, and stops. A second signal stops it at once.\n\n" +
		"A member of a cluster first hands its leadership to the others. If its disk fails or it is removed, it stops by itself, with an exit code above 0."
}

// The times that a member gets when it stops.
const (
	resignFor = 3 * time.Second // to hand over its leadership
	failFor   = time.Second     // to answer and to close its files after a failure. Its disk may hang
)

func (c *serveCommand) Run(t *tool) error {
	// Both come before the files are read, so no signal about a later change gets lost.
	hangups, stopHangups := catchHangups()
	defer stopHangups()
	keyHangups, stopKeyHangups := catchHangups()
	defer stopKeyHangups()

	// The data directory comes last, so a server that cannot start leaves no files.
	s, err := c.load(t.stderr)
	if err != nil {
		return err
	}
	var l listeners
	defer l.close()
	if err := l.open(s); err != nil {
		return err
	}
	if s.peers != nil {
		s.server.PeerTLS = s.peers.tls
	}
	go s.reloadAfter(hangups)

	// The probes get their answers while the engine opens.
	ctx, stop := context.WithCancel(t.untilDevEnds())
	s.onOpen = s.watchKeys(ctx, keyHangups)
	front, served := server.New(s.server), make(chan error, 1)
	defer stop()
	go func() { served <- front.Serve(ctx, l.clients) }()
	addThreads()
	go limitGarbage(ctx, s.server.Limits)
	start := s.newStartup(t.systemd)
	closeEngine, err := s.openUnlessInterrupted(t.ctx, l.peers, start)
	if closeEngine == nil {
		stop()
		return errors.Join(err, <-served)
	}
	front.Attach(s.server.Engine)
	t.put(s.summary(), "%s", s.banner(t))
	t.out.Flush() // the server also runs if nobody reads this
	go start.follow(ctx, front, s.server.Engine)

	defer context.AfterFunc(t.ctx, func() {
		s.server.Logger.Info("stopping; a second signal stops at once")
		t.systemd.notify(s.server.Logger, "STOPPING=1")
		resigning, cancel := context.WithTimeout(ctx, min(resignFor, s.server.Limits.Shutdown))
		defer cancel()
		front.Resign(resigning)
		stop()
	})()
	ended := make(chan error, 1)
	go func() { ended <- errors.Join(<-served, closeEngine()) }()
	return awaitEnd(s.server.Engine, ended, stop)
}

// catchHangups returns a channel that gets each SIGHUP, until stop closes it.
func catchHangups() (_ <-chan os.Signal, stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	return hangups, func() {
		signal.Stop(hangups)
		close(hangups)
	}
}

func (s *settings) reloadAfter(hangups <-chan os.Signal) {
	for range hangups {
		s.server.Logger.Info("SIGHUP: reloading the certificates, the tokens and the ACL")
		s.server.Guard.Reload() // logs its errors
		if peers := s.server.PeerTLS; peers != nil {
			peers.Reload()
		}
	}
}

// listeners are the open ports of a server. Some may be nil.
type listeners struct{ clients, kafka, peers net.Listener }

// open also sets the ports in s.
func (l *listeners) open(s *settings) (err error) {
	listen := func(address *net.TCPAddr, advice string) (net.Listener, error) {
		listener, err := sockets.Listen(address)
		if err != nil {
			return nil, advise(err, "Choose another address %s.", advice)
		}
		address.Port = listener.Addr().(*net.TCPAddr).Port
		return listener, nil
	}
	l.clients, err = listen(s.address, "with --listen, such as 127.0.0.1:0 for any free port")
	if err == nil && s.kafka != nil {
		l.kafka, err = listen(s.kafka, "for Kafka clients with --kafka-listen, or set it to off")
		s.server.Kafka = l.kafka
	}
	if err == nil && s.peers != nil {
		l.peers, err = listen(s.peers.address, "for the other members with --peer-listen")
		s.advertise()
	}
	return err
}

func (l *listeners) close() {
	for _, listener := range []net.Listener{l.clients, l.kafka, l.peers} {
		if listener != nil {
			listener.Close()
		}
	}
}

// openUnlessInterrupted is openEngine, but returns two nils soon after ctx has ended. The process must
// then end. For the files that is a crash, and the next start recovers them.
func (s *settings) openUnlessInterrupted(ctx context.Context, peers net.Listener, start *startup) (func() error, error) {
	var closeAll func() error
	opened := make(chan error, 1)
	go func() {
		var err error
		if closeAll, err = s.openEngine(ctx, peers, start); err == ctx.Err() {
			err = nil
		}
		opened <- err
	}()
	select {
	case err := <-opened:
		return closeAll, err
	case <-ctx.Done():
	}
	select {
	case err := <-opened:
		return closeAll, err
	case <-time.After(failFor):
		s.server.Logger.Info("stopping before the start is complete")
		return nil, nil
	}
}

// openEngine sets s.server.Engine, and connects a member with the others. With seeds, it waits for
// their cluster until ctx ends.
func (s *settings) openEngine(ctx context.Context, peers net.Listener, start *startup) (closeAll func() error, err error) {
	var network *cluster.Transport
	var list seeds.List
	disconnect := func() {}
	if s.peers != nil {
		network = cluster.New(cluster.Config{Listener: peers, TLS: s.peers.tls, Logger: s.engine.Logger})
		s.engine.Cluster.Network, disconnect, list = network, network.Close, s.peers.seeds
	}
	logs, err := seeds.Open(ctx, list, s.engine, start.waitsForSeeds)
	if err != nil {
		disconnect()
		return nil, explainOpen(err)
	}
	s.onOpen(logs.Engine)
	closeAll = func() error {
		defer disconnect()
		return logs.Close()
	}
	if network != nil {
		network.Start(logs)
	}
	if list != nil {
		err = logs.Await(ctx, server.DefaultLog)
	} else if s.makesFirstLog() && logs.IsNew() {
		_, err = logs.CreateLog(server.DefaultLog, nil)
	}
	if err != nil {
		closeAll() // err is the cause
		return nil, err
	}
	s.server.Engine = logs.Engine
	return closeAll, nil
}

func explainOpen(err error) error {
	if errors.Is(err, engine.ErrMember) {
		return advise(err, "Use the --name and the --peer-listen that it had before. Alone, it would acknowledge records that the other members never get.")
	}
	return explainKeys(err)
}

// awaitEnd returns the result of the server. If the member fails first, awaitEnd stops the server.
func awaitEnd(logs *engine.Engine, ended <-chan error, stop func()) error {
	select {
	case err := <-ended:
		return err
	case <-logs.Down():
	}
	cause := logs.Err()
	if cause == nil { // closeEngine has stopped it
		return <-ended
	}
	stop()
	select {
	case <-ended:
	case <-time.After(failFor):
	}
	return fmt.Errorf("this member has stopped: %w", explainKeys(cause))
}

type checkCommand struct{ serveFlags }

func (*checkCommand) Help() string {
	return `It reads the configuration, the keys, the certificates, the tokens, the ACL, and the identity and the meta log of the data directory. It opens no port and takes no lock, so it works beside a running server. It refuses the settings and files that "serve" would refuse, and lists each cause. It does not see whether a port is free, or what the other members say. It warns of a user in the ACL that no token has.

Encrypted data needs --keys. The command refuses a key file that lacks a key of the stored data, but it does not see backups. Trimmed records count until their segment is gone, so an idle partition may need an old key for ever.

The server checks its keys in the same way, but skips that if they are the same as at its last start. So run this command if another program or an older version has written with other keys in between.`
}

func (c *checkCommand) Run(t *tool) error {
	s, err := c.load(t.stderr)
	if s != nil && !c.Memory {
		err = errors.Join(err, explainOpen(engine.CheckDirectory(s.engine)))
	}
	if err != nil {
		return err
	}
	where := s.address.String() + " for gRPC and HTTP"
	if s.kafka != nil {
		where += ", and on " + s.kafka.String() + " for Kafka clients"
	}
	return t.put(s.summary(), "The configuration is good. The server would listen on %s.\n\n%s", where, s.promises())
}
