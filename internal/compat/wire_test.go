package compat

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// serverMetrics scrapes a single server and a member. Both first get a compacted log, a group and a
// request of Kafka, since some metrics appear only then.
func serverMetrics(t *testing.T, service tree) offer {
	o, data := offer{}, t.TempDir()
	t.Run("a cluster of one begins as a single server", func(t *testing.T) { startServer(t, service, "--data", data) })
	for kind, flags := range map[string][]string{
		"server": nil,
		"member": {"--name", "a", "--data", data, "--bootstrap", "--peer-listen", "127.0.0.1:0"},
	} {
		s := startServer(t, service, flags...)
		run(t, scratch, s.program, s.client("logs", "create", "keys", "--compact")...)
		run(t, scratch, s.program, s.client("append", "--log", "keys", "--key", "k", "a value")...)
		run(t, scratch, s.program, s.client("logs", "compact", "keys")...)
		run(t, scratch, s.program, s.client("groups", "reset", "readers", "--log", "keys", "--to", "earliest")...)
		s.kafkaVersions(t)
		o.addMetrics(t, kind, s.get(t, "/metrics"))
	}
	return o
}

func collectorMetrics(t *testing.T, adapters tree) offer {
	o := offer{}
	o.addMetrics(t, "collector", adapters.part("prometheus").probe(t, "metrics"))
	return o
}

// addMetrics adds the names, types and labels of the project's metrics in a scrape.
func (o offer) addMetrics(t *testing.T, source, scrape string) {
	families := regexp.MustCompile(`(?m)^# TYPE (tidemark_\w+) (\w+)\n(.*)`).FindAllStringSubmatch(scrape, -1)
	require.NotEmpty(t, families, "the guard finds no metric of the %s in:\n%s", source, scrape)
	for _, m := range families {
		name, kind, firstSeries := source+" metric "+m[1], m[2], m[3]
		o[name] = kind
		for _, label := range regexp.MustCompile(`[{,](\w+)="`).FindAllStringSubmatch(firstSeries, -1) {
			o[name+"{"+label[1]+"}"] = ""
		}
	}
}

// descriptors returns the services, messages and enums that are linked into a server.
func descriptors(t *testing.T, service tree) offer {
	// The members' protocol is an internal package. So the probe must be a file of the module.
	overlay, err := json.Marshal(map[string]map[string]string{
		"Replace": {service.path("cmd/tidemark/probe.go"): work.path("internal/compat/testdata/proto/main.go")},
	})
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "overlay.json")
	write(t, file, string(overlay))

	o := offer{}
	for line := range strings.Lines(service.compile(t, "run", "-overlay", file, "./cmd/tidemark")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		o[name] = value
	}
	return o
}

func kafkaVersions(t *testing.T, service tree) offer { return startServer(t, service).kafkaVersions(t) }

// kafkaVersions sends ApiVersions in version 0, and returns each version of each API.
func (s *server) kafkaVersions(t *testing.T) offer {
	c, err := tls.Dial("tcp", s.Kafka, s.tls)
	require.NoError(t, err)
	defer c.Close()
	type request struct {
		Size         int32
		Key, Version int16
		Correlation  int32
		ClientIDSize int16
	}
	require.NoError(t, binary.Write(c, binary.BigEndian, request{Size: 10, Key: 18}))

	var answer struct {
		Size, Correlation int32
		Error             int16
		Count             uint32
	}
	require.NoError(t, binary.Read(c, binary.BigEndian, &answer))
	require.Zero(t, answer.Error)
	o := offer{}
	for range answer.Count {
		var api struct{ Key, Min, Max int16 }
		require.NoError(t, binary.Read(c, binary.BigEndian, &api))
		for version := api.Min; version <= api.Max; version++ {
			o[fmt.Sprintf("Kafka API %d version %d", api.Key, version)] = ""
		}
	}
	return o
}
