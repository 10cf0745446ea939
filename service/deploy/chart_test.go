package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// makeSecrets does what the manual says. Each secret is a directory.
const makeSecrets = `
tidemark certs dev certs --members tidemark-0,tidemark-1,tidemark-2,tidemark-3 \
  --host 'tidemark.logs.svc,*.tidemark-members.logs.svc.cluster.local'
mkdir tidemark-{tls,peer,auth,monitor}
cp certs/server.pem tidemark-tls/tls.crt; cp certs/server-key.pem tidemark-tls/tls.key; cp certs/ca.pem tidemark-tls/ca.crt
cp certs/peer-ca.pem tidemark-peer/ca.crt; cp certs/peer-tidemark-* tidemark-peer
tidemark token admin --tokens tidemark-auth/tokens >tidemark-monitor/token
echo '{"rules": [{"principals": ["user:admin"], "actions": ["*"], "logs": ["*"], "effect": "allow"}]}' >tidemark-auth/acl.json`

// object has the fields that the tests need, of all kinds of objects.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		ServiceName, PodManagementPolicy, ClusterIP string
		PublishNotReadyAddresses                    bool
		Template                                    struct{ Spec podSpec }
		Endpoints                                   []struct {
			Port, Path, Scheme string
			TLSConfig          struct {
				ServerName string
				CA         struct{ Secret secretKey }
			}
			Authorization struct{ Credentials secretKey }
		}
	}
}

type secretKey struct{ Name, Key string }

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type podSpec struct {
	SecurityContext struct{ RunAsUser, FSGroup int }
	Volumes         []struct {
		Name   string
		Secret struct{ SecretName string }
	}
	Containers []struct {
		Args    []string
		EnvFrom []struct{ ConfigMapRef struct{ Name string } }
		Env     []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef struct{ FieldPath string } }
		}
		Ports []struct {
			Name          string
			ContainerPort int
		}
		VolumeMounts                  []struct{ Name, MountPath string }
		LivenessProbe, ReadinessProbe probe
	}
}

// render returns the objects of the chart, by kind and name.
func render(t *testing.T, flags ...string) map[string]object {
	objects := map[string]object{}
	for text := yaml.NewDecoder(strings.NewReader(shell(t, ".", `helm template tidemark chart --namespace logs "$@"`, flags...))); ; {
		var fields map[string]any
		err := text.Decode(&fields)
		if err == io.EOF {
			return objects
		}
		require.NoError(t, err)
		var o object // JSON needs no tags, since it ignores the case of a field
		data, err := json.Marshal(fields)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(data, &o))
		objects[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// release plays Kubernetes for the chart.
type release struct {
	t       *testing.T
	dir     string
	objects map[string]object
	spec    podSpec
	pods    []*container
	token   string
}

// install makes n pods, and starts none.
func install(t *testing.T, n int, flags ...string) *release {
	r := &release{t: t, dir: begin(t), objects: render(t, flags...)}
	shell(t, r.dir, makeSecrets)
	set := r.objects["StatefulSet/tidemark"].Spec
	r.spec = set.Template.Spec
	if len(r.spec.Volumes) > 0 {
		r.token = r.secret(secretKey{"tidemark-monitor", "token"})
	}

	// The pods below start together, and find each other before they are ready.
	names := r.objects["Service/"+set.ServiceName].Spec
	require.True(t, set.PodManagementPolicy == "Parallel" && names.ClusterIP == "None" && names.PublishNotReadyAddresses)

	for i := range n {
		name, spec := fmt.Sprint("tidemark-", i), r.spec.Containers[0]
		pod := newContainer(t, r.dir, name+"."+set.ServiceName+".logs.svc.cluster.local", spec.Args)
		pod.user = fmt.Sprint(r.spec.SecurityContext.RunAsUser, ":", r.spec.SecurityContext.FSGroup)
		for _, from := range spec.EnvFrom {
			for key, value := range r.objects["ConfigMap/"+from.ConfigMapRef.Name].Data {
				pod.env = append(pod.env, key+"="+value)
			}
		}
		var earlier []string
		for _, e := range spec.Env {
			value := strings.NewReplacer(earlier...).Replace(e.Value)
			if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
				value = name
			}
			pod.env, earlier = append(pod.env, e.Name+"="+value), append(earlier, "$("+e.Name+")", value)
		}
		mounts := map[string]string{}
		for _, m := range spec.VolumeMounts {
			mounts[m.Name] = m.MountPath
		}
		for _, v := range r.spec.Volumes {
			files, err := os.ReadDir(filepath.Join(r.dir, v.Secret.SecretName))
			require.NoError(t, err)
			for _, f := range files {
				pod.mount(filepath.Join(r.dir, v.Secret.SecretName, f.Name()), mounts[v.Name]+"/"+f.Name())
			}
		}
		pod.volume = mounts["data"]
		pod.newVolume()
		r.pods = append(r.pods, pod)
	}
	renumber(r.pods)
	return r
}

func (r *release) secret(s secretKey) string {
	data, err := os.ReadFile(filepath.Join(r.dir, s.Name, s.Key))
	require.NoError(r.t, err)
	return strings.TrimSpace(string(data))
}

func (r *release) url(pod *container, scheme, port, path string) string {
	for _, p := range r.spec.Containers[0].Ports {
		if p.Name == port {
			port = fmt.Sprint(p.ContainerPort)
		}
	}
	return strings.ToLower(scheme) + "://" + pod.ip + ":" + port + path
}

// probe checks no certificate, like the kubelet.
func (r *release) probe(pod *container, p probe) error {
	return get(r.url(pod, p.HTTPGet.Scheme, p.HTTPGet.Port, p.HTTPGet.Path), &tls.Config{InsecureSkipVerify: true}, nil)
}

// start starts each pod once the one before it is live.
func (r *release) start(ordinals ...int) {
	for _, i := range ordinals {
		r.pods[i].start()
		eventually(r.t, func() error { return r.probe(r.pods[i], r.spec.Containers[0].LivenessProbe) })
	}
}

func (r *release) ready(i int) error { return r.probe(r.pods[i], r.spec.Containers[0].ReadinessProbe) }

// exec is kubectl exec.
func (r *release) exec(i int, args ...string) (string, error) {
	cmd := r.pods[i].inside(append([]string{"tidemark"}, args...)...)
	cmd.Env = append(slices.Clip(cmd.Env), "TIDEMARK_TOKEN="+r.token)
	out, err := cmd.Output()
	if exit, ok := err.(*exec.ExitError); ok {
		err = fmt.Errorf("tidemark %q in pod %d: %w\n%s%s", args, i, err, out, exit.Stderr)
	}
	return string(out), err
}

// cluster waits until n pods are ready and healthy voters, and returns the id of their one cluster.
func (r *release) cluster(n int) string {
	var ids []string
	for i := range n {
		var status string
		eventually(r.t, func() error { return r.ready(i) })
		eventually(r.t, func() (err error) {
			if status, err = r.exec(i, "status"); err == nil && strings.Count(status, "  voter  ") != n {
				return fmt.Errorf("want %d voters:\n%s", n, status)
			}
			return err
		})
		ids = append(ids, strings.Fields(status)[1])
	}
	require.Len(r.t, slices.Compact(ids), 1)
	return ids[0]
}

func (r *release) stop(signal os.Signal) (errs []error) {
	for _, pod := range r.pods[:3] {
		errs = append(errs, pod.stop(signal))
	}
	return errs
}

const values = "--values=testdata/values.yaml"

func TestPodsFoundOneClusterInAnyOrder(t *testing.T) {
	r := install(t, 3, values)
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		r.start(order...)
		r.cluster(3)
		r.stop(os.Kill)
		for _, pod := range r.pods {
			pod.newVolume()
		}
	}
}

func TestRecordsSurviveALostVolumeNewAddressesAndAFourthPod(t *testing.T) {
	r := install(t, 4, values)
	r.start(0, 1, 2)
	id, records := r.cluster(3), ""
	check := func(n int, event string) {
		t.Log(event)
		require.Equal(t, id, r.cluster(n), event)
		_, err := r.exec(n-1, "append", event)
		require.NoError(t, err)
		records += event + "\n"
		for i := range n {
			require.EventuallyWithT(t, func(c *assert.CollectT) { // a follower may lag
				got, err := r.exec(i, "read", "--values")
				assert.Equal(c, records, got, "pod %d: %v", i, err)
			}, time.Minute, 100*time.Millisecond)
		}
	}
	check(3, "founded")

	r.pods[0].stop(os.Kill)
	r.pods[0].newVolume()
	r.start(0)
	check(3, "the first pod has lost its volume")

	r.stop(os.Kill)
	r.pods[0].newVolume()
	r.start(0)
	r.pods[0].process.AwaitOutput(t, "waiting for the cluster of --seeds")
	require.ErrorContains(t, r.ready(0), "503")
	require.NoError(t, r.pods[0].stop(syscall.SIGTERM))
	r.start(0, 1, 2)
	check(3, "it has lost it again, while the others were down")

	require.Equal(t, make([]error, 3), r.stop(syscall.SIGTERM))
	renumber(r.pods)
	r.start(0, 1, 2)
	check(3, "all addresses have changed")

	r.start(3)
	check(4, "a pod that is no seed has joined")
}

func TestTheServiceMonitorCanScrape(t *testing.T) {
	r := install(t, 3, values)
	r.start(0, 1, 2)
	r.cluster(3)
	e := r.objects["ServiceMonitor/tidemark"].Spec.Endpoints[0]
	config := &tls.Config{ServerName: e.TLSConfig.ServerName, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(r.secret(e.TLSConfig.CA.Secret)))
	url := r.url(r.pods[1], e.Scheme, e.Port, e.Path)
	require.NoError(t, get(url, config, http.Header{"Authorization": {"Bearer " + r.secret(e.Authorization.Credentials)}}))
	require.ErrorContains(t, get(url, config, nil), "401")
}

func TestAChartWithAllPortsOpenRunsWithoutSecrets(t *testing.T) {
	r := install(t, 3, leastValues)
	r.start(0, 1, 2)
	r.cluster(3)
}

func TestMoreReplicasRestartNoPod(t *testing.T) {
	begin(t)
	three, five := render(t, values), render(t, values, "--set=replicas=5")
	require.Equal(t, three["StatefulSet/tidemark"].Spec.Template, five["StatefulSet/tidemark"].Spec.Template)
	require.Contains(t, five["ConfigMap/tidemark-seeds"].Data["TIDEMARK_SEEDS"], "tidemark-4=")
}
