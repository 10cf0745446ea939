package main

import (
	"context"
	"errors"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/server"
)

type serveCommand struct{ serveFlags }

func (*serveCommand) Help() string {
	return "A flag overrides its environment variable, and that overrides the file of --config. " +
		"The server follows changes to the certificates, the tokens and the ACL by itself; SIGHUP makes it look at once.\n\n" +
		"After Ctrl-C or SIGTERM it answers the appends that it has taken, and stops. A second signal stops it at once."
}

func (c *serveCommand) Run(t *tool) (err error) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer close(hangups)
	defer signal.Stop(hangups)

	// The data directory comes last, so a server that cannot start leaves no files.
	s, err := c.load(t.stderr)
	if err != nil {
		return err
	}
	listener, err := net.ListenTCP("tcp", s.address)
	if err != nil {
		return advise(err, "Choose another address with --listen, such as 127.0.0.1:0 for any free port.")
	}
	defer listener.Close()
	s.address.Port = listener.Addr().(*net.TCPAddr).Port
	if s.kafka != nil {
		if s.server.Kafka, err = net.Listen("tcp", s.kafka.String()); err != nil {
			return advise(err, "Choose another address for Kafka clients with --kafka-listen, or set it to off.")
		}
		defer s.server.Kafka.Close()
		s.kafka.Port = s.server.Kafka.Addr().(*net.TCPAddr).Port
	}
	logs, err := engine.Open(s.engine)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	if logs.IsNew() {
		if _, err := logs.CreateLog(server.DefaultLog, nil); err != nil {
			return err
		}
	}
	s.server.Engine = logs

	go func() {
		for range hangups {
			s.server.Logger.Info("SIGHUP: reloading the certificates, the tokens and the ACL")
			s.server.Guard.Reload() // logs its errors
		}
	}()
	t.put(s.summary(), "%s", s.banner(t.program))
	t.out.Flush() // the server also runs if nobody reads this
	defer context.AfterFunc(t.ctx, func() { s.server.Logger.Info("stopping; a second signal stops at once") })()
	return server.New(s.server).Serve(t.ctx, listener)
}

type checkCommand struct{ serveFlags }

func (*checkCommand) Help() string {
	return "It reads the configuration, the certificates, the tokens, the ACL, and the identity and the meta log of the data directory. " +
		"It opens no port and takes no lock, so it works beside a running server."
}

func (c *checkCommand) Run(t *tool) error {
	s, err := c.load(t.stderr)
	if err == nil && !c.Memory {
		err = engine.CheckDirectory(s.engine)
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
