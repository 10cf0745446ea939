package deploy

import (
	"crypto/tls"
	"crypto/x509"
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

// composeUp starts the members of a Compose file.
func composeUp(t *testing.T, dir, file string) []*container {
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
	require.NoError(t, json.Unmarshal([]byte(shell(t, ".", `docker-compose --project-directory "$1" -f "$2" config --format json`, dir, file)), &project))

	var all []*container
	for _, name := range []string{"a", "b", "c"} {
		service := project.Services[name]
		c := newContainer(t, dir, name, service.Command)
		for key, value := range service.Environment {
			c.env = append(c.env, key+"="+value)
		}
		for _, s := range service.Secrets {
			c.bind(project.Secrets[s.Source].File, "/run/secrets/"+path.Base(s.Target))
		}
		for _, v := range service.Volumes[1:] {
			c.bind(v.Source, v.Target)
		}
		shell(t, c.root, `mkdir proc; mount -t proc proc proc`)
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
		c.process.AwaitOutput(t, "Ctrl-C")
	}
	return all
}

const (
	composeClient  = "export TIDEMARK_CA=tidemark-certs/ca.pem TIDEMARK_TOKEN_FILE=tidemark-certs/admin.token; "
	composeSecrets = `tidemark certs dev --members a,b,c; cd tidemark-certs
		for name in admin gone; do tidemark token $name --tokens tokens >$name.token; done; chmod a+r *; chmod 700 .`
)

// The two files publish the same ports, so the subtests take turns.
func TestCompose(t *testing.T) {
	dir := begin(t)
	appendToEach := composeClient + `for port in 8080 8081 8082; do tidemark append -s localhost:$port $port; done`
	shell(t, dir, composeSecrets)

	t.Run("the released file runs, and reports a replaced file", func(t *testing.T) {
		all := composeUp(t, dir, "compose.yaml")
		shell(t, dir, appendToEach)
		shell(t, dir, `cd tidemark-certs; sed -i '' tokens; sed -i.old '' peer-ca.pem`)
		for _, c := range all {
			c.process.AwaitOutput(t, "/run/secrets/tokens has been replaced")
			c.process.AwaitOutput(t, "/run/secrets/peer-ca has been replaced")
		}
		require.Contains(t, shell(t, dir, composeClient+`! tidemark status -s localhost:8080 2>&1`), "restart the container")
		shell(t, dir, appendToEach)
	})

	t.Run("three members follow their files, and survive the loss of one", func(t *testing.T) {
		shell(t, dir, `cd tidemark-certs; mkdir members; mv server* peer-* tokens members; chmod -R a+rX members`)
		all := composeUp(t, dir, "compose/compose.yaml")
		const asGone = `tidemark offsets -s localhost:$1 --token-file tidemark-certs/gone.token 2>&1`
		shell(t, dir, composeClient+asGone, "8080")
		shell(t, dir, `sed -i '/^gone /d' tidemark-certs/members/tokens
			tidemark certs dev renewed; chmod a+r renewed/*; mv renewed/server* tidemark-certs/members; mv renewed/ca.pem tidemark-certs`)
		renewed := &tls.Config{RootCAs: x509.NewCertPool()}
		renewed.RootCAs.AppendCertsFromPEM([]byte(shell(t, dir, `cat tidemark-certs/ca.pem`)))
		for i, c := range all {
			c.process.AwaitOutput(t, "reloaded the tokens file")
			eventually(t, func() error { return get(fmt.Sprint("https://localhost:", 8080+i, "/readyz"), renewed, nil) })
			require.Contains(t, shell(t, dir, composeClient+"! "+asGone, fmt.Sprint(8080+i)), "token")
			require.NotContains(t, c.process.Output(), "has been replaced")
		}
		shell(t, dir, appendToEach)
		all[0].stop(os.Kill)
		require.Contains(t, shell(t, dir, composeClient+`tidemark append -s localhost:8081,localhost:8082 more`), "offset 3")
	})
}

func TestTheUnitsCommandNeedsOnlyItsStateDirectory(t *testing.T) {
	const unit = "systemd/tidemark.service"
	c := newContainer(t, begin(t), "machine", nil)
	c.env, c.command, c.volume = []string{}, setting(t, unit, "ExecStart="), "/var/lib/"+setting(t, unit, "StateDirectory=")[0]
	shell(t, c.root, `mv usr/local/bin usr`)
	c.mount("systemd/config.json", "/etc/tidemark/config.json")
	c.newVolume()
	c.start()
	c.process.AwaitOutput(t, "Ctrl-C")
	out, err := c.inside(c.command[0], "append", "tea").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoError(t, c.stop(syscall.SIGTERM))
}
