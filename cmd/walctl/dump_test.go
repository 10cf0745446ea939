package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

func TestDumpPrintsThePartThatIsAskedFor(t *testing.T) {
	fsys := threeSegments(t)
	for line, want := range map[string]string{
		"dump log -raw":                            "one\ntwo\nthree\nfour\nfive\nsix\n",
		"dump log -raw -0 -last 2":                 "five\x00six\x00",
		"dump log -raw -last 3 -n 1":               "four\n",
		"dump log -raw -from 2 -to 4":              "two\nthree\nfour\n",
		"dump log -raw -from 2 -to 4 -n 2":         "two\nthree\n",
		"dump log -raw -last 100":                  "one\ntwo\nthree\nfour\nfive\nsix\n",
		"dump log -raw -n 0":                       "",
		"dump log -raw -from 7":                    "",
		"dump log/0000000000000002.seg -raw":       "three\nfour\n",
		"dump log/0000000000000002.seg -last 1":    "record 4, 4 bytes: \"four\"\n",
		"dump log -json -from 3 -n 1":              "{\"lsn\":3,\"data\":\"dGhyZWU=\"}\n",
		"dump log -from 6 -x":                      "record 6, 3 bytes\n      00000000  73 69 78                                          |six|\n",
		"cat log 6 1":                              "sixone",
		"cat log -json 6":                          "{\"lsn\":6,\"data\":\"c2l4\"}\n",
		"dump -from 3 -to 3 log -follow -raw":      "three\n",
		"dump -n 2 log -follow -raw -from 1 -to 9": "one\ntwo\n",
	} {
		require.Equal(t, result{out: want}, walctl(fsys, "", strings.Fields(line)...), line)
	}
	for line, says := range map[string]string{
		"dump log -raw -json":      "-raw and -json exclude each other",
		"dump log -groups -follow": "-groups and -follow exclude each other",
		"dump log -from 1 -last 1": "-from and -last exclude each other",
		"dump log -0":              "-0 is only for -raw",
		"dump -follow log/FRONT":   "-follow needs the directory of a log",
		"dump -follow " + path(1):  "-follow needs the directory of a log",
		"cat log 0":                `"0" is no LSN`,
		"cat log six":              `"six" is no LSN`,
		"cat log 7":                "record 7: LSN 7 is above the last LSN, 6",
		"cat log":                  "got 1 arguments",
		"diff log":                 "got 1 arguments",
		"diff log nowhere":         "B: ",
	} {
		r := walctl(fsys, "", strings.Fields(line)...)
		require.Contains(t, r.errors, says, line)
		require.Equal(t, exitError, r.exit, line)
	}
}

// -raw must not mix remarks with data, and a script must notice that records are missing.
func TestRawSaysWhatIsLostBesideTheData(t *testing.T) {
	fsys := threeSegments(t)
	flip(t, fsys, path(2), "three")
	r := walctl(fsys, "", "dump", "-raw", dir)
	require.Equal(t, "one\ntwo\nfour\nfive\nsix\n", r.out)
	require.Contains(t, r.errors, "missing: record 3: ")
	require.Equal(t, exitCorrupt, r.exit)
	require.Equal(t, exitSound, walctl(fsys, "", "dump", "-from", "4", dir).exit)
	r = walctl(fsys, "", "cat", dir, "2", "3", "4")
	require.Equal(t, "twofour", r.out)
	require.Contains(t, r.errors, "walctl: record 3: log/")
	require.Equal(t, exitCorrupt, r.exit)
}

func TestDumpNamesTheReason(t *testing.T) {
	for name, says := range map[string]string{
		"unreadable":                             "missing: records 3 to 4: log/0000000000000002.seg: at 0: the disk cannot read it",
		"last segment of a closed log cut short": "log/0000000000000003.seg at 4480: the file was cut short: it has 4480 bytes of at least 4544",
		"newer version of a segment":             "version 2 is not known",
		"missing segment":                        "missing: records 3 to 4: log/0000000000000002.seg at 0: the file is missing",
	} {
		at := slices.IndexFunc(verdicts, func(v verified) bool { return v.name == name })
		r := walctl(verdicts[at].make(t), "", "dump", dir)
		require.Contains(t, r.out+r.errors, says)
		require.NotEqual(t, exitSound, r.exit)
	}
}

func TestImportReadsADump(t *testing.T) {
	fsys := varied(t)
	lines := walctl(fsys, "", "dump", "-json", dir).out
	r := walctl(fsys, lines, "import", "-", "new")
	require.Equal(t, 0, r.exit, r.errors)
	require.Equal(t, result{out: "equal: records 2 to 6\n"}, walctl(fsys, "", "diff", dir, "new"))
}

func TestDecodeAsksOneProgram(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the programs need sh")
	}
	need.Programs(t, "sh", "sed", "cat", "head")
	fsys := varied(t)
	dump := func(command string, flags ...string) result {
		return walctl(fsys, "", append([]string{"dump", "-decode", command, dir}, flags...)...)
	}
	require.Equal(t, result{out: "record 2: <6265746100ff>\nrecord 3: <>\nmeta, more, 6 bytes: \"term 1\"\nrecord 4: <696e2061206261746368>\n"},
		dump("sed 's/.*/<&>/'", "-n", "3"))
	require.Equal(t, result{out: "{\"lsn\":2,\"decoded\":\"6265746100ff\"}\n"}, dump("cat", "-json", "-n", "1"))
	r := dump("head -n 2")
	require.Equal(t, "record 2: 6265746100ff\nrecord 3: \n", firstLines(r.out, 2))
	require.Contains(t, r.errors, `-decode "head -n 2": no line for record 4`)
	require.Equal(t, exitError, r.exit)
	r = dump("echo no such type >&2; exit 7")
	require.Contains(t, r.errors, "no such type\n")
	require.Contains(t, r.errors, "exit status 7")
	require.Equal(t, exitError, r.exit)
	require.Contains(t, dump("cat; exit 3").errors, "exit status 3")
	require.Contains(t, dump("cat; echo more").errors, `a line more than there are records: "more"`)
}

func firstLines(s string, n int) string {
	return strings.Join(strings.SplitAfter(s, "\n")[:n], "")
}

// A program may collect its output. Then dump must not wait for each answer.
func TestDecodeNeedsNoFlush(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the programs need sh")
	}
	need.Programs(t, "sh", "sort")
	fsys := memfs.NewMem()
	var b wal.Batch
	for range 20_000 {
		b.Add([]byte("x"))
	}
	l, err := wal.Open(dir, &wal.Options{FS: fsys})
	require.NoError(t, err)
	_, err = l.AppendBatch(&b)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	r := walctl(fsys, "", "dump", "-decode", "sort", dir) // sort prints nothing before it has read everything
	require.Equal(t, 20_000, strings.Count(r.out, ": 78\n"), r.errors)
}

func TestStatsCountEveryByte(t *testing.T) {
	for name, fsys := range map[string]*memfs.Mem{"varied": varied(t), "three": threeSegments(t), "crashed": crashed(t, "one", "two")} {
		size := int64(0)
		for _, file := range must(fsys.List(dir)) {
			if _, ok := segment.ParseName(file); ok {
				size += int64(len(read(t, fsys, dir+"/"+file)))
			}
		}
		var l statsLine
		require.NoError(t, json.NewDecoder(strings.NewReader(walctl(fsys, "", "stats", "-json", dir).out)).Decode(&l))
		b := l.Bytes
		require.Equal(t, size, b.Records+b.Metas+b.Framing+b.Truncated+b.Unused+b.Other, name)
	}
}

// TestIsWalctl is not a test: it is the program itself, for tests that need a process.
func TestIsWalctl(t *testing.T) {
	line, ok := os.LookupEnv("WALCTL_LINE")
	if !ok {
		t.Skip("only for other tests")
	}
	os.Args = append([]string{"walctl"}, strings.Split(line, "\n")...)
	main()
}

func TestBrokenPipeEndsQuietly(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the pipe needs sh")
	}
	need.Programs(t, "sh", "head")
	dir := filepath.Join(t.TempDir(), "log")
	require.Equal(t, 0, run([]string{"append", "-batch", "1000", dir}, strings.NewReader(strings.Repeat("line\n", 100_000)), new(strings.Builder), os.Stderr))
	for _, line := range [][]string{{"dump", dir}, {"dump", "-json", dir}, {"dump", "-groups", dir}, {"dump", "-follow", "-from", "1", dir}} {
		pipe := exec.Command("sh", "-c", fmt.Sprintf("%q -test.run TestIsWalctl | head -n 1", os.Args[0]))
		pipe.Env = append(os.Environ(), "WALCTL_LINE="+strings.Join(line, "\n"))
		var errs strings.Builder
		pipe.Stderr = &errs
		out, err := pipe.Output()
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(string(out), "\n"))
		require.Empty(t, errs.String(), line)
	}
}
