package access

import (
	"cmp"
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "google.golang.org/grpc/reflection/grpc_reflection_v1" // for its descriptors
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

const tableACL = `{"rules": [
  {"principals": ["spiffe://test/root"], "actions": ["*"], "logs": ["*"], "effect": "allow"},
  {"principals": ["spiffe://test/apps/*"], "actions": ["append"], "logs": ["orders", "gh*"], "effect": "allow"},
  {"principals": ["spiffe://test/apps/shop"], "actions": ["read"], "logs": ["orders"], "effect": "allow"},
  {"principals": ["user:ann"], "actions": ["read"], "logs": ["*"], "effect": "allow"},
  {"principals": ["user:bob"], "actions": ["append", "read"], "logs": ["default"], "effect": "allow"},
  {"principals": ["user:ops"], "actions": ["admin"], "logs": ["*"], "effect": "allow"},
  {"principals": ["user:*"], "actions": ["*"], "logs": ["secret"], "effect": "deny"},
  {"principals": ["dns:janitor.test"], "actions": ["trim"], "logs": ["*"], "effect": "allow"},
  {"principals": ["dns:janitor.test"], "actions": ["trim"], "logs": ["default"], "effect": "deny"},
  {"principals": ["dns:prometheus.test"], "actions": ["monitor"], "effect": "allow"},
  {"principals": ["user:ops"], "actions": ["cluster", "backup"], "effect": "allow"}
]}`

// row says what a caller may do under tableACL. The rows do not come from package auth.
//
// On a log: a is append, r is read, t is trim, A is admin. On the server: k means that it knows the
// caller, m is monitor, c is cluster, b is backup, and p is append to at least one log.
type row struct {
	orders, secret, defaults, ghost, server string // the log ghost does not exist
	certificate, token                      string
}

var table = []row{
	// orders secret default ghost  server certificate, token
	{"artA", "artA", "artA", "artA", "kmpc", "spiffe://test/root", ""},
	{"----", "----", "----", "----", "k---", "spiffe://test/rootless", ""},
	{"ar--", "----", "----", "a---", "k-p-", "spiffe://test/apps/shop", ""},
	{"a---", "----", "----", "a---", "k-p-", "spiffe://test/apps/till", ""},
	{"--t-", "--t-", "----", "--t-", "k---", "janitor.test", ""},
	{"----", "----", "----", "----", "km--", "prometheus.test", ""},
	{"-r--", "----", "-r--", "-r--", "k---", "", "ann"},
	{"----", "----", "ar--", "----", "k-p-", "", "bob"},
	{"---A", "----", "---A", "---A", "k--cb", "", "ops"},
	{"-r--", "----", "-r--", "-r--", "k---", "spiffe://test/root", "ann"}, // a proxy
	{"----", "----", "----", "----", "----", "spiffe://test/root", "wrong"},
	{"----", "----", "----", "----", "----", "", ""},
}

func (r row) rights(log string) string {
	return map[string]string{"orders": r.orders, "secret": r.secret, "default": r.defaults, "": r.defaults, "ghost": r.ghost}[log]
}

// operation is a request with the placeholder {log}, or one that concerns the whole server.
type operation struct {
	request
	needs   string        // one of these letters
	there   reason.Reason // the outcome if the caller has the right
	missing reason.Reason // the same, if the log does not exist
}

const (
	logService   = "commitlog.v1.LogService/"
	adminService = "commitlog.v1.AdminService/"
	ok           = reason.None
	notFound     = reason.NoSuchLog
)

var (
	appendOne    = request{logService + "Append", `{"log":"{log}","records":[{"value":"eA=="}]}`, "POST /v1/logs/{log}/records", "x"}
	appendStream = request{logService + "AppendStream", appendOne.message, "", ""}
	read         = request{logService + "Read", `{"log":"{log}"}`, "GET /v1/logs/{log}/records", ""}
	listLogs     = request{adminService + "ListLogs", `{}`, "GET /v1/logs", ""}
	getStatus    = request{adminService + "GetStatus", `{}`, "GET /v1/status", ""}
	reflection   = request{"grpc.reflection.v1.ServerReflection/ServerReflectionInfo", `{"listServices":""}`, "", ""}
)

var logOperations = []operation{
	{appendOne, "a", ok, ok}, // the server creates the log
	{appendStream, "a", ok, ok},
	{read, "r", ok, notFound},
	{request{"", "", "GET /v1/logs/{log}/records/0", ""}, "r", ok, notFound},
	{request{logService + "Tail", `{"log":"{log}","offset":0,"stopAt":1}`, "GET /v1/logs/{log}/tail?from=0&stop_at=1", ""}, "r", ok, notFound},
	{request{logService + "GetOffsets", `{"log":"{log}"}`, "GET /v1/logs/{log}/offsets", ""}, "r", ok, notFound},
	{request{logService + "Trim", `{"log":"{log}","before":1}`, "POST /v1/logs/{log}/trim?before=1", ""}, "t", ok, notFound},
	{request{adminService + "CreateLog", `{"log":"{log}"}`, "", ""}, "A", reason.LogExists, ok},
	{request{adminService + "UpdateLog", `{"log":"{log}","config":{"partitions":2}}`, "", ""}, "A", ok, notFound},
	{request{adminService + "DeleteLog", `{"log":"{log}"}`, "DELETE /v1/logs/{log}", ""}, "A", ok, notFound},
	{request{adminService + "CompactLog", `{"log":"{log}"}`, "", ""}, "A", reason.Invalid, notFound}, // it is not set to compact
	{request{"", "", "PUT /v1/logs/{log}", `{"partitions":2}`}, "A", ok, ok},
	{request{"", "", "GET /v1/logs/{log}", ""}, "artA", ok, notFound},
}

var serverOperations = []operation{
	{request: listLogs, needs: "k"},
	{request: reflection, needs: "k"},
	{request: getStatus, needs: "m"},
	{request: request{route: "GET /metrics"}, needs: "m"},
	{request: request{method: logService + "InitProducer", message: `{"name":"p"}`}, needs: "p"},
	{request: request{method: "commitlog.v1.ProducerService/ListProducers", message: `{}`}, needs: "c"},
	{request: request{method: "commitlog.v1.ProducerService/DeleteProducers", message: `{"name":"q"}`}, needs: "c"},
	{request: request{method: "commitlog.v1.BackupService/ReadBackup", message: `{}`}, needs: "b"},
	{request: request{method: "commitlog.v1.PlacementService/Rebalance", message: `{}`}, needs: "c", there: reason.Unsupported},
	{request: request{method: "commitlog.v1.PlacementService/CancelMoves", message: `{}`}, needs: "c", there: reason.Unsupported},
	{request: request{method: "commitlog.v1.PlacementService/ListMoves", message: `{}`}, needs: "m", there: reason.Unsupported},
	unsupported("AddMember"), unsupported("UpdateMember"), unsupported("RemoveMember"), unsupported("TransferLeadership"), unsupported("Promote"),
}

func unsupported(method string) operation {
	return operation{request: request{method: adminService + method, message: `{}`}, needs: "c", there: reason.Unsupported}
}

// on fills in the log. A URL cannot have an empty name.
func (r request) on(log string) request {
	r.message, r.route = strings.Replace(r.message, "{log}", log, 1), strings.Replace(r.route, "{log}", log, 1)
	if log == "" {
		r.route = ""
	}
	return r
}

func (r row) outcomeOnLog(o operation, log string) reason.Reason {
	switch {
	case !strings.Contains(r.server, "k"):
		return reason.Unauthenticated
	case log == "" && strings.ContainsAny(o.needs, "At"): // an unset variable in a script must not delete or trim the default log
		return reason.Invalid
	case !strings.ContainsAny(r.rights(log), o.needs):
		return reason.Denied
	case log == "ghost":
		return o.missing
	}
	return o.there
}

func (r row) outcomeOnServer(o operation) reason.Reason {
	switch {
	case !strings.Contains(r.server, "k"):
		return reason.Unauthenticated
	case !strings.Contains(r.server, o.needs):
		return reason.Denied
	}
	return o.there
}

func TestEachPrincipalHasItsRightsOnEachProtocol(t *testing.T) {
	t.Parallel()
	cells := 0
	for _, r := range table {
		t.Run(strings.TrimPrefix(r.certificate, "spiffe://test/")+"+"+r.token, func(t *testing.T) {
			s := start(t, tableACL, withReflection)
			var certificate *devcert.Certificate
			if r.certificate != "" {
				certificate = s.issue(s.ca, r.certificate, devcert.Spec{})
			}
			c := s.dial(certificate, cmp.Or(s.tokens[r.token], r.token))
			s.reset(existing...)
			for _, p := range protocols {
				for _, o := range logOperations {
					cells += r.checkOnLogs(s, c, p, o)
				}
				cells += r.checkOnServer(s, c, p)
			}
		})
	}
	t.Logf("%d cells", cells)
	require.GreaterOrEqual(t, cells, 200)
}

var existing = []string{"default", "orders", "secret"}

// reset gives each of these logs one record if it should exist, and otherwise deletes it.
func (s *site) reset(names ...string) {
	for _, name := range names {
		if err := s.Engine.DeleteLog(name); reason.Of(err) != notFound {
			require.NoError(s.t, err)
		}
		if slices.Contains(existing, name) {
			_, err := s.Engine.CreateLog(name, nil)
			require.NoError(s.t, err)
			s.put(name, "of "+name)
		}
	}
}

func (r row) checkOnLogs(s *site, c *caller, p protocol, o operation) (cells int) {
	denials := map[string]bool{}
	for _, log := range []string{"orders", "secret", "default", "", "ghost"} {
		request := o.on(log)
		if !p.carries(request) {
			continue
		}
		cells++
		want, before := r.outcomeOnLog(o, log), s.state()
		answer, err := p.send(c, request).all()
		requireReason(s.t, want, err, "%s: %+v", p.name, request)
		if want == ok && !strings.Contains(o.needs, "r") {
			require.NotEqual(s.t, before, s.state(), "%s: %+v", p.name, request)
			s.reset(cmp.Or(log, "default"))
		}
		require.Equal(s.t, before, s.state(), "%s: %+v", p.name, request)
		if want == reason.Denied {
			require.Empty(s.t, answer)
			info := string(plain.Marshal(reason.InfoOf(err)))
			denials[strings.ReplaceAll(info, cmp.Or(log, "default"), "{log}")] = true
		}
	}
	require.LessOrEqual(s.t, len(denials), 1, "%s: the denials tell logs apart: %v", p.name, denials)
	return cells
}

func (r row) checkOnServer(s *site, c *caller, p protocol) (cells int) {
	for _, o := range serverOperations {
		if !p.carries(o.request) {
			continue
		}
		cells++
		answer, err := p.send(c, o.request).all()
		requireReason(s.t, r.outcomeOnServer(o), err, "%s: %+v", p.name, o.request)
		if o.request != listLogs || err != nil {
			continue
		}
		var list struct{ Logs []struct{ Log string } }
		require.NoError(s.t, json.Unmarshal([]byte(answer), &list))
		var names []string
		for _, info := range list.Logs {
			names = append(names, info.Log)
		}
		visible := slices.DeleteFunc(slices.Clone(existing), func(log string) bool { return r.rights(log) == "----" })
		require.ElementsMatch(s.t, visible, names, p.name)
	}
	return cells
}

// A new method or route fails this test until it has its place in the table.
func TestTheTableHasEachMethodAndRoute(t *testing.T) {
	var have []string
	for _, o := range slices.Concat(logOperations, serverOperations, groupOperations, transactionOperations) {
		route, _, _ := strings.Cut(o.route, "?")
		have = append(have, o.method, strings.Replace(route, "/0", "/{offset}", 1))
	}
	for _, file := range []protoreflect.FileDescriptor{pb.File_commitlog_v1_log_proto, pb.File_commitlog_v1_admin_proto, pb.File_commitlog_v1_backup_proto} {
		for n := range file.Services().Len() {
			service := file.Services().Get(n)
			for i := range service.Methods().Len() {
				require.Contains(t, have, string(service.FullName())+"/"+string(service.Methods().Get(i).Name()))
			}
		}
	}
	for _, file := range []string{"http.go", "httpgroups.go"} {
		source, err := os.ReadFile("../server/" + file)
		require.NoError(t, err)
		routes := regexp.MustCompile(`s\.route\("(.*?)"`).FindAllStringSubmatch(string(source), -1)
		require.NotEmpty(t, routes)
		for _, route := range routes {
			require.Contains(t, have, route[1])
		}
	}
}
