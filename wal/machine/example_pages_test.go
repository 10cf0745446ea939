package machine_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

const (
	pageSize        = 4096
	accountsPerPage = pageSize / 8
)

// bank keeps balances in the file "pages". Only the pages that have changed lately are in memory.
//
// A crash can tear a page, or keep only some pages of a save. A replay would then add an amount twice. So a save first
// stores its LSN and its pages in the file "changes", in one step. Only then does it overwrite the pages in place.
type bank struct {
	fs  files.FS
	dir string

	pages   files.File
	dirty   map[int64]bankPage // by offset; these win over the file
	flushed atomic.Uint64      // the file durably has the changes up to this LSN
}

type bankPage struct {
	Balances [accountsPerPage]int64
	Changed  wal.LSN
}

type bankChanges struct {
	LSN   wal.LSN
	Pages map[int64]bankPage
}

// Load makes the pages of the last save dirty again: their writes may be torn, or their sync may have failed.
func (b *bank) Load() (wal.LSN, error) {
	pages, err := b.fs.OpenFile(filepath.Join(b.dir, "pages"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	b.pages = pages
	b.dirty = map[int64]bankPage{}
	data, err := b.fs.ReadFile(filepath.Join(b.dir, "changes"))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	last := bankChanges{Pages: b.dirty}
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&last); err != nil {
		return 0, err
	}
	return last.LSN, b.fs.SyncDir(b.dir)
}

// pageOf returns the page of an account, and its offset.
func (b *bank) pageOf(account uint16) (page bankPage, off int64, err error) {
	off = int64(account/accountsPerPage) * pageSize
	if page, ok := b.dirty[off]; ok {
		return page, off, nil
	}
	err = binary.Read(io.NewSectionReader(b.pages, off, pageSize), binary.LittleEndian, page.Balances[:])
	if err == io.EOF || err == io.ErrUnexpectedEOF { // a new page; a crash may have ended the file within it
		err = nil
	}
	return page, off, err
}

// deposit returns the record that adds an amount to an account.
func deposit(account uint16, amount int64) []byte {
	return binary.AppendVarint(binary.LittleEndian.AppendUint16(nil, account), amount)
}

// Apply returns the new balance.
func (b *bank) Apply(lsn wal.LSN, record []byte) (int64, error) {
	account := binary.LittleEndian.Uint16(record)
	amount, _ := binary.Varint(record[2:])
	page, off, err := b.pageOf(account)
	if err != nil {
		return 0, err
	}
	page.Balances[account%accountsPerPage] += amount
	page.Changed = lsn
	b.dirty[off] = page
	return page.Balances[account%accountsPerPage], nil
}

// Save keeps a page dirty until a flush of it has succeeded. So it writes the pages of a failed flush again.
func (b *bank) Save(lsn wal.LSN) func() error {
	maps.DeleteFunc(b.dirty, func(_ int64, page bankPage) bool { return page.Changed <= wal.LSN(b.flushed.Load()) })
	changes := bankChanges{lsn, maps.Clone(b.dirty)}
	return func() error { return b.flush(changes) }
}

func (b *bank) flush(changes bankChanges) error {
	encode := func(w io.Writer) error { return gob.NewEncoder(w).Encode(changes) }
	if err := files.Replace(b.fs, filepath.Join(b.dir, "changes"), 0o600, encode); err != nil { // the commit point
		return err
	}
	for off, page := range changes.Pages {
		if err := binary.Write(io.NewOffsetWriter(b.pages, off), binary.LittleEndian, page.Balances[:]); err != nil {
			return err
		}
	}
	if err := b.pages.Sync(); err != nil {
		return err
	}
	b.flushed.Store(uint64(changes.LSN))
	return nil
}

func (b *bank) Close() error {
	if b.pages == nil {
		return nil
	}
	return b.pages.Close()
}

func ExampleOpenStore() {
	dir, err := os.MkdirTemp("", "bank")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	run := func() {
		store := &bank{fs: files.OS(), dir: dir}
		defer store.Close()
		// A small record changes a whole page, so the machine must hold more space for a save.
		m, err := machine.OpenStore(filepath.Join(dir, "log"), store, &machine.Options{Reserve: 2 << 20})
		if err != nil {
			log.Fatal(err)
		}
		defer m.Close()

		fmt.Println(m.Do(ctx, deposit(7, 100)))
		if err := m.Save(ctx); err != nil { // the machine also saves by itself, when the log has grown
			log.Fatal(err)
		}
		fmt.Println(m.DoBatch(ctx, deposit(7, -30), deposit(5000, 30))) // the next run replays this transfer
	}
	run()
	run()
	// Output:
	// 100 <nil>
	// [70 30] <nil>
	// 170 <nil>
	// [140 60] <nil>
}
