package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/alecthomas/kong"
	predict "github.com/posener/complete"
	"github.com/willabides/kongplete"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/textfile"
)

// The files of "certs dev".
const (
	caFile        = "ca.pem"
	serverFile    = "server.pem"
	serverKeyFile = "server-key.pem"
	clientFile    = "client.pem"
	clientKeyFile = "client-key.pem"
	peerCAFile    = "peer-ca.pem"
)

type certsCommand struct {
	Dir       string   `arg:"" optional:"" default:"./tidemark-certs" predictor:"dir" help:"The directory for the files; ${default} by default."`
	Host      []string `placeholder:"NAME" help:"More names or IP addresses of the server. It always has those of loopback."`
	Principal string   `default:"spiffe://dev/client" help:"The URI that identifies the client."`
	Members   []string `placeholder:"NAME" help:"Also make a second CA, and a certificate for each of these members of a cluster."`
}

func (*certsCommand) Help() string {
	return "The certificates are valid for a year. The key of the CA is not kept, so nobody can issue more of them."
}

func (c *certsCommand) Run(t *tool) error {
	in := func(name string) string { return filepath.Join(c.Dir, name) }
	for _, name := range []string{caFile, serverFile, serverKeyFile, clientFile, clientKeyFile, peerCAFile} {
		if _, err := os.Lstat(in(name)); err == nil {
			return fmt.Errorf("%s exists: remove it, or name another directory", in(name))
		}
	}
	spec := devcert.Localhost()
	for _, host := range c.Host {
		if net.ParseIP(host) != nil {
			spec.IPs = append(spec.IPs, host)
		} else {
			spec.DNS = append(spec.DNS, host)
		}
	}
	ca, err := devcert.NewCA()
	if err != nil {
		return err
	}
	server, err := ca.Issue(spec)
	if err != nil {
		return fmt.Errorf("--host: %w", err)
	}
	client, err := ca.Issue(devcert.Spec{Usage: devcert.Client, URIs: []string{c.Principal}})
	if err != nil {
		return fmt.Errorf("--principal: %w", err)
	} else if client.TLS.Leaf.URIs[0].Scheme == "" {
		return fmt.Errorf("--principal is %q, want a URI such as spiffe://dev/ann", c.Principal)
	}
	if i := slices.IndexFunc(c.Members, func(name string) bool { return !memberName.MatchString(name) }); i >= 0 {
		return fmt.Errorf("--members has %q, want names of letters, digits, dots and hyphens", c.Members[i])
	}
	if err := os.MkdirAll(c.Dir, 0o750); err != nil {
		return err
	}
	err = errors.Join(ca.WriteFile(in(caFile)), server.WriteFiles(in(serverFile), in(serverKeyFile)),
		client.WriteFiles(in(clientFile), in(clientKeyFile)))
	if err != nil {
		return err
	}
	files := map[string]string{
		"ca": in(caFile), "server_cert": in(serverFile), "server_key": in(serverKeyFile),
		"client_cert": in(clientFile), "client_key": in(clientKeyFile), "principal": c.Principal,
	}
	members, err := c.writeMembers(files)
	if err != nil {
		return err
	}
	return t.put(files, "Wrote a CA, a certificate for the server, and one for the client %s. To use them:\n\n"+
		"  %s serve --tls-cert %s --tls-key %s --client-ca %s\n  %[2]s status --ca %[5]s --cert %s --cert-key %s%s",
		c.Principal, t.program, quote(in(serverFile)), quote(in(serverKeyFile)), quote(in(caFile)), quote(in(clientFile)), quote(in(clientKeyFile)), members)
}

var memberName = regexp.MustCompile(`^\w[\w.-]*$`)

// writeMembers writes the files of --members, adds them to files, and returns how to use them.
func (c *certsCommand) writeMembers(files map[string]string) (string, error) {
	if len(c.Members) == 0 {
		return "", nil
	}
	ca, err := devcert.NewCA()
	if err != nil {
		return "", err
	}
	text, caPath := "\n\nWrote a second CA for the members of a cluster. Add these flags of serve, one line for each:\n", filepath.Join(c.Dir, peerCAFile)
	for _, name := range c.Members {
		certPath, keyPath := filepath.Join(c.Dir, "peer-"+name+"-cert.pem"), filepath.Join(c.Dir, "peer-"+name+"-key.pem")
		cert, err := ca.Issue(devcert.Member(name))
		if err == nil {
			err = cert.WriteFiles(certPath, keyPath)
		}
		if err != nil {
			return "", err
		}
		files["peer_"+name+"_cert"], files["peer_"+name+"_key"] = certPath, keyPath
		text += fmt.Sprintf("\n  --name %s --peer-cert %s --peer-key %s --peer-ca %s", name, quote(certPath), quote(keyPath), quote(caPath))
	}
	files["peer_ca"] = caPath
	return text, ca.WriteFile(caPath)
}

type tokenCommand struct {
	Name    string `arg:"" help:"The name of the caller. In an ACL it is user:NAME."`
	Tokens  string `env:"TIDEMARK_TOKENS" placeholder:"FILE" predictor:"file" help:"The file of \"serve --tokens\". It is created if there is none."`
	LineFor string `placeholder:"FILE" predictor:"file" help:"Make no token, and change no file. Print the line for the existing token in this file."`
}

func (*tokenCommand) Help() string {
	return `It prints the token, and adds its hash and its SCRAM keys to the file of --tokens. A running server accepts it within a second. To revoke it, remove its line.

	tidemark token ann --tokens tokens.txt > ann.token

A SCRAM login fails if the token's line lacks the comment "scram1=...", or if you have changed its name or its hash. The client gets the same error as for a wrong token. Replace such a line with the output of:

	tidemark token ann --line-for ann.token

"kafka-configs.sh --describe --entity-type users" lists the names that have SCRAM keys. Kafka's tools cannot change users.

A server with neither --tokens nor --client-ca refuses each login. With --kafka-allow-anonymous it accepts any PLAIN login, as anonymous.`
}

func (c *tokenCommand) Run(t *tool) error {
	if c.LineFor != "" {
		return c.printLine(t)
	} else if c.Tokens == "" {
		return errors.New("missing flags: --tokens=FILE")
	}
	token, line, err := auth.NewToken(c.Name)
	if err != nil {
		return err
	}
	if err := textfile.AppendLine(c.Tokens, line, 0o640); err != nil {
		return err
	}
	return t.put(map[string]string{"token": token, "principal": "user:" + c.Name}, "%s", token)
}

func (c *tokenCommand) printLine(t *tool) error {
	token, err := readToken("--line-for", c.LineFor)
	if err != nil {
		return err
	}
	line, err := auth.TokenLine(c.Name, token)
	if err != nil {
		return err
	}
	return t.put(map[string]string{"line": line, "principal": "user:" + c.Name}, "%s", line)
}

type versionCommand struct{}

func (*versionCommand) Run(t *tool) error {
	platform := runtime.GOOS + "/" + runtime.GOARCH
	return t.put(map[string]string{"version": version(), "go": runtime.Version(), "platform": platform},
		"tidemark %s, %s, %s", version(), runtime.Version(), platform)
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(devel)"
}

type completionCommand struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"One of ${enum}."`
}

func (*completionCommand) Help() string {
	return `The script needs tidemark in PATH. Add one line to the start file of your shell:

	eval "$(tidemark completion bash)"   # ~/.bashrc
	eval "$(tidemark completion zsh)"    # ~/.zshrc
	tidemark completion fish | source    # ~/.config/fish/config.fish`
}

// Each script runs tidemark with the unfinished line in COMP_LINE.
var completionScripts = map[string]string{
	"bash": "complete -C tidemark tidemark",
	"zsh":  "(( $+functions[compdef] )) || { autoload -U compinit && compinit }\nautoload -U bashcompinit && bashcompinit\ncomplete -C tidemark tidemark",
	"fish": "complete -c tidemark -f -a '(env COMP_LINE=(commandline -cp) tidemark)'",
}

func (c *completionCommand) Run(t *tool) error {
	script := completionScripts[c.Shell]
	return t.put(map[string]string{"script": script}, "%s", script)
}

// complete prints the completions and calls parser.Exit, if a shell has asked for them.
func complete(parser *kong.Kong) {
	kongplete.Complete(parser,
		kongplete.WithPredictor("file", predict.PredictFiles("*")),
		kongplete.WithPredictor("dir", predict.PredictDirs("*")))
}
