package arch

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// module is the path of this module.
const module = "github.com/tidemark/tidemark"

// core lists the packages that every test file may import, and package fuzz.
const core = "internal/badpage internal/codec internal/codectest internal/view wal/machine wal/queue internal/queuefmt internal/machinefmt wal/journal wal/streams internal/streamop wal wal/waltest wal/files recovery segment index internal/vfs internal/vfs/memfs internal/vfs/vfstest internal/child internal/scale internal/manual internal/need internal/rounds internal/sample internal/sampledisk internal/storetest internal/testheap internal/thindisk wal/archive fuzz/damage fuzz/oracle fuzz/refdecoder"

// A row is a package, with the packages that it may import.
type row struct{ pkg, imports string }

// diagram lists each package with the packages of this module that it may import. Each of these has
// its own row further down, so there is no cycle.
var diagram = []row{
	{".", "wal"},
	{"cmd/walctl", "cmd/walctl/internal/archiving cmd/walctl/internal/census cmd/walctl/internal/compare " +
		"cmd/walctl/internal/content cmd/walctl/internal/decompress cmd/walctl/internal/edit cmd/walctl/internal/keyring " +
		"cmd/walctl/internal/logdir cmd/walctl/internal/logmap cmd/walctl/internal/outfile cmd/walctl/internal/picture " +
		"cmd/walctl/internal/probe cmd/walctl/internal/progress cmd/walctl/internal/repair cmd/walctl/internal/stream " +
		"cmd/walctl/internal/transfer cmd/walctl/internal/verify cmd/walctl/internal/words internal/codec internal/human " +
		"internal/kind internal/machinefmt internal/queuefmt internal/streamop internal/vfs recovery segment wal wal/archive " +
		"wal/journal wal/queue"},
	{"cmd/walctl/internal/archiving", "cmd/walctl/internal/bucket cmd/walctl/internal/content cmd/walctl/internal/keyring " +
		"cmd/walctl/internal/logdir cmd/walctl/internal/outfile cmd/walctl/internal/progress internal/human internal/kind " +
		"internal/vfs recovery segment wal wal/archive"},
	{"cmd/walctl/internal/edit", "cmd/walctl/internal/content cmd/walctl/internal/keyring cmd/walctl/internal/logdir " +
		"internal/human internal/kind internal/owner recovery segment wal wal/queue"},
	{"cmd/walctl/internal/compare", "cmd/walctl/internal/logdir segment"},
	{"cmd/walctl/internal/logmap", "cmd/walctl/internal/census cmd/walctl/internal/content cmd/walctl/internal/logdir " +
		"cmd/walctl/internal/picture cmd/walctl/internal/progress cmd/walctl/internal/verify cmd/walctl/internal/words recovery " +
		"segment"},
	{"cmd/walctl/internal/census", "cmd/walctl/internal/content cmd/walctl/internal/keyring cmd/walctl/internal/logdir " +
		"cmd/walctl/internal/picture cmd/walctl/internal/progress internal/raftfile cmd/walctl/internal/words " +
		"internal/codec internal/vfs recovery segment wal/streams"},
	{"cmd/walctl/internal/transfer", "cmd/walctl/internal/content cmd/walctl/internal/keyring cmd/walctl/internal/logdir " +
		"cmd/walctl/internal/progress cmd/walctl/internal/repair cmd/walctl/internal/stream cmd/walctl/internal/words " +
		"internal/archivefile internal/codec internal/kind internal/raftfile internal/streamop internal/vfs recovery segment wal " +
		"wal/streams"},
	{"cmd/walctl/internal/repair", "cmd/walctl/internal/content cmd/walctl/internal/keyring cmd/walctl/internal/logdir " +
		"cmd/walctl/internal/verify cmd/walctl/internal/words internal/archivefile internal/kind internal/machinefmt " +
		"cmd/walctl/internal/draft internal/owner internal/vfs recovery segment wal wal/streams"},
	{"cmd/walctl/internal/verify", "cmd/walctl/internal/content cmd/walctl/internal/logdir cmd/walctl/internal/progress " +
		"cmd/walctl/internal/words internal/archivefile internal/human internal/kind internal/machinefmt internal/raftfile " +
		"cmd/walctl/internal/draft internal/owner internal/queuefmt internal/vfs recovery segment wal wal/streams"},
	{"cmd/walctl/internal/draft", "internal/raftfile internal/vfs recovery segment"},
	{"cmd/walctl/internal/content", "cmd/walctl/internal/keyring cmd/walctl/internal/logdir cmd/walctl/internal/words " +
		"internal/archivefile internal/codec internal/human internal/kind internal/machinefmt internal/queuefmt internal/raftfile " +
		"internal/streamop internal/vfs recovery segment wal wal/queue wal/streams"},
	{"cmd/walctl/internal/keyring", "cmd/walctl/internal/decompress cmd/walctl/internal/logdir internal/codec recovery segment " +
		"wal"},
	{"cmd/walctl/internal/progress", "cmd/walctl/internal/logdir cmd/walctl/internal/words internal/vfs"},
	{"cmd/walctl/internal/logdir", "internal/archivefile internal/vfs recovery segment wal"},
	{"cmd/walctl/internal/outfile", "internal/vfs"},
	{"cmd/walctl/internal/words", "recovery segment"},
	{"cmd/walctl/internal/logtest", "internal/vfs internal/vfs/memfs segment wal"}, // for tests
	{"cmd/walctl/internal/bucket", "cmd/walctl/internal/program wal/archive"},
	{"cmd/walctl/internal/decompress", "cmd/walctl/internal/program internal/codec segment"},
	{"cmd/walctl/internal/program", ""},
	{"cmd/walctl/internal/picture", ""},
	{"cmd/walctl/internal/stream", "recovery segment internal/human"},
	{"cmd/walctl/internal/probe", "wal internal/vfs"},
	{"examples/kv", "examples/kv/internal/killtest examples/kv/internal/migrate examples/kv/internal/engine examples/kv/internal/progress wal wal/archive wal/files wal/machine"},
	{"examples/kv/internal/killtest", "examples/kv/internal/migrate examples/kv/internal/engine examples/kv/internal/progress wal wal/files wal/machine"},
	{"examples/kv/internal/migrate", "examples/kv/internal/engine wal wal/archive wal/files wal/machine"},
	{"examples/kv/internal/engine", "wal wal/machine"},
	{"examples/kv/internal/progress", ""},
	{"bench", "bench/load wal internal/vfs"},
	{"bench/ceiling", "bench/internal/minimal wal internal/rounds"},
	{"bench/load", "bench/internal/minimal wal wal/archive wal/streams internal/rounds"},
	{"bench/internal/minimal", "segment internal/vfs"},
	{"fuzz/soak", "fuzz/kill wal segment internal/vfs"},
	{"fuzz/histories", "fuzz/kill wal recovery"},
	{"fuzz/world", "wal"},
	{"fuzz", core},
	{"fuzz/combined", core}, // for tests
	{"fuzz/oracle", "wal recovery segment internal/view internal/vfs internal/vfs/memfs"},
	{"fuzz/kill", "wal segment internal/vfs"},
	{"fuzz/mutants", ""},                                               // runs tests of this module, but uses none of its code
	{"fuzz/damage", "fuzz/refdecoder internal/vfs/memfs internal/vfs"}, // for tests
	{"fuzz/refdecoder", ""},                                            // must not share mistakes with package segment
	{"internal/badpage", "segment wal/waltest"},                        // for tests
	{"internal/sampledisk", "wal/waltest internal/scale"},              // for tests
	{"internal/thindisk", "internal/need"},                             // for tests
	{"internal/storetest", "wal/archive"},                              // for tests
	{"wal/archive", "internal/machinefmt wal wal/streams internal/codec internal/streamop wal/internal/source wal/internal/chain recovery segment internal/archivefile internal/vfs internal/kind"},
	{"wal/queue", "wal wal/internal/chain wal/internal/commit wal/internal/reserve wal/internal/source internal/queuefmt internal/owner internal/spin segment internal/vfs"},
	{"wal/machine", "wal/internal/reserve wal/internal/savewatch wal wal/streams wal/internal/commit wal/internal/source internal/machinefmt internal/owner internal/spin segment internal/vfs"},
	{"wal/journal", "wal wal/internal/commit wal/internal/redo wal/internal/source internal/owner recovery segment internal/vfs internal/archivefile internal/human internal/kind"},
	{"wal/streams", "internal/machinefmt wal wal/internal/source internal/owner segment internal/codec internal/streamop internal/spin"},
	{"wal/waltest", "wal wal/files wal/internal/savewatch internal/vfs/memfs internal/vfs"},
	{"wal/internal/savewatch", "wal internal/vfs"},
	{"wal/files", "internal/vfs"},
	{"wal", "wal/internal/source wal/internal/redo internal/owner wal/internal/backup wal/internal/viewer wal/internal/commit wal/internal/tail wal/internal/supply wal/internal/chain internal/archivefile internal/codec recovery segment internal/vfs/memfs internal/vfs internal/kind"},
	{"wal/internal/reserve", "wal/internal/source wal/internal/commit segment internal/vfs"},
	{"wal/internal/source", "wal/internal/viewer wal/internal/commit wal/internal/chain internal/codec recovery segment internal/vfs"},
	{"wal/internal/redo", "wal/internal/chain internal/codec recovery segment internal/vfs internal/kind"},
	{"wal/internal/backup", "internal/codec segment internal/vfs internal/kind"},
	{"wal/internal/commit", "wal/internal/tail wal/internal/supply wal/internal/chain internal/codec segment internal/spin"},
	{"wal/internal/tail", "wal/internal/supply wal/internal/chain internal/codec recovery segment internal/vfs"},
	{"wal/internal/supply", "segment internal/vfs"},
	{"wal/internal/viewer", "wal/internal/chain internal/codec recovery segment internal/vfs"},
	{"wal/internal/chain", "internal/codec recovery segment internal/vfs"},
	{"internal/codectest", "internal/codec segment"}, // for tests
	{"internal/kind", "internal/codec internal/machinefmt internal/owner internal/queuefmt internal/raftfile internal/streamop recovery segment internal/vfs"},
	{"internal/codec", "recovery segment internal/human"},
	{"recovery", "segment internal/vfs"},
	{"internal/machinefmt", "segment"},
	{"internal/queuefmt", "segment"},
	{"internal/raftfile", "segment"},
	{"internal/streamop", "segment"},
	{"internal/owner", ""},
	{"internal/view", "segment"}, // for tests
	{"segment", "index internal/readahead internal/unhash internal/vfs"},
	{"internal/readahead", "internal/spin"},
	{"index", ""},
	{"internal/archivefile", "internal/vfs"},
	{"internal/rounds", ""},
	{"internal/spin", ""},
	{"internal/unhash", ""},
	{"internal/human", ""},
	{"internal/vfs/vfstest", "internal/vfs"},
	{"internal/vfs/memfs", "internal/vfs"},
	{"internal/vfs", ""},
	{"internal/child", ""},  // for tests
	{"internal/manual", ""}, // for tests
	{"internal/need", ""},   // for tests
	{"internal/sample", ""}, // for tests
	{"internal/scale", ""},
	{"internal/testheap", ""}, // for tests
	{"internal/testreport", ""},
	{"internal/arch", ""},
}

// restricted lists imports from outside this module, each with the packages that may use it. A row
// also holds for the packages below its import, unless they have their own row. Packages of the
// standard library without a row are free for all. Other imports need a row.
//
// Test files may also import the whole standard library and testify.
//
// An entry is a package, a package with all packages below it (x/...), or a pattern of file names.
var restricted = map[string]string{
	"os":              "internal/vfs/... internal/codec/key.go internal/child internal/human internal/manual internal/need internal/sample internal/sampledisk internal/scale internal/thindisk wal/files wal/archive fuzz/combined fuzz/kill fuzz/mutants " + programs,
	"sync":            "wal/... internal/codec internal/codectest internal/spin internal/storetest internal/vfs/... fuzz/... " + programs,
	"sync/atomic":     "wal/... internal/codec internal/vfs/... fuzz/... index " + programs,
	"reflect":         "wal/machine/options.go fuzz/... " + programs,
	"unsafe":          "fuzz/... internal/vfs/*_windows.go internal/vfs/aligned.go internal/vfs/links_linux.go " + programs,
	"C":               "",
	"encoding/binary": "examples/... bench/internal/minimal segment index internal/queuefmt internal/machinefmt internal/codec cmd/walctl/internal/decompress wal/journal wal/internal/redo internal/streamop internal/human internal/unhash internal/vfs/... wal/internal/supply/supply.go internal/raftfile cmd/walctl/internal/stream fuzz/refdecoder",

	"github.com/cespare/xxhash/v2": "segment fuzz/... internal/queuefmt internal/unhash internal/view",
	"golang.org/x/sys":             "internal/vfs fuzz/kill/history_linux_test.go",
	testify:                        "",
}

// programs are commands. They are not part of the log.
const programs = "cmd/... examples/... bench/... fuzz/soak fuzz/histories fuzz/world internal/testreport"

// testify may be imported by test files only.
const testify = "github.com/stretchr/testify"

// vagueDirs are package names that do not describe the package.
var vagueDirs = []string{"types", "common", "util", "base", "helpers"}

// vagueWords are parts of exported type names that do not describe the type.
var vagueWords = []string{"Manager", "Helper"}

func TestModuleKeepsItsShape(t *testing.T) {
	broken, err := check(os.DirFS("../.."))
	require.NoError(t, err)
	for _, b := range broken {
		t.Error(b)
	}
}

func TestArrowsOfTheDiagramPointDown(t *testing.T) {
	for _, rows := range [][]row{diagram, serviceDiagram} {
		for i, from := range rows {
			for _, imported := range strings.Fields(from.imports) {
				at := slices.IndexFunc(rows, func(r row) bool { return r.pkg == imported })
				require.True(t, at > i || imported[0] == '/', "%s -> %s", from.pkg, imported)
			}
		}
	}
}
