package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// valuesFile returns the flag for a file with this text.
func valuesFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return "--values=" + path
}

const leastValues = "--set=image=tidemark:1,insecure=true,allowAnonymous=true,kafkaAllowAnonymous=true,peerAllowAnonymous=true"

func TestAnIgnoredOrContradictoryValueIsRefused(t *testing.T) {
	begin(t)
	for text, want := range map[string]string{
		`env: {TIDEMARK_LISTEN: ":9000"}`:         "fixed ports",
		`env: {TIDEMARK_REPLICATON_FACTOR: 3}`:    "has no effect",
		`env: {log-level: debug}`:                 "want TIDEMARK_LOG_LEVEL",
		`env: {TIDEMARK_NAME: a}`:                 "the name of its pod",
		`env: {TIDEMARK_DATA: /data2}`:            "outside the volume",
		`env: {TIDEMARK_MEMORY: true}`:            "needs its volume",
		`env: {TIDEMARK_BOOTSTRAP: true}`:         "would found",
		`env: {TIDEMARK_TLS_CERT: /data/c}`:       "contradicts tlsSecret",
		`env: {TIDEMARK_REPLICATION_FACTOR: 4}`:   "replicas is only 3",
		`env: {TIDEMARK_RESERVE: 20 GB}`:          "storage.size is only 10Gi",
		`env: {TIDEMARK_REQUEST_BUDGET: 1GiB}`:    "is 1152MiB",
		`env: {GOMEMLIMIT: 2GiB}`:                 "is only 1Gi",
		`env: {A: {valueFrom: b}}`:                "/env/A",
		`{rackLabel: a, env: {TIDEMARK_RACK: b}}`: "contradicts rackLabel",
		`replicationFactor: 5`:                    "replicas is only 3",
		`resources: {requests: {memory: 4Gi}}`:    "resources.limits.memory is only 1Gi",
		`resources: {limits: {cpu: 0.25}}`:        "resources.requests.cpu is 500m",
		`resources: {limit: {memory: 4Gi}}`:       "'limit'",
		`storage: {size: 10GB}`:                   "/storage/size",
		`podSecurityContext: {runAsUser: 0}`:      "runAsNonRoot=false",
		`podSecurityContext: {privileged: false}`: "'privileged'",
		`antiAffinity: soft`:                      "a label of the nodes",
		`advertisedHost: log.example:443`:         "without a scheme or a port",
		`peerCert: a.pem`:                         "without peerSecret",
		`{manualUpdate: true, updaterImage: a}`:   "has no effect",
		`serviceMonitor: {labels: {a: b}}`:        "set serviceMonitor.enabled",

		`env: {TIDEMARK_A: a, B: $(TIDEMARK_A)}`:                                         "has no effect",
		`serviceMonitor: {enabled: true, tokenSecret: a}`:                                "without authSecret",
		`{replicationFactor: 3, env: {TIDEMARK_REPLICATION_FACTOR: 2}}`:                  "contradicts replicationFactor",
		`{advertisedHost: x, env: {TIDEMARK_ADVERTISE: a, TIDEMARK_KAFKA_ADVERTISE: b}}`: "has no effect",
	} {
		assert.Contains(t, shell(t, ".", `helm template chart "$@" 2>&1 >/dev/null || true`, leastValues, valuesFile(t, text)), want, text)
	}
}

func TestOrdinaryValuesGiveAGoodConfiguration(t *testing.T) {
	begin(t)
	for text, want := range map[string]string{
		"env:\nresources:\nserviceMonitor:\npodAnnotations:\npodSecurityContext:\nadvertisedHost:": "TIDEMARK_DATA=/data",

		`env: {TIDEMARK_SCRUB_RATE: off}`:          "TIDEMARK_SCRUB_RATE=off",
		`env: {TIDEMARK_KAFKA_LISTEN: off}`:        "--kafka-listen=off",
		`env: {TIDEMARK_AUTO_CREATE: off}`:         "TIDEMARK_AUTO_CREATE=false",
		`env: {TIDEMARK_LOG_FORMAT: null}`:         "TIDEMARK_LOG_FORMAT=json",
		`env: {TIDEMARK_RESERVE: 5%}`:              "TIDEMARK_RESERVE=5%",
		`env: {TIDEMARK_ANSWER_BUDGET: 100000000}`: "TIDEMARK_ANSWER_BUDGET=100000000",
		`env: {NAME: a, OTHER: $(NAME)}`:           "NAME=a",
		`rackLabel: zone`:                          "TIDEMARK_RACK=", // as in a pod without that label
		`replicationFactor: 3`:                     "TIDEMARK_REPLICATION_FACTOR=3",
		`resources: {limits: {memory: 1024Mi}}`:    "serve",
	} {
		member := render(t, leastValues, valuesFile(t, text))["StatefulSet/tidemark"].Spec.Template.Spec.Containers[0]
		var env []string
		for _, e := range member.Env {
			env = append(env, e.Name+"="+e.Value)
		}
		assert.Contains(t, slices.Concat(env, member.Args), want, text)
		shell(t, t.TempDir(), `env "$@" --name a --data data`, slices.Concat(env, []string{"tidemark", "config", "check"}, member.Args[1:])...)
	}
}

func TestTheChartKnowsEachVariable(t *testing.T) {
	listed, err := os.ReadFile("chart/variables.txt")
	require.NoError(t, err)
	sources, err := filepath.Glob("../cmd/tidemark/*.go")
	require.NoError(t, err)
	read, tag := []string{"TIDEMARK_TOKEN"}, regexp.MustCompile(`env:"(TIDEMARK_\w+)`)
	for _, source := range sources {
		text, err := os.ReadFile(source)
		require.NoError(t, err)
		for _, match := range tag.FindAllSubmatch(text, -1) {
			read = append(read, string(match[1]))
		}
	}
	slices.Sort(read)
	require.Equal(t, slices.Compact(read), regexp.MustCompile(`TIDEMARK_\w+`).FindAllString(string(listed), -1), "update chart/variables.txt")
}
