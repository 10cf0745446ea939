package deploy

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

// kubernetes is a real API server with its controllers, on the loopback of the test's namespace. The
// test plays the kubelet: it runs the updater, and reports the state of each pod. A member is only a /readyz.
type kubernetes struct {
	t       *testing.T
	dir     string // has the charts "new" and "released"
	members [4]atomic.Bool
	updater *daemon.Process
}

// kubeScript begins each script. The function upgrade takes a chart, an image and flags.
const kubeScript = `set -o pipefail; export HOME=$PWD KUBECONFIG=$PWD/kubeconfig
upgrade() { helm upgrade --install tidemark "./$1" --values values.yaml --set "image=$2" "${@:3}"; }
apply() { helm template tidemark "./$1" --values values.yaml --set "image=$2" | kubectl apply -f - "${@:3}"; }
`

func startKubernetes(t *testing.T) *kubernetes {
	k := &kubernetes{t: t, dir: begin(t)}
	shell(t, ".", `cp -r chart "$1/new"; grep -v serviceMonitor testdata/values.yaml >"$1/values.yaml"
		git -C ../.. archive --prefix released/ c99afd1c:service/deploy/chart | tar -x -C "$1"`, k.dir)
	k.run(`tidemark certs dev .; echo secret,test,test,system:masters >users
		kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority ca.pem
		kubectl config set-credentials test --token secret
		kubectl config set-context test --cluster test --user test; kubectl config use-context test`)
	k.start("etcd", `etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380`)
	k.start("api", `kube-apiserver --etcd-servers http://127.0.0.1:2379 --authorization-mode RBAC --token-auth-file users \
		--tls-cert-file server.pem --tls-private-key-file server-key.pem --{bind,advertise}-address=127.0.0.1 --endpoint-reconciler-type none \
		--service-account-issuer test --service-account-key-file server.pem --service-account-signing-key-file server-key.pem \
		--service-cluster-ip-range 10.1.0.0/24`)
	k.await(`kubectl get --raw /readyz`, "^ok$")
	k.start("controllers", `kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false \
		--controllers statefulset,deployment,replicaset,disruption,serviceaccount`)

	for n := range k.members {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.1.%d:8080", n))
		require.NoError(t, err)
		member := httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !k.members[n].Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}}
		member.StartTLS()
		t.Cleanup(member.Close)
	}
	return k
}

func (k *kubernetes) run(script string) string {
	k.t.Helper()
	return shell(k.t, k.dir, kubeScript+script)
}

func (k *kubernetes) command(script string) *exec.Cmd {
	cmd := exec.Command("bash", "-ec", kubeScript+script)
	cmd.Dir = k.dir
	return cmd
}

// start runs a program until the test ends.
func (k *kubernetes) start(name, command string) *daemon.Process {
	return daemon.StartFor(k.t, name, k.command("exec "+command))
}

// await repeats a script until its output matches.
func (k *kubernetes) await(script, pattern string) {
	k.t.Helper()
	require.EventuallyWithT(k.t, func(c *assert.CollectT) {
		out, _ := k.command(script).CombinedOutput()
		assert.Regexp(c, pattern, string(out), script)
	}, 3*time.Minute, 500*time.Millisecond)
}

// inNamespace runs a subtest in a new namespace, under the strictest policy for pods.
func (k *kubernetes) inNamespace(name string, test func(t *testing.T)) {
	parent := k.t
	defer func() { k.t = parent }()
	parent.Run(name, func(t *testing.T) {
		k.t = t
		require.NoError(t, os.WriteFile(filepath.Join(k.dir, "namespace"), []byte(name), 0o600))
		k.run(`name=$(<namespace); kubectl create namespace $name; kubectl config set-context test --namespace $name
			kubectl label namespace $name pod-security.kubernetes.io/enforce=restricted`)
		test(t)
	})
}

const updaterPods = "kubectl get pods --selector app.kubernetes.io/name=tidemark-updater "

// startUpdater runs the command of the updater's pod, with the rights of that pod.
func (k *kubernetes) startUpdater() {
	k.await(updaterPods, "tidemark-updater-")
	k.run(`cp ca.pem ca.crt; kubectl create token "$(` + updaterPods + `-o 'jsonpath={.items[0].spec.serviceAccountName}')" >token`)
	args := k.run(updaterPods + `-o 'jsonpath={.items[0].spec.containers[0].args[*]}'`)
	k.updater = k.start("updater",
		"env KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=6443 '"+program+"' "+
			args+" --account . --listen 127.0.2.1:8081")
}

func (k *kubernetes) probeUpdater() error { return get("http://127.0.2.1:8081/readyz", nil, nil) }

func (k *kubernetes) report(pod, ip, ready string) {
	k.run(fmt.Sprintf(`kubectl patch %s --subresource status --patch '{"status": {"phase": "Running", "podIP": %q,
		"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": "2020-01-01T00:00:00Z"}]}}'`, pod, ip, ready))
}

func (k *kubernetes) up(members ...int) {
	for _, n := range members {
		k.members[n].Store(true)
		k.report(fmt.Sprint("pod/tidemark-", n), fmt.Sprint("127.0.1.", n), "True")
	}
}

func (k *kubernetes) down(n int) {
	k.members[n].Store(false)
	k.report(fmt.Sprint("pod/tidemark-", n), fmt.Sprint("127.0.1.", n), "False")
}

// has waits until the members have these images.
func (k *kubernetes) has(images string) {
	k.t.Helper()
	k.await(`kubectl get pods --selector app.kubernetes.io/name=tidemark -o 'jsonpath={.items[*].spec.containers[0].image}'`, "^"+images+"$")
}

// waits checks that the updater waits for that cause, with these images.
func (k *kubernetes) waits(cause, images string) {
	k.t.Helper()
	_, err := k.updater.AwaitMatch(regexp.MustCompile(`"waiting".*` + cause + `.*\n$`)) // in its last line
	require.NoError(k.t, err)
	k.has(images)
	require.ErrorContains(k.t, k.probeUpdater(), "503")
}

// done checks that the update ends with these images.
func (k *kubernetes) done(images string) {
	k.t.Helper()
	eventually(k.t, k.probeUpdater)
	k.has(images)
}

func TestKubernetesNeverStopsASecondMember(t *testing.T) {
	k := startKubernetes(t)

	for name, steps := range map[string]struct{ install, update string }{
		"helm":                 {"upgrade new a", "upgrade new b"},
		"released-helm":        {"upgrade released a", "upgrade new b --reuse-values --server-side=false"},
		"released-apply":       {"apply released a", "apply new b"},
		"released-server-side": {"apply released a --server-side", endRollingUpdate + "; apply new b --server-side"},
	} {
		k.inNamespace("down-before-"+name, func(*testing.T) {
			k.run(steps.install)
			k.has("a a a")
			k.up(1, 2)
			k.down(0)
			k.run(steps.update)
			k.startUpdater()
			k.waits("tidemark-0", "b a a")
			k.up(0)
			k.waits("tidemark-2", "b a b")
		})
	}

	running := func() {
		k.run("upgrade new a")
		k.has("a a a")
		k.up(0, 1, 2)
		k.startUpdater()
		k.done("a a a")
	}

	k.inNamespace("down-in-the-middle", func(*testing.T) {
		running()
		k.run("upgrade new b")
		k.waits("tidemark-2", "a a b")
		k.members[0].Store(false) // Kubernetes has not noticed yet
		k.up(2)
		k.waits("tidemark-0 fails its readiness probe", "a a b")
		k.down(0)
		k.waits(`tidemark-0"`, "b a b")
		k.up(0)
		k.waits("tidemark-1", "b b b")
		k.up(1)
		k.done("b b b")
	})

	k.inNamespace("rollback", func(t *testing.T) {
		running()
		require.Contains(t, k.run("! upgrade new bad --wait --timeout 10s 2>&1"), "tidemark-updater")
		k.waits("tidemark-2", "a a bad")
		k.down(2)
		k.run("helm rollback tidemark 1")
		k.has("a a a")
		k.up(2)
		k.done("a a a")
		k.report(k.run(updaterPods+`-o 'jsonpath=pod/{.items[?(@.spec.containers[0].image=="a")].metadata.name}'`), "127.0.2.1", "True")
		k.run("upgrade new a --wait; kubectl rollout status deployment/tidemark-updater")
	})

	k.inNamespace("back-to-the-released-chart", func(t *testing.T) {
		k.run("upgrade released a")
		require.Contains(t, k.run("! upgrade new b 2>&1"), "only allowed for updateStrategy")
		k.run("upgrade new b --server-side=false; upgrade new c; helm rollback tidemark 1 --server-side=false")
		k.await("kubectl get statefulset tidemark -o 'jsonpath={.spec.updateStrategy.type}'", "^RollingUpdate$")
	})

	k.inNamespace("fewer-replicas", func(t *testing.T) {
		k.run("upgrade new a --set replicas=4")
		k.has("a a a a")
		k.up(1, 2, 3)
		require.Contains(t, k.run("! upgrade new a 2>&1"), "tidemark members remove tidemark-3")
		k.down(3)
		k.run("upgrade new a")
		k.has("a a a")
	})

	k.inNamespace("account-and-annotations", func(*testing.T) {
		const pod = "kubectl get pod tidemark-0 -o 'jsonpath={.spec.serviceAccountName} {.metadata.annotations.port}'"
		k.run("kubectl create serviceaccount own; upgrade new a --set serviceAccountName=own,podAnnotations.port=8080")
		k.await(pod, "^own 8080$")
		k.startUpdater()
		k.run("upgrade new a")
		k.await(pod, "^default $")
	})
}

// endRollingUpdate prepares chart 0.1.0 for a server-side apply of a newer one.
const endRollingUpdate = `kubectl patch statefulset tidemark --patch '{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}'`

func TestChangelogHasTheTestedPatch(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	assert.Contains(t, string(changelog), endRollingUpdate)
}
