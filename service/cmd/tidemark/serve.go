package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/server"
)

type serveCommand struct{ serveFlags }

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
		return fmt.Errorf("%w\nChoose another address with --listen.", err)
	}
	defer listener.Close()
	s.address.Port = listener.Addr().(*net.TCPAddr).Port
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
	scheme := "http"
	if s.auth.CertFile != "" {
		scheme = "https"
	}
	fmt.Fprintf(t.stdout, "Tidemark listens on %s://%s\n", scheme, s.address)
	t.stdout.Flush()
	return server.New(s.server).Serve(t.ctx, listener)
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}
