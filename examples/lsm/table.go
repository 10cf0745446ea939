package main

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

// This file stands for your engine's sorted tables and its manifest. The journal needs only one fact from them: the LSN of
// the last write that they have. Here that is the name of a table.

const tableExt = ".table"

func tablePath(dir string, last wal.LSN) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", last, tableExt))
}

// writeTable returns once the table and its name are durable.
func writeTable(fsys files.FS, dir string, last wal.LSN, table map[string]string) error {
	return files.Replace(fsys, tablePath(dir, last), 0o600, func(w io.Writer) error { return gob.NewEncoder(w).Encode(table) })
}

func readTable(fsys files.FS, dir string, last wal.LSN) (table map[string]string, err error) {
	data, err := fsys.ReadFile(tablePath(dir, last))
	if err != nil {
		return nil, err
	}
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&table); err != nil {
		return nil, fmt.Errorf("%s: %w", tablePath(dir, last), err)
	}
	return table, nil
}

// findTables returns the last LSN of each table, oldest first.
func findTables(fsys files.FS, dir string) (tables []wal.LSN, err error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		number, isTable := strings.CutSuffix(entry.Name(), tableExt)
		if !isTable {
			continue
		}
		last, err := strconv.ParseUint(number, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%s in %s is no name of a table: %w", entry.Name(), dir, err)
		}
		tables = append(tables, wal.LSN(last))
	}
	return tables, fsys.SyncDir(dir) // the last process may have died before it did so
}
