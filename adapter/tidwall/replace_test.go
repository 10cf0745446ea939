package wal

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
)

const program = `package main

import "github.com/tidwall/wal"

func main() { wal.Open("log", nil) }
`

// The test publishes both modules in a directory, and runs the commands of the manual against that.
// The core gets the version that go.mod requires, since the commands name no other.
func TestThePublishedModuleReplacesTheOriginal(t *testing.T) {
	const root = "github.com/tidemark/tidemark"
	proxy, app := t.TempDir(), t.TempDir()
	_, required, found := strings.Cut(string(must(os.ReadFile("go.mod"))), "\t"+root+" ")
	require.True(t, found, "go.mod does not require the core")
	publish(t, proxy, root, strings.Fields(required)[0], os.DirFS("../.."))
	publish(t, proxy, root+"/adapter/tidwall", "v0.1.0", os.DirFS("."))
	t.Setenv("GOPROXY", fileURL(proxy)+","+fileURL(run(t, ".", "go", "env", "GOMODCACHE")+"/cache/download"))
	t.Setenv("GOMODCACHE", t.TempDir())
	t.Setenv("GOFLAGS", "-modcacherw")
	t.Setenv("GONOPROXY", "none")
	t.Setenv("GOSUMDB", "off")
	t.Setenv("GOWORK", "off")
	put(t, filepath.Join(app, "go.mod"), []byte("module app\ngo 1.25.0\nrequire github.com/tidwall/wal v1.2.1\n"))
	put(t, filepath.Join(app, "main.go"), []byte(program))

	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/adapters/tidwall.md"))), "## Code that you do not own")
	t.Setenv("VERSION", "v0.1.0")
	for command := range strings.Lines(strings.TrimPrefix(strings.Split(section, "```")[1], "sh\n")) {
		run(t, app, strings.Fields(os.ExpandEnv(command))...)
	}
	require.Contains(t, run(t, app, "go", "list", "-deps"), root+"/wal\n")
	if scale.Of(t) >= scale.CI { // it compiles Tidemark again
		run(t, app, "go", "run", ".")
		require.FileExists(t, filepath.Join(app, "log", "FRONT"))
	}
}

func fileURL(dir string) string {
	return (&url.URL{Scheme: "file", Path: path.Join("/", filepath.ToSlash(dir))}).String()
}

// publish puts the Go files of a module into proxy.
func publish(t *testing.T, proxy, module, version string, tree fs.FS) {
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	require.NoError(t, fs.WalkDir(tree, ".", func(name string, e fs.DirEntry, err error) error {
		if _, noModule := fs.Stat(tree, name+"/go.mod"); name != "." && e.IsDir() && (noModule == nil || name[0] == '.') {
			return fs.SkipDir
		}
		if ext := path.Ext(name); ext == ".go" || ext == ".s" || name == "go.mod" {
			file := must(w.CreateHeader(&zip.FileHeader{Name: module + "@" + version + "/" + name}))
			must(file.Write(must(fs.ReadFile(tree, name))))
		}
		return err
	}))
	require.NoError(t, w.Close())
	dir := filepath.Join(proxy, module, "@v")
	put(t, dir+"/list", []byte(version+"\n"))
	put(t, dir+"/"+version+".info", []byte(`{"Version":"`+version+`"}`))
	put(t, dir+"/"+version+".mod", must(fs.ReadFile(tree, "go.mod")))
	put(t, dir+"/"+version+".zip", archive.Bytes())
}
