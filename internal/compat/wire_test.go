package compat

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	routePattern = regexp.MustCompile("[\"`](GET|POST|PUT|PATCH|DELETE) (/[\\w/{}$.-]*)[\"`]")
	wildcard     = regexp.MustCompile(`\{\w+(\.\.\.)?\}`)
)

// routes returns the HTTP routes that a server answers, with their query parameters. A server cannot
// list them, so it gets each "METHOD /path" from the code and the documents of all trees.
func routes(t *testing.T, service tree) offer {
	s := startServer(t, service)

	// A route refuses the parameter before it does anything, and lists its own.
	ask := func(method, path string) (served bool, parameters []string) {
		status, body := s.request(t, method, path+"?no-such-parameter=1")
		if m := regexp.MustCompile(`no-such-parameter.*: (\w+(?:, \w+)*)"`).FindStringSubmatch(body); m != nil && m[1] != "none" {
			parameters = strings.Split(m[1], ", ")
		}
		return status != http.StatusNotFound && status != http.StatusMethodNotAllowed, parameters
	}
	served, _ := ask("GET", "/no/such/route")
	require.False(t, served, "the server of %s answers every path", service.name)

	o, parameterCount := offer{}, 0
	for route := range routeCandidates(t) {
		method, path, _ := strings.Cut(route, " ")
		served, parameters := ask(method, wildcard.ReplaceAllString(path, "0"))
		if served {
			o[route] = ""
		}
		for _, name := range parameters {
			o[route+"?"+name] = ""
			parameterCount++
		}
	}
	require.NotZero(t, parameterCount, "the guard finds no query parameter in %s", service.name)
	return o
}

func routeCandidates(t *testing.T) map[string]bool {
	candidates := map[string]bool{}
	for _, r := range append(releases(t), work) {
		for _, name := range r.files(t, `^(service|docs)/.*\.(go|md)$`) {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			for _, m := range routePattern.FindAllStringSubmatch(read(t, r.path(name)), -1) {
				candidates[m[1]+" "+strings.TrimSuffix(m[2], "{$}")] = true
			}
		}
	}
	return candidates
}

// serverMetrics scrapes a single server and a member. Both first get a compacted log, a group and a
// request of Kafka, since some metrics appear only then.
func serverMetrics(t *testing.T, service tree) offer {
	o := offer{}
	for kind, flags := range map[string][]string{
		"server": nil,
		"member": {"--name", "a", "--bootstrap", "--peer-listen", "127.0.0.1:0"},
	} {
		s := startServer(t, service, flags...)
		run(t, scratch, s.program, s.client("logs", "create", "keys", "--compact")...)
		run(t, scratch, s.program, s.client("append", "--log", "keys", "--key", "k", "a value")...)
		run(t, scratch, s.program, s.client("logs", "compact", "keys")...)
		run(t, scratch, s.program, s.client("groups", "reset", "readers", "--log", "keys", "--to", "earliest")...)
		s.kafkaVersions(t)
		_, text := s.request(t, "GET", "/metrics")
		o.addMetrics(t, kind, text)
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
	o := offer{}
	for line := range strings.Lines(service.probe(t, "proto")) {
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
