package wal_test

import (
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// countingFS counts the bytes that are written through it.
type countingFS struct {
	files.FS
	written *atomic.Int64
}

func (c countingFS) OpenFile(name string, flag int, perm fs.FileMode) (files.File, error) {
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return countingFile{f, c.written}, nil
}

type countingFile struct {
	files.File
	written *atomic.Int64
}

func (c countingFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := c.File.WriteAt(p, off)
	c.written.Add(int64(n))
	return n, err
}

// A wrapper of the operating system's file system sees all that the log writes.
func ExampleNewFS() {
	dir, err := os.MkdirTemp("", "engine")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	on := countingFS{files.OS(), new(atomic.Int64)}
	l, err := wal.Open(filepath.Join(dir, "log"), &wal.Options{FS: wal.NewFS(on)})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()
	_, err = l.Append(make([]byte, 3<<20))
	fmt.Println(on.written.Load()>>20, "MiB written", err)
	// Output: 3 MiB written <nil>
}

// A test checks the rules of a file system. Here the wrapper is around a simulated disk.
func ExampleNewFS_check() {
	on := countingFS{waltest.New(512), new(atomic.Int64)}
	if err := waltest.CheckFS(on, "."); err != nil {
		log.Fatal(err)
	}
	fmt.Println("a log can run on it")
	// Output: a log can run on it
}
