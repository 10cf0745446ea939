package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDumpPrintsThePartThatIsAskedFor(t *testing.T) {
	fsys := threeSegments(t)
	for line, want := range map[string]string{
		"dump log -raw":                            "one\ntwo\nthree\nfour\nfive\nsix\n",
		"dump log -raw -z -last 2":                 "five\x00six\x00",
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
		"dump log -z":              "-z is only for -raw",
		"dump -follow log/FRONT":   "-follow needs the directory of a log",
		"dump -follow " + path(1):  "-follow needs the directory of a log",
		"cat log 0":                `"0" is no LSN`,
		"cat log six":              `"six" is no LSN`,
		"cat log 7":                "record 7: wal: LSN 7 is above the last LSN, 6",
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
	require.Contains(t, r.errors, "walctl: record 3: segment: log/")
	require.Equal(t, exitCorrupt, r.exit)
}

func TestDumpNamesTheReason(t *testing.T) {
	for name, says := range map[string]string{
		"unreadable":                             "missing: records 3 to 4: segment: log/0000000000000002.seg: at 0: the disk cannot read it",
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

func TestDumpOfAPart(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := threeSegments(t)
		require.NoError(t, fsys.Rename(path(2), "some.file"))
		golden(t, "part", session(fsys, "dump -n 1 some.file", "dump some.file -x -from 4",
			"dump -from 6 log", "dump log -n 0", "ls log", "verify log"))
	})
}
