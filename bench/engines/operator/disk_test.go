package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// This file makes sectors bad, for the owners and for walctl.
//
// The product has no hook for that, and the collector's storage takes no file system. So TestMain builds this test again,
// with an overlay for package vfs, and runs that. The overlay stays in GOFLAGS, so walctl gets it too.
// Each read then looks for its file in a list of bad sectors.

// listVariable names the list. That is a directory, with a symbolic link from the ID of each bad file to the sector's offset.
const listVariable = "OPERATOR_BAD_SECTORS"

// detours send the reads to testdata/badsector.go, and the calls of walctl to testdata/stop.go.
var detours = []struct{ file, old, new string }{
	{"os.go", "f.File.ReadAt(", "f.readBesideSector("},
	{"os_notwindows.go", "os.ReadFile(name)", "readFileBesideSector(name)"},
	{"../../cmd/walctl/main.go", "runOn(ctx, vfs.OS(),", "runOn(ctx, vfs.Stopping(),"},
}

func TestMain(m *testing.M) {
	if os.Getenv(listVariable) != "" {
		os.Exit(m.Run())
	}
	err := runWithOverlay()
	if failed := new(exec.ExitError); errors.As(err, &failed) {
		os.Exit(1) // the test or the compiler has said why
	}
	if err != nil {
		log.Fatal(err)
	}
}

func runWithOverlay() error {
	dir, err := os.MkdirTemp("", "operator")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := writeOverlay(dir)
	if err != nil {
		return err
	}
	run := func(name string, args ...string) error {
		cmd := exec.Command(name, args...)
		cmd.Env = append(cmd.Environ(), listVariable+"="+dir, fmt.Sprintf(`GOFLAGS=%s "-overlay=%s"`, os.Getenv("GOFLAGS"), overlay))
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		return cmd.Run()
	}
	test := filepath.Join(dir, "operator.test")
	if err := run("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", test); err != nil {
		return err
	}
	return run(test, os.Args[1:]...)
}

// mutantsOverlay matches the flag with which fuzz/mutants passes a patch. The go command takes only one overlay.
var mutantsOverlay = regexp.MustCompile(`"-overlay=([^"]+)"`)

// writeOverlay returns the name of a file for go build -overlay.
func writeOverlay(dir string) (string, error) {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	if m := mutantsOverlay.FindStringSubmatch(os.Getenv("GOFLAGS")); m != nil {
		text, err := os.ReadFile(m[1])
		if err := errors.Join(err, json.Unmarshal(text, &overlay)); err != nil {
			return "", err
		}
	}
	here, err := os.Getwd()
	if err != nil {
		return "", err
	}
	pkg := filepath.Join(here, "../../../internal/vfs")
	for _, name := range []string{"badsector.go", "stop.go"} {
		overlay.Replace[filepath.Join(pkg, name)] = filepath.Join(here, "testdata", name)
	}
	for _, d := range detours {
		original, patched := filepath.Join(pkg, d.file), filepath.Join(dir, filepath.Base(d.file))
		text, err := os.ReadFile(original)
		if err != nil {
			return "", err
		}
		if !strings.Contains(string(text), d.old) {
			return "", fmt.Errorf("%s lacks %q: change detours", original, d.old)
		}
		if err := os.WriteFile(patched, []byte(strings.ReplaceAll(string(text), d.old, d.new)), 0o600); err != nil {
			return "", err
		}
		overlay.Replace[original] = patched
	}
	name := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(overlay)
	return name, errors.Join(err, os.WriteFile(name, text, 0o600))
}

// onDisk writes the files to dir, and calls use while their sectors are bad. It returns the files afterwards.
func (f tree) onDisk(t *testing.T, dir string, use func()) tree {
	f.write(t, dir)
	sectors := f.badSectors()
	for name, off := range sectors {
		pin, err := os.Open(filepath.Join(dir, name)) // while it is open, no new file gets its ID
		require.NoError(t, err)
		defer pin.Close()
		entry := entryOf(t, pin.Name())
		require.NoError(t, os.Symlink(off, entry))
		defer os.Remove(entry)
	}
	use()
	after := readTree(t, dir, f)
	for _, name := range after.names() {
		if len(sectors) == 0 || strings.HasSuffix(name, "/") {
			continue
		}
		if off, err := os.Readlink(entryOf(t, filepath.Join(dir, name))); err == nil {
			after[name+badSuffix] = off
		}
	}
	return after
}

// entryOf returns the path that a file has in the list if it is bad.
func entryOf(t *testing.T, name string) string {
	file, err := vfs.OS().Open(name, vfs.ReadOnly)
	require.NoError(t, err)
	defer file.Close()
	info, err := file.Stat()
	require.NoError(t, err)
	return filepath.Join(os.Getenv(listVariable), fmt.Sprint(info.ID))
}

func TestASectorBelongsToItsFile(t *testing.T) {
	dir := scratch(t)
	content := strings.Repeat("x", 3*pageSize)
	read := func(name string) int {
		data, _ := vfs.ReadFile(filepath.Join(dir, name))
		return len(data)
	}
	after := tree{"a": content}.withBadSector("a", pageSize).onDisk(t, dir, func() {
		require.Equal(t, pageSize, read("a"))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "a"), []byte(content), 0o600))
		require.Equal(t, pageSize, read("a"), "after a write")
		require.NoError(t, os.Rename(filepath.Join(dir, "a"), filepath.Join(dir, "b")))
		require.Equal(t, pageSize, read("b"), "after a rename")
		require.NoError(t, os.WriteFile(filepath.Join(dir, "a"), []byte(content), 0o600))
		require.Equal(t, len(content), read("a"), "a new file with the old name")
	})
	require.Equal(t, map[string]string{"b": "4096"}, after.badSectors())
}
