package main

import (
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/tidemark/tidemark/service/internal/rollout"
)

type updaterCommand struct {
	Set     string `arg:"" help:"The name of the StatefulSet."`
	Listen  string `required:"" placeholder:"ADDRESS" help:"The address for the readiness probe. It passes while all members are updated and ready."`
	APIHost string `required:"" env:"KUBERNETES_SERVICE_HOST" help:"The host of Kubernetes' API server."`
	APIPort string `required:"" env:"KUBERNETES_SERVICE_PORT" help:"Its port."`
	Account string `default:"/var/run/secrets/kubernetes.io/serviceaccount" help:"The directory with the files token, ca.crt and namespace."`
}

func (c *updaterCommand) Run(t *tool) error {
	updater, err := rollout.New(net.JoinHostPort(c.APIHost, c.APIPort), c.Account, c.Set)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return err
	}
	probes := http.Server{Handler: updater, ReadTimeout: 10 * time.Second}
	defer probes.Close()
	go probes.Serve(listener)
	updater.Run(t.ctx, slog.New(slog.NewJSONHandler(t.stderr, nil)))
	return nil
}
