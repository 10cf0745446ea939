// Package deploy has only tests. They run the commands of the chart, the Compose file and the unit as
// processes, each in a network namespace and in a root directory with the files of the image.
package deploy

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/servertest/daemon"
)

var (
	image   = os.Getenv("DEPLOY_IMAGE") // the directory /out of the Dockerfile's build
	program = image + "/usr/local/bin/tidemark"

	network sync.Once
	serial  atomic.Int32 // for namespaces and addresses
)

// begin returns a new directory. The test binary is the first process of its own namespaces, so all
// files, links and processes end with it.
func begin(t *testing.T) string {
	if image == "" || os.Getpid() != 1 {
		t.Skip("NIGHT: service/deploy/test.sh builds the program and runs this test")
	}
	network.Do(func() {
		shell(t, ".", `mount -t tmpfs tmpfs /run; ip link set lo up
			ip link add hub address 02:00:00:00:00:01 type bridge; ip address add 10.0.0.1/24 dev hub; ip link set hub up`)
	})
	t.Parallel()
	dir, err := os.MkdirTemp("/run", "")
	require.NoError(t, err)
	return dir
}

// shell runs a script that finds tidemark, and returns its output.
func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"))
	out, err := cmd.Output()
	require.NoError(t, err, "%s %q\n%s%s", script, args, out, &stderr)
	return string(out)
}

// setting returns the words after the last key that begins a line of the file.
func setting(t *testing.T, file, key string) []string {
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	lines := regexp.MustCompile(`(?m)^`+key+`(.*)`).FindAllStringSubmatch(string(data), -1)
	require.NotEmpty(t, lines, "%s has no %s", file, key)
	return strings.Fields(strings.NewReplacer(`["`, "", `",`, "", `"]`, "").Replace(lines[len(lines)-1][1]))
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { assert.NoError(c, try()) }, time.Minute, 100*time.Millisecond)
}

type container struct {
	t                   *testing.T
	host                string // its name in the hosts files
	root, namespace, ip string
	user, volume        string
	env, command        []string
	process             *daemon.Process // the last one; nil before the first start
}

// newContainer follows the last stage of the Dockerfile.
func newContainer(t *testing.T, dir, host string, args []string) *container {
	namespace := fmt.Sprint("tmdep", serial.Add(1))
	c := &container{
		t: t, host: host, root: filepath.Join(dir, namespace), namespace: namespace, user: setting(t, "Dockerfile", "USER")[0],
		env: setting(t, "Dockerfile", "ENV"), command: append(setting(t, "Dockerfile", "ENTRYPOINT"), args...),
	}
	require.NotRegexp(t, "^(0|root)", c.user)
	require.Contains(t, c.env, "TIDEMARK_DATA="+setting(t, "Dockerfile", "VOLUME")[0])
	shell(t, dir, `mkdir -p $1/etc; cp -r "$2/usr" $1; chmod -R a+rX $1; ip netns add $1; ip -n $1 link set lo up
		ip link add $1 type veth peer name eth0 netns $1; ip link set $1 master hub up; ip -n $1 link set eth0 up`, namespace, image)
	return c
}

// mount copies a file into the container. Root owns it, and the user's group may read it.
func (c *container) mount(source, target string) {
	_, group, _ := strings.Cut(c.user, ":")
	shell(c.t, ".", `install -D -m 440 -g "$1" "$2" "$3"`, group, source, c.root+target)
}

// bind mounts a file or a directory of the host, as a container engine does.
func (c *container) bind(source, target string) {
	shell(c.t, ".", `if [ -d "$1" ]; then install -d "$2"; else install -D /dev/null "$2"; fi; mount --bind -o ro "$1" "$2"`, source, c.root+target)
}

// newVolume gives the container an empty volume, the only place that it can write.
func (c *container) newVolume() {
	shell(c.t, ".", `rm -rf "$2"; mkdir -p "$2/lost+found"; chmod 700 "$2/lost+found"; chown "$1" "$2"`, c.user, c.root+c.volume)
}

// renumber gives the containers new addresses, and tells each the names of all.
func renumber(all []*container) {
	var hosts strings.Builder
	for _, c := range all {
		c.ip = fmt.Sprint("10.0.0.", serial.Add(1)+1)
		shell(c.t, ".", `ip -n $1 address flush dev eth0; ip -n $1 address add $2/24 dev eth0`, c.namespace, c.ip)
		fmt.Fprintln(&hosts, c.ip, c.host)
	}
	for _, c := range all {
		shell(c.t, c.root, `echo "$1" >etc/hosts; chmod a+r etc/hosts`, hosts.String())
	}
}

func (c *container) inside(command ...string) *exec.Cmd {
	chroot, err := exec.LookPath("chroot")
	require.NoError(c.t, err)
	cmd := exec.Command("ip", append([]string{"netns", "exec", c.namespace, chroot, "--groups=", "--userspec=" + c.user, c.root}, command...)...)
	cmd.Env = c.env
	return cmd
}

// check is the container's command with "config check" in the place of "serve".
func (c *container) check() error {
	if out, err := c.inside(slices.Concat(c.command[:1], []string{"config", "check"}, c.command[2:])...).CombinedOutput(); err != nil {
		return fmt.Errorf("config check on %s: %w\n%s", c.host, err, out)
	}
	return nil
}

func (c *container) start() {
	require.NoError(c.t, c.check())
	c.process = daemon.StartFor(c.t, c.host, c.inside(c.command...))
}

// stop returns an error unless the process exits with 0.
func (c *container) stop(signal os.Signal) error {
	if c.process == nil {
		return nil
	}
	return c.process.Stop(signal)
}

// get returns an error unless the answer has the status 200.
func get(url string, config *tls.Config, header http.Header) error {
	req, err := http.NewRequest("GET", url, nil)
	if err != nil {
		return err
	}
	req.Header = header
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: 5 * time.Second}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", url, res.Status, body)
	}
	return nil
}
