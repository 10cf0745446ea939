package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// serviceDiagram is diagram for the module in service. It does not restrict test files. A name with
// a leading slash is an internal package of the core. Only a command may import one: a user's build
// may pair a library with a newer core.
var serviceDiagram = []row{
	{".", ""},
	{"cmd/tidemark", "client cluster server engine compact auth/devcert auth internal/group internal/backup internal/hangup internal/mounts internal/outcome internal/plain internal/reach internal/rollout internal/seeds internal/sockets /internal/human " + messages},
	{"faults", "client engine internal/check internal/servertest/daemon " + messages},
	{"examples/grpc", messages},
	{"examples/orders", "client " + messages},
	{"internal/servertest", "cluster server engine auth internal/ports internal/sockets /internal/testkit/testheap " + messages},
	{"internal/apache", "internal/servertest/daemon internal/ports"}, // for tests
	{"internal/servertest/daemon", ""},
	{"internal/operator", "client cluster engine internal/sockets internal/sockets/memnet " + messages}, // for tests
	{"client", "internal/gather internal/sockets gen/commitlog/v1/commitlogv1connect " + messages},
	{"server", "internal/kafka internal/kafka/wire internal/group engine internal/backup internal/budget internal/expand auth internal/descriptors internal/plain internal/reach internal/share gen/commitlog/v1/commitlogv1connect " + messages},
	{"cluster", "engine auth internal/sockets " + messages},
	{"internal/seeds", "engine " + messages},

	{"internal/kafka", ofKafka("metadata produce fetch offsets groups transactions topics replicas login security") +
		ofKafka("settings recreated lookup caller wire") + "internal/group engine internal/budget auth reason"},
	{"internal/kafka/metadata", ofKafka("topics lookup caller wire") + "engine auth " + messages},
	{"internal/kafka/produce", ofKafka("transactions settings replication lookup caller wire") +
		"engine internal/budget auth " + messages},
	{"internal/kafka/fetch", ofKafka("recreated lookup caller wire") + "engine internal/budget internal/expand " + messages},
	{"internal/kafka/offsets", ofKafka("lookup caller wire") + "engine internal/expand auth " + messages},
	{"internal/kafka/groups", ofKafka("transactions recreated lookup caller wire") +
		"internal/group internal/group/modern internal/group/assign engine internal/outline auth " + messages},
	{"internal/kafka/transactions", ofKafka("lookup caller wire") + "engine internal/budget auth " + messages},
	{"internal/kafka/topics", ofKafka("settings replication lookup caller wire") +
		"engine internal/budget auth internal/gate internal/plain " + messages},
	{"internal/kafka/replicas", ofKafka("replication lookup caller wire") + "engine auth " + messages},
	{"internal/kafka/login", ofKafka("caller wire") + "auth reason"},
	{"internal/kafka/security", ofKafka("caller wire") + "internal/budget auth reason"},
	{"internal/kafka/settings", ofKafka("replication wire") + "internal/group engine " + messages},
	{"internal/kafka/replication", ofKafka("wire") + "engine " + messages},
	{"internal/kafka/recreated", ofKafka("wire") + "engine " + messages},
	{"internal/kafka/lookup", ofKafka("caller wire") + "engine auth " + messages},
	{"internal/kafka/caller", ofKafka("wire") + "engine internal/budget auth reason"},
	{"internal/kafka/wire", "reason"},
	{"internal/kafka/listtest", ""}, // for tests
	{"internal/group", below("internal/group/", "modern assign payload") + "engine internal/outline internal/share " + messages},
	{"internal/group/modern", below("internal/group/", "assign payload") + "internal/outline " + messages},
	{"internal/group/assign", "internal/outline"},
	{"internal/group/payload", ""},

	{"engine", ofEngine("transact member single replica inspect export restore logset peers partition dedup catalog storage") + "engine/raft internal/backup internal/outline " + messages},
	{"engine/internal/member",
		ofEngine(partsOf["member"]+" single replica export logset peers partition catalog storage") +
			"engine/raft internal/gate " + messages},
	{"engine/internal/member/admin",
		ofEngine("member/mover member/repair member/audit member/decide member/probe member/hosted replica peers catalog storage") +
			"engine/raft " + messages},
	{"engine/internal/member/mover",
		ofEngine("member/decide member/probe member/hosted replica logset catalog storage") + messages},
	{"engine/internal/member/repair", ofEngine("member/decide member/probe member/hosted replica catalog") + messages},
	{"engine/internal/member/audit", ofEngine("member/hosted replica peers catalog") + "engine/raft " + messages},
	{"engine/internal/member/decide", ofEngine("member/probe replica logset peers partition catalog storage") + messages},
	{"engine/internal/member/probe", ofEngine("member/hosted replica logset catalog") + messages},
	{"engine/internal/member/hosted",
		ofEngine("replica logset partition catalog storage") + "engine/raft internal/gate " + messages},
	{"engine/internal/transact", ofEngine("logset partition catalog storage") + "internal/outcome " + messages},
	{"engine/internal/export", ofEngine("logset partition storage") + "internal/backup " + messages},
	{"engine/internal/restore", ofEngine("partition dedup catalog storage") + "internal/backup internal/outcome " + messages},
	{"engine/internal/single", ofEngine("logset partition catalog storage") + "internal/gate /internal/owner " + messages},
	{"engine/internal/replica", ofEngine("peers partition catalog storage") + "engine/raft compact internal/gate internal/plain internal/outcome " + messages},
	{"engine/internal/inspect", ofEngine(partsOf["partition"]+" catalog storage") + "engine/raft compact /internal/human " + messages},
	{"engine/internal/logset", ofEngine("partition catalog storage") + "internal/outline " + messages},
	{"engine/internal/peers", ofEngine("catalog storage") + "engine/raft internal/descriptors " + messages},
	{"engine/internal/partition", ofEngine(partsOf["partition"]+" dedup storage") + "compact internal/expand internal/outcome " + messages},
	{"engine/internal/partition/ondisk", ofEngine("partition/committed partition/aborts storage") + "compact internal/gate internal/outcome " + messages},
	{"engine/internal/partition/committed", ofEngine("partition/aborts dedup storage") + "internal/outcome " + messages},
	{"engine/internal/partition/aborts", "internal/outcome entry"},
	{"engine/internal/dedup", ofEngine("catalog/producers") + "internal/share " + messages},
	{"engine/internal/catalog", ofEngine(partsOf["catalog"]) + "internal/share " + messages},
	{"engine/internal/catalog/moves", ofEngine("catalog/logs catalog/rosters placement") + "engine/raft " + messages},
	{"engine/internal/catalog/transactors", ofEngine("catalog/consumers") + "internal/share " + messages},
	{"engine/internal/catalog/consumers", ofEngine("catalog/logs") + "internal/share " + messages},
	{"engine/internal/catalog/producers", "internal/share " + messages},
	{"engine/internal/catalog/logs", ofEngine("catalog/rosters catalog/takeovers") + "engine/raft internal/share " + messages},
	{"engine/internal/catalog/rosters", ofEngine("catalog/takeovers") + "engine/raft " + messages},
	{"engine/internal/catalog/takeovers", messages},
	{"engine/internal/placement", ""},
	{"engine/internal/storage", "engine/raft compact internal/descriptors internal/gate /internal/human " + messages},
	{"engine/raft", "internal/gather " + messages},

	{"compact", "internal/gate"},
	{"internal/backup", "reason gen/commitlog/v1"},
	{"internal/budget", "auth reason internal/share"},
	{"auth/devcert", ""},
	{"auth", "internal/mounts reason"},
	{"internal/expand", messages},
	{"internal/outcome", "entry"},
	{"internal/plain", messages},
	{"internal/check", ""},
	{"internal/descriptors", ""},
	{"internal/gate", ""},
	{"internal/hangup", ""},
	{"internal/mounts", ""},
	{"internal/reach", ""},
	{"internal/rollout", ""},
	{"internal/share", ""},
	{"internal/outline", ""},
	{"internal/gather", ""},
	{"internal/sockets", ""},
	{"internal/sockets/memnet", ""},     // for tests
	{"deploy", ""},                      // only tests
	{"deploy/guest/cuts", ""},           // for tests
	{"internal/access", ""},             // for tests
	{"internal/apache/conformance", ""}, // only tests
	{"internal/kill", ""},               // for tests
	{"internal/ports", ""},              // for tests
	{"internal/sysmon", ""},             // for tests
	{"internal/pressure", ""},           // for tests
	{"gen/commitlog/v1/commitlogv1connect", "gen/commitlog/v1"},
	{"entry", "reason gen/commitlog/v1"},
	{"reason", "gen/commitlog/v1"},
	{"gen/commitlog/v1", ""},
}

// messages are the packages with the records, the errors and the protocol.
const messages = "entry reason gen/commitlog/v1"

// partsOf has the packages below some packages of the engine. A row that allows the whole also allows its parts.
var partsOf = map[string]string{
	"catalog":   "catalog/moves catalog/transactors catalog/consumers catalog/producers catalog/logs catalog/rosters catalog/takeovers",
	"member":    "member/admin member/mover member/repair member/audit member/decide member/probe member/hosted",
	"partition": "partition/ondisk partition/committed partition/aborts",
}

func ofEngine(names string) string { return below("engine/internal/", names) }
func ofKafka(names string) string  { return below("internal/kafka/", names) }

func below(dir, names string) (packages string) {
	for name := range strings.FieldsSeq(names) {
		packages += dir + name + " " + ofEngine(partsOf[name])
	}
	return packages
}

func TestServiceKeepsItsShape(t *testing.T) {
	for _, broken := range checkService(t, os.DirFS("../../service")) {
		t.Error(broken)
	}
}

func TestBrokenRulesOfTheServiceAreFound(t *testing.T) {
	imports := func(pkg string) string { return fmt.Sprintf("import _ %q\n", module+"/"+pkg) }
	opens := fmt.Sprintf("import log %q\nvar _, _ = log.Open(``, &log.Options{})\n", module+"/wal")
	for _, c := range []struct{ pkg, text, want string }{
		{"engine/internal/partition", imports("service/engine/internal/storage"), ""},
		{"engine/internal/partition", imports("service/engine/internal/logset"), "may not import engine/internal/logset"},
		{"engine/internal/single", imports("service/engine/raft"), "may not import engine/raft"},
		{"server", imports("service/cluster"), "may not import cluster"},
		{"engine", imports("internal/vfs"), "may not import /internal/vfs"},
		{"engine/internal/journal", "", "add a row"},
		{"engine/internal/storage", opens, ""},
		{"engine/internal/single", opens, "wal.Open belongs in package storage"},
		{"engine/internal/single", opens, "wal.Options belongs in package storage"},
	} {
		found := checkService(t, fstest.MapFS{c.pkg + "/a.go": {Data: []byte("package a\n" + c.text)}})
		if c.want == "" {
			require.Empty(t, found, c.pkg)
		} else {
			require.Contains(t, fmt.Sprint(found), c.want)
		}
	}
}

func checkService(t *testing.T, tree fs.FS) []violation {
	c := &checker{files: token.NewFileSet()}
	packages, err := c.load(tree)
	require.NoError(t, err)
	for dir, sources := range packages {
		sources = slices.DeleteFunc(sources, func(src *source) bool { return src.test })
		allowed, ok := importsOf(serviceDiagram, dir)
		if !ok {
			c.found = append(c.found, violation{dir, 0, "add a row for this package to serviceDiagram, in internal/arch/service_test.go"})
		}
		for _, src := range sources {
			c.checkServiceImports(src, allowed)
			if strings.HasPrefix(dir, "engine") && dir != "engine/internal/storage" {
				c.checkOpensNoLog(src)
			}
		}
	}
	return c.found
}

func (c *checker) checkServiceImports(src *source, allowed []string) {
	for _, spec := range src.ast.Imports {
		imported, ours := strings.CutPrefix(importPath(spec), module)
		imported, ofService := strings.CutPrefix(imported, "/service/")
		if ours && (ofService || strings.Contains(imported, "/internal/")) && !slices.Contains(allowed, imported) {
			c.report(src, spec, "%s may not import %s", src.pkg, imported)
		}
	}
}

func (c *checker) checkOpensNoLog(src *source) {
	wal := nameOf(src.ast, module+"/wal")
	for node := range ast.Preorder(src.ast) {
		if s, ok := node.(*ast.SelectorExpr); ok && (s.Sel.Name == "Open" || s.Sel.Name == "Options") {
			if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == wal {
				c.report(src, s, "wal.%s belongs in package storage", s.Sel.Name)
			}
		}
	}
}
