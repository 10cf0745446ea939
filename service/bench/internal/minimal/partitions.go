package main

import (
	"fmt"
	"log"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/vfs"
)

// piece is the bytes that a partition collects for one write.
const piece = 128 << 10

// partitionFiles has a file for each partition, as Tidemark's format demands. A file never ends, and has no index.
type partitionFiles struct {
	mu    sync.Mutex
	files map[partition]*partitionFile
}

type partition struct {
	topic string
	n     int32
}

// add copies the batches of a request. The next syncAll makes them durable.
func (all *partitionFiles) add(request *kmsg.ProduceRequest) {
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			all.fileOf(partition{t.Topic, p.Partition}).add(p.Records)
		}
	}
}

func (all *partitionFiles) fileOf(p partition) *partitionFile {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.files[p] == nil {
		file, err := vfs.OS().Create(fmt.Sprint("partition-", len(all.files)))
		must(err)
		all.files[p] = &partitionFile{file: file}
	}
	return all.files[p]
}

// syncAll syncs the files with new batches, so many at a time.
func (all *partitionFiles) syncAll(atOnce int) {
	all.mu.Lock()
	files := slices.Collect(maps.Values(all.files))
	all.mu.Unlock()
	var syncs errgroup.Group
	syncs.SetLimit(atOnce)
	for _, f := range files {
		needsSync := f.flush()
		if needsSync {
			syncs.Go(f.file.Sync)
		}
	}
	must(syncs.Wait())
}

type partitionFile struct {
	file vfs.File

	mu        sync.Mutex
	unwritten []byte
	off       int64 // of unwritten
	flushed   int64 // off after the last flush
}

func (f *partitionFile) add(batch []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unwritten = append(f.unwritten, batch...)
	if len(f.unwritten) >= piece {
		f.write()
	}
}

// flush writes all batches, and reports whether there were any since its last call.
func (f *partitionFile) flush() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.write()
	grown := f.off > f.flushed
	f.flushed = f.off
	return grown
}

// write requires mu.
func (f *partitionFile) write() {
	n, err := f.file.WriteAt(f.unwritten, f.off)
	must(err)
	f.off += int64(n)
	f.unwritten = f.unwritten[:0]
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
