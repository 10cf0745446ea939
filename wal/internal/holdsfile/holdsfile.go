// Package holdsfile tells other processes why a log keeps old records. If a hold keeps TruncateFront from
// dropping records, the log writes the file HOLDS, for "walctl holds". It removes the file once no
// hold keeps back what a TruncateFront was to drop. Nothing waits for that, the file is not synced,
// and errors have no effect. The next Open removes a file that a crash has left.
//
// The hold of an archive also outlasts the process: see [Lasting].
package holdsfile

import (
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/format/holdsfmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// Every is the shortest time between two versions of the file.
const Every = 10 * time.Second

// File is the file HOLDS of a log that takes appends. Its methods are safe for concurrent use.
type File struct {
	// Set by New, then read-only.
	dir        vfs.FS
	path       string // of dir
	chain      *chain.Chain
	line       *commit.Line
	lasting    *Lasting
	logger     *slog.Logger
	background func(func())

	asked atomic.Uint64 // the LSN of the TruncateFront that holds limited; 0: none, and there is no file

	mu      sync.Mutex     // not held while the file is written
	due     bool           // the file must be looked at
	running bool           // a goroutine does that
	closed  bool           // no goroutine may begin
	idle    sync.WaitGroup // of that goroutine

	// Owned by the goroutine, and after it by Close.
	wrote  time.Time // when the file was written last; zero: there is none
	warned int64     // the held bytes in the last warning
}

// New returns the File of the log at path. background runs a function on a goroutine, and may be nil.
func New(dir vfs.FS, path string, ch *chain.Chain, line *commit.Line, lasting *Lasting, logger *slog.Logger, background func(func())) *File {
	if background == nil {
		background = func(f func()) { go f() }
	}
	return &File{dir: dir, path: path, chain: ch, line: line, lasting: lasting, logger: logger, background: background}
}

// Truncated notes that TruncateFront(to) has succeeded.
func (f *File) Truncated(to segment.LSN) {
	if limited := f.chain.First.Load() < to || len(f.segmentHolds()) > 0; limited {
		f.request(to)
	} else if asked := f.asked.Load(); asked != 0 && to >= segment.LSN(asked) {
		f.request(0)
	}
}

// Moved notes that a hold needs no record below lsn any more.
func (f *File) Moved(lsn segment.LSN) {
	if asked := f.asked.Load(); asked != 0 && lsn >= segment.LSN(asked) {
		f.request(0)
	}
}

// Released notes that a hold may have ended.
func (f *File) Released() { f.Moved(math.MaxUint64) }

// request brings the file up to date in the background. If asked is not 0, holds have limited a
// TruncateFront to that LSN.
func (f *File) request(asked segment.LSN) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if asked != 0 {
		f.asked.Store(uint64(asked))
	}
	f.due = true
	if f.running || f.closed {
		return
	}
	f.running = true
	f.idle.Add(1)
	f.background(func() {
		defer f.idle.Done()
		for f.next() {
			f.update()
		}
	})
}

// next reports whether the file must be looked at.
func (f *File) next() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running = f.due && !f.closed
	f.due = false
	return f.running
}

// forget notes that no hold keeps anything back, unless the file must be looked at again.
func (f *File) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.due {
		f.asked.Store(0)
	}
}

// update writes or removes the file.
func (f *File) update() {
	now := holdsfmt.Holds{Asked: segment.LSN(f.asked.Load()), At: time.Now()}
	if now.Asked <= f.chain.Last.Load()+1 { // else a Reset has dropped those records
		for _, held := range f.line.Holds() {
			if held.LSN < now.Asked {
				now.List = append(now.List, holdsfmt.Hold{LSN: held.LSN, Since: held.Since, Name: held.Name})
			}
		}
	}
	now.List = append(f.segmentHolds(), now.List...)
	f.warnIfUnattended()
	switch {
	case len(now.List) == 0:
		f.forget()
		f.remove()
	case f.wrote.IsZero() || now.At.Sub(f.wrote) >= Every:
		f.wrote = now.At
		f.write(now.Encode())
	}
}

// warnIfUnattended warns of space that nothing will free, and again each time that it has doubled.
func (f *File) warnIfUnattended() {
	held := f.chain.HeldBytes()
	if held == 0 || !f.lasting.IsUnattended() {
		f.warned = 0
	} else if held >= 2*f.warned {
		f.warned = held
		f.logger.Warn("wal: the log keeps segments that its archive lacks, and no archiver runs. "+
			"Start the archiver. To give up the archive, "+holdmark.HowToEnd, "bytes", held)
	}
}

// segmentHolds describes the holds for which the log keeps segments that it does not need itself. It loads those segments, so
// that HeldBytes of the chain counts them.
func (f *File) segmentHolds() (list []holdsfmt.Hold) {
	for _, h := range f.chain.Holds.All() {
		if held := f.chain.LoadHeld(h); len(held) > 0 && held[0].LoadHead() == nil {
			list = append(list, holdsfmt.Hold{LSN: held[0].Base(), Since: h.Since, Name: h.Name})
		}
	}
	return list
}

func (f *File) write(b []byte) {
	path := filepath.Join(f.path, segment.HoldsName)
	temp := path + segment.TempExt
	file, err := f.dir.Create(temp)
	if errors.Is(err, fs.ErrExist) { // an earlier attempt has left it
		if err = f.dir.Remove(temp); err == nil {
			file, err = f.dir.Create(temp)
		}
	}
	if err != nil {
		return
	}
	_, err = file.WriteAt(b, 0)
	if err = errors.Join(err, file.Close()); err == nil {
		err = f.dir.Rename(temp, path)
	}
	if err != nil {
		_ = f.dir.Remove(temp) // the disk may be full
	}
}

func (f *File) remove() {
	if !f.wrote.IsZero() {
		_ = f.dir.Remove(filepath.Join(f.path, segment.HoldsName)) // the next Open removes it
		f.wrote = time.Time{}
	}
}

// Close removes the file, since only the mark of [Lasting] outlasts Close.
func (f *File) Close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.idle.Wait()
	f.lasting.Close()
	f.remove()
}
