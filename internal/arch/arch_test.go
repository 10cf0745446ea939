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

// core lists the packages that every test file may import.
const core = "internal/frontfile internal/format/holdsfmt internal/testkit/crashes internal/owner internal/format/restoremark internal/detach internal/testkit/badpage internal/format/codec internal/testkit/codectest internal/testkit/view wal/machine wal/queue internal/format/queuefmt internal/format/machinefmt wal/journal wal/streams internal/format/streamop wal wal/waltest wal/files recovery segment index internal/vfs internal/vfs/memfs internal/vfs/vfstest internal/testkit/minimal internal/testkit/child internal/testkit/scale internal/testkit/manual internal/testkit/need internal/testkit/rounds internal/testkit/sample internal/testkit/sampledisk internal/testkit/storetest internal/testkit/testheap internal/testkit/thindisk wal/archive internal/testkit/damage internal/testkit/oracle internal/testkit/refdecoder"

// A row is a package, with the packages that it may import.
type row struct{ pkg, imports string }

// diagram lists each package with the packages of this module that it may import. Each of these has
// its own row further down, so there is no cycle.
var diagram = []row{
	{".", "wal"},
	{"examples/kv", "examples/kv/internal/killtest examples/kv/internal/engine wal wal/archive wal/files wal/machine"},
	{"examples/kv/internal/killtest", "examples/kv/internal/engine wal wal/machine"},
	{"examples/kv/internal/engine", "wal wal/machine"},
	{"examples/lsm", "wal wal/files"},
	{"examples/valuelog", "wal"},
	{"bench", "bench/internal/load wal internal/vfs"},
	{"bench/internal/load", "wal wal/archive wal/streams internal/testkit/rounds"},
	{"fuzz/world", "wal"},
	{"fuzz", ""},
	{"internal/testkit/combined", core}, // for tests
	{"internal/testkit/oracle", "wal recovery segment internal/testkit/minimal internal/testkit/view internal/vfs internal/vfs/memfs internal/frontfile"},
	{"fuzz/kill", "fuzz/internal/judge wal recovery segment internal/vfs"},
	{"fuzz/internal/judge", "wal"},
	{"fuzz/mutants", ""}, // runs tests of this module, but uses none of its code
	{"internal/testkit/damage", "internal/testkit/refdecoder internal/vfs/memfs internal/vfs"}, // for tests
	{"internal/testkit/refdecoder", ""},                                   // must not share mistakes with package segment
	{"internal/testkit/badpage", "segment wal/waltest"},                   // for tests
	{"internal/testkit/hang", "wal/waltest"},                              // for tests
	{"internal/testkit/sampledisk", "wal/waltest internal/testkit/scale"}, // for tests
	{"internal/testkit/thindisk", "internal/testkit/need"},                // for tests
	{"internal/testkit/storetest", "wal/archive"},                         // for tests
	{"internal/testkit/minimal", "wal wal/files internal/vfs"},            // for tests
	{"wal/tidwallkit", "internal/detach internal/format/kind internal/vfs internal/warnings wal"},
	{"wal/archive", "internal/detach internal/format/holdmark wal wal/internal/chansync wal/internal/inner wal/streams internal/format/archivefile " +
		"internal/format/codec internal/format/kind internal/format/machinefmt internal/format/restoremark " +
		"internal/format/streamop recovery segment internal/vfs internal/warnings internal/unfinished internal/frontfile"},
	{"wal/queue", "internal/format/restoremark internal/detach wal wal/internal/chansync wal/internal/inner wal/internal/reserve internal/format/queuefmt segment " +
		"internal/owner internal/spin internal/vfs internal/warnings"},
	{"wal/machine", "internal/detach wal wal/internal/chansync wal/internal/inner wal/internal/reserve wal/internal/savewatch wal/streams " +
		"internal/format/machinefmt segment internal/owner internal/spin internal/vfs internal/warnings"},
	{"wal/journal", "wal wal/internal/chansync wal/internal/inner wal/internal/redo internal/format/kind " +
		"internal/format/restoremark recovery segment internal/shellquote internal/owner internal/vfs internal/warnings"},
	{"wal/streams", "internal/format/kind internal/format/restoremark internal/detach wal wal/internal/chansync wal/internal/inner internal/format/codec internal/format/machinefmt " +
		"internal/format/streamop segment internal/owner internal/spin internal/vfs internal/warnings"},
	{"wal/waltest", "wal wal/files wal/internal/chansync wal/internal/savewatch internal/vfs internal/vfs/memfs wal/internal/ownfs internal/vfs/vfstest"},
	{"wal/internal/reserve", "wal wal/internal/inner segment internal/vfs"},
	{"wal/internal/savewatch", "wal internal/vfs"},
	{"wal", "wal/internal/backup wal/internal/chain wal/internal/commit wal/internal/holdsfile wal/internal/inner " +
		"wal/internal/intake wal/internal/redo wal/internal/supply wal/internal/tail wal/internal/viewer " +
		"internal/format/codec internal/format/kind internal/format/restoremark recovery segment internal/owner " +
		"wal/files internal/vfs internal/vfs/memfs wal/internal/ownfs internal/warnings internal/unfinished internal/frontfile index"},
	{"wal/internal/inner", "internal/detach internal/format/holdmark wal/internal/chain wal/internal/commit wal/internal/holdsfile wal/internal/intake wal/internal/viewer " +
		"internal/format/codec recovery segment internal/owner internal/vfs internal/frontfile"},
	{"wal/internal/intake", "wal/internal/commit internal/format/codec segment"},
	{"wal/internal/holdsfile", "internal/format/holdmark wal/internal/chain wal/internal/commit segment internal/vfs internal/format/holdsfmt"},
	{"wal/internal/redo", "wal/internal/chain internal/format/codec recovery segment internal/vfs internal/format/kind internal/unfinished internal/frontfile"},
	{"wal/internal/backup", "internal/format/codec segment internal/vfs internal/format/kind internal/format/restoremark internal/unfinished internal/frontfile"},
	{"wal/internal/commit", "internal/detach wal/internal/tail wal/internal/supply wal/internal/chain internal/format/codec segment internal/spin internal/frontfile"},
	{"wal/internal/tail", "wal/internal/supply wal/internal/chain internal/format/codec recovery segment internal/vfs internal/warnings internal/frontfile"},
	{"wal/internal/supply", "segment internal/vfs"},
	{"wal/internal/viewer", "internal/detach wal/internal/chain internal/format/codec recovery segment internal/vfs internal/frontfile"},
	{"wal/internal/chain", "internal/format/holdmark wal/internal/chansync internal/format/codec recovery segment internal/vfs index"},
	{"wal/internal/chansync", ""},
	{"internal/testkit/codectest", "internal/format/codec segment"}, // for tests
	{"internal/format/restoremark", "segment internal/vfs internal/frontfile"},
	{"internal/format/kind", "internal/shellquote internal/format/codec internal/format/machinefmt internal/owner internal/format/queuefmt internal/format/raftfile internal/format/streamop recovery segment internal/vfs"},
	{"internal/format/codec", "recovery segment internal/shellquote internal/vfs internal/frontfile"},
	{"recovery", "segment internal/vfs internal/unfinished internal/frontfile internal/lineage index"},
	{"internal/lineage", "internal/frontfile segment"},
	{"internal/frontfile", "segment internal/vfs"},
	{"internal/format/holdsfmt", "segment"},
	{"internal/unfinished", "segment internal/shellquote internal/vfs"},
	{"internal/format/machinefmt", "segment"},
	{"internal/format/queuefmt", "segment"},
	{"internal/format/raftfile", "segment"},
	{"internal/format/streamop", "segment"},
	{"internal/owner", ""},
	{"internal/warnings", ""},
	{"internal/testkit/view", "segment"}, // for tests
	{"wal/internal/ownfs", "wal/files segment internal/vfs"},
	{"wal/files", "internal/vfs"},
	{"segment", "index segment/internal/readahead segment/internal/unhash internal/vfs"},
	{"segment/internal/readahead", "internal/spin"},
	{"index", ""},
	{"internal/format/holdmark", "internal/vfs"},
	{"internal/format/archivefile", ""},
	{"internal/testkit/rounds", ""},
	{"internal/spin", ""},
	{"internal/detach", ""},
	{"segment/internal/unhash", ""},
	{"internal/shellquote", ""},
	{"internal/localpath", ""},
	{"internal/testkit/crashes", "internal/vfs internal/vfs/memfs"}, // for tests
	{"internal/vfs/vfstest", "internal/vfs"},
	{"internal/vfs/memfs", "internal/vfs"},
	{"internal/vfs", ""},
	{"internal/testkit/child", ""},  // for tests
	{"internal/testkit/manual", ""}, // for tests
	{"internal/testkit/need", ""},   // for tests
	{"internal/testkit/sample", ""}, // for tests
	{"internal/testkit/scale", ""},
	{"internal/testkit/testheap", ""}, // for tests
	{"internal/testkit/testreport", ""},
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
	"os":              "internal/vfs/... internal/format/codec/key.go internal/testkit/child internal/testkit/manual internal/testkit/minimal internal/testkit/need internal/testkit/rounds/machine.go internal/testkit/sample internal/testkit/sampledisk internal/testkit/scale internal/testkit/thindisk wal/files wal/internal/ownfs wal/archive internal/testkit/combined fuzz/mutants " + programs,
	"sync":            "wal/... internal/detach internal/format/codec internal/testkit/codectest internal/spin internal/testkit/storetest internal/testkit/combined internal/testkit/oracle internal/vfs/... fuzz/... " + programs,
	"sync/atomic":     "wal/... internal/detach internal/format/codec internal/testkit/combined internal/vfs/... fuzz/... index " + programs,
	"reflect":         "wal/machine/options.go fuzz/... " + programs,
	"unsafe":          "fuzz/... internal/vfs/*_windows.go internal/vfs/aligned.go internal/vfs/links_linux.go " + programs,
	"C":               "",
	"encoding/binary": "examples/... segment internal/frontfile index internal/format/queuefmt internal/format/machinefmt internal/format/codec wal/journal wal/internal/redo internal/format/streamop segment/internal/unhash internal/vfs/... wal/internal/supply/supply.go internal/format/raftfile internal/testkit/refdecoder",

	"github.com/cespare/xxhash/v2": "segment internal/frontfile fuzz/... internal/format/queuefmt segment/internal/unhash internal/testkit/view internal/testkit/damage internal/testkit/refdecoder",
	"golang.org/x/sys":             "internal/vfs fuzz/kill/history_linux_test.go",
	testify:                        "",
}

// programs are commands. They are not part of the log.
const programs = "examples/... bench/... fuzz/kill fuzz/world internal/testkit/testreport"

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
	for i, from := range diagram {
		for _, imported := range strings.Fields(from.imports) {
			at := slices.IndexFunc(diagram, func(r row) bool { return r.pkg == imported })
			require.Greater(t, at, i, "%s -> %s", from.pkg, imported)
		}
	}
}
