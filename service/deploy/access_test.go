package deploy

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// switches are the values that open a port, and their variables.
var switches = []struct{ value, variable string }{
	{"insecure", "TIDEMARK_INSECURE"},
	{"allowAnonymous", "TIDEMARK_ALLOW_ANONYMOUS"},
	{"kafkaAllowAnonymous", "TIDEMARK_KAFKA_ALLOW_ANONYMOUS"},
	{"peerAllowAnonymous", "TIDEMARK_PEER_ALLOW_ANONYMOUS"},
}

func TestTheChartTakesExactlyTheAccessThatTheServerTakes(t *testing.T) {
	const (
		noTLS   = "tlsSecret="
		noPeer  = "peerSecret=,peerCert=tls.crt,peerKey=tls.key"
		noAuth  = "authSecret="
		noKafka = "env.TIDEMARK_KAFKA_LISTEN=off"
	)
	begin(t)
	for _, changes := range [][]string{
		{}, {noTLS}, {noPeer}, {noAuth}, {noTLS, noPeer}, {noTLS, noAuth}, {noPeer, noAuth}, {noTLS, noPeer, noAuth},
		{noAuth, noKafka}, {noAuth, "env.TIDEMARK_CLIENT_CA=/etc/tidemark/tls/ca.crt"},
	} {
		secrets := "--set=" + strings.Join(append(changes, "serviceMonitor=null"), ",")
		t.Run(secrets, func(t *testing.T) {
			openPeers := fmt.Sprint("--set=peerAllowAnonymous=", slices.Contains(changes, noPeer))
			pod := install(t, 1, values, secrets, leastValues, openPeers).pods[0]
			installed := slices.Clip(pod.env)
			for chosen := range 1 << len(switches) {
				flags := []string{values, secrets}
				var variables []string
				for i, s := range switches {
					isOn := chosen>>i&1 == 1
					flags = append(flags, fmt.Sprint("--set=", s.value, "=", isOn))
					variables = append(variables, fmt.Sprint(s.variable, "=", isOn))
				}
				pod.env = append(installed, variables...) // the last value counts
				refusal := pod.check()

				rendered, err := exec.Command("helm", append([]string{"template", "chart"}, flags...)...).CombinedOutput()
				require.Equal(t, refusal == nil, err == nil, "%s\nthe server: %v\nthe chart: %.300s", flags, refusal, rendered)
				if err != nil {
					continue
				}
				for _, variable := range variables {
					name, value, _ := strings.Cut(variable, "=")
					require.Regexp(t, fmt.Sprintf(`name: %q\s+value: %q`, name, value), string(rendered))
				}
			}
		})
	}
}

func TestEnvCannotEmptyOrOverrideAGuard(t *testing.T) {
	begin(t)
	for text, want := range map[string]string{
		`TIDEMARK_ACL: ""`:                     "is empty",
		`TIDEMARK_TOKENS: ""`:                  "is empty",
		`TIDEMARK_KEYS: ""`:                    "is empty",
		`TIDEMARK_CLIENT_CA: ""`:               "is empty",
		`TIDEMARK_CONFIG: ""`:                  "is empty",
		`TIDEMARK_PEER_CERT: ""`:               "is empty",
		`TIDEMARK_ACL: /data/acl.json`:         "contradicts authSecret",
		`TIDEMARK_TOKENS: $(OTHER)`:            "contradicts authSecret",
		`TIDEMARK_PEER_CA: /data/ca.crt`:       "contradicts peerSecret",
		`TIDEMARK_INSECURE: true`:              "contradicts insecure",
		`TIDEMARK_ALLOW_ANONYMOUS: "1"`:        "contradicts allowAnonymous",
		`TIDEMARK_KAFKA_ALLOW_ANONYMOUS: true`: "contradicts kafkaAllowAnonymous",
		`TIDEMARK_PEER_ALLOW_ANONYMOUS: true`:  "contradicts peerAllowAnonymous",
		`TIDEMARK_ACL_FILE: /data/acl.json`:    "has no effect",
	} {
		said := shell(t, ".", `! helm template chart "$@" 2>&1 >/dev/null`, values, valuesFile(t, "env: {"+text+"}"))
		assert.Contains(t, said, want, text)
	}
}
