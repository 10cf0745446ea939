// Package sample unpacks the directories that released versions have written, for the tests that
// open them with the present code.
//
// A sample is a zip file in testdata/released of the test's package. Its name begins with the commit
// that wrote it. Users have such directories on their disks, so nobody ever changes a sample or
// writes it again. If a test cannot read one, the code is wrong. A new release adds new samples.
package sample

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Unpack copies the sample with that name to a temporary directory, and returns the directory. It
// fails the test unless the zip file has the SHA-256 checksum, which is in hexadecimal.
func Unpack(t testing.TB, name, checksum string) string {
	t.Helper()
	path := filepath.Join("testdata", "released", name+".zip")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(data)); got != checksum {
		t.Fatalf("%s has the SHA-256 %s, want %s: a sample never changes, so restore it from git", path, got, checksum)
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, archive); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return dir
}
