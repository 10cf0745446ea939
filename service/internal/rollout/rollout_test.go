package rollout

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// podIn returns a pod in a state such as "old" or "new,down".
func podIn(t *testing.T, n int, state string) string {
	revision, trouble, _ := strings.Cut(state, ",")
	name, deleted, phase, ready, since, answer := fmt.Sprint("log-", n), "", "Running", "True", time.Unix(0, 0), http.StatusOK
	switch trouble {
	case "missing":
		name = "other"
	case "stopping":
		deleted = "2026-01-01T00:00:00Z"
	case "pending":
		phase, ready, answer = "Pending", "False", http.StatusServiceUnavailable
	case "down":
		ready = "False"
	case "fresh":
		since = time.Now()
	case "unnoticed":
		answer = http.StatusServiceUnavailable
	}
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(answer) }))
	t.Cleanup(member.Close)
	address := member.Listener.Addr().(*net.TCPAddr)
	return fmt.Sprintf(`{"metadata": {"name": %q, "uid": "1", "deletionTimestamp": %q, "labels": {"controller-revision-hash": %q}},
		"spec": {"containers": [{}, {"ports": [{"name": "api", "containerPort": %d}]}]},
		"status": {"phase": %q, "podIP": %q, "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		name, deleted, revision, address.Port, phase, address.IP, ready, since.Format(time.RFC3339))
}

// updaterOf returns an Updater for pods in these states. The budget refuses to evict a fourth pod.
// The tests of service/deploy use a real API server.
func updaterOf(t *testing.T, states string) *Updater {
	var pods []string
	for n, state := range strings.Fields(states) {
		pods = append(pods, podIn(t, n, state))
	}
	mux := http.NewServeMux()
	answer := func(pattern string, status int, body string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) })
	}
	answer("GET /apis/apps/v1/namespaces/logs/statefulsets/log", 200,
		fmt.Sprintf(`{"spec": {"replicas": %d, "minReadySeconds": 3600}, "status": {"updateRevision": "new"}}`, len(pods)))
	answer("GET /api/v1/namespaces/logs/pods", 200, `{"items": [`+strings.Join(pods, ",")+`]}`)
	answer("POST /api/v1/namespaces/logs/pods/{name}/eviction", 201, `{}`)
	answer("POST /api/v1/namespaces/logs/pods/log-3/eviction", 429, `{"message": "no budget"}`)
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)

	account, ca := t.TempDir(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, content := range map[string]string{"namespace": "logs", "token": "secret", "ca.crt": string(ca)} {
		require.NoError(t, os.WriteFile(filepath.Join(account, name), []byte(content), 0o600))
	}
	u, err := New(server.Listener.Addr().String(), account, "log")
	require.NoError(t, err)
	return u
}

func TestAMemberStopsOnlyWhileAllOthersAreReady(t *testing.T) {
	for states, want := range map[string]struct{ evicted, cause string }{
		"new new new":                         {},
		"old old old":                         {evicted: "log-2"},
		"old old new":                         {evicted: "log-1"},
		"old,down old old":                    {evicted: "log-0"},
		"old,pending old,pending new,pending": {evicted: "log-1"},
		"new,down old old":                    {cause: "log-0"},
		"new,down new new":                    {cause: "log-0"},
		"old,missing old old":                 {cause: "log-0"},
		"old,stopping old old":                {cause: "log-0"},
		"old,unnoticed old new":               {cause: "log-0 fails its readiness probe: 503"},
		"old old new,fresh":                   {cause: "log-2"},
		"old old new,pending":                 {cause: "log-2"},
		"old old,down new,down":               {cause: "delete these pods"},
		"old old old old":                     {cause: "no budget"},
	} {
		evicted, err := updaterOf(t, states).step(t.Context())
		require.Equal(t, want.evicted, evicted, states)
		if want.cause == "" {
			require.NoError(t, err, states)
		} else {
			require.ErrorContains(t, err, want.cause, states)
		}
	}
}

func TestAStaleRevisionDecidesNothing(t *testing.T) {
	var set statefulSet
	set.Metadata.Generation = 1
	_, err := choose(&set, nil, time.Time{})
	require.ErrorContains(t, err, "has not seen")
}
