package deploy

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// publish forwards a port of the test's own namespace.
func publish(t *testing.T, from, to string) {
	listener, err := net.Listen("tcp", from)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	pipe := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	go func() {
		for outer, err := listener.Accept(); err == nil; outer, err = listener.Accept() {
			if inner, err := net.Dial("tcp", to); err != nil {
				outer.Close()
			} else {
				go pipe(inner, outer)
				go pipe(outer, inner)
			}
		}
	}()
}

func TestComposeRunsThreeMembersAndSurvivesTheLossOfOne(t *testing.T) {
	dir := begin(t)
	var project struct {
		Services map[string]struct {
			Command          []string
			Environment      map[string]string
			Secrets, Volumes []struct{ Source, Target string }
			Ports            []struct {
				Host      string `json:"host_ip"`
				Published string
				Target    int
			}
		}
		Secrets map[string]struct{ File string }
	}
	shell(t, dir, `tidemark certs dev --members a,b,c; tidemark token admin --tokens tidemark-certs/tokens >tidemark-certs/admin.token`)
	require.NoError(t, json.Unmarshal([]byte(shell(t, ".", `docker-compose --project-directory "$1" -f compose.yaml config --format json`, dir)), &project))

	var all []*container
	for _, name := range []string{"a", "b", "c"} {
		service := project.Services[name]
		c := newContainer(t, dir, name, service.Command)
		for key, value := range service.Environment {
			c.env = append(c.env, key+"="+value)
		}
		for _, s := range service.Secrets {
			c.mount(project.Secrets[s.Source].File, "/run/secrets/"+path.Base(s.Target))
		}
		c.volume = service.Volumes[0].Target
		c.newVolume()
		all = append(all, c)
	}
	renumber(all)
	for _, c := range all {
		for _, p := range project.Services[c.host].Ports {
			publish(t, p.Host+":"+p.Published, fmt.Sprint(c.ip, ":", p.Target))
		}
		c.start()
	}
	for _, c := range all {
		c.awaitOutput("Ctrl-C")
	}
	const client = "export TIDEMARK_CA=tidemark-certs/ca.pem TIDEMARK_TOKEN_FILE=tidemark-certs/admin.token; "
	shell(t, dir, client+`for port in 8080 8081 8082; do tidemark append -s localhost:$port $port; done`)
	all[0].stop(os.Kill)
	require.Contains(t, shell(t, dir, client+`tidemark append -s localhost:8081,localhost:8082 more`), "offset 3")
}

func TestTheUnitsCommandNeedsOnlyItsStateDirectory(t *testing.T) {
	const unit = "systemd/tidemark.service"
	c := newContainer(t, begin(t), "machine", nil)
	c.env, c.command, c.volume = []string{}, setting(t, unit, "ExecStart="), "/var/lib/"+setting(t, unit, "StateDirectory=")[0]
	shell(t, c.root, `mv usr/local/bin usr`)
	c.mount("systemd/config.json", "/etc/tidemark/config.json")
	c.newVolume()
	c.start()
	c.awaitOutput("Ctrl-C")
	out, err := c.inside(c.command[0], "append", "tea").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoError(t, c.stop(syscall.SIGTERM))
}
