package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/tidemark/tidemark/cmd/walctl/internal/progress"
)

// printer is where a command prints, for people or as JSON.
type printer struct {
	stdout   *bufio.Writer // it keeps its first error, which the last flush reports
	stderr   io.Writer
	progress progress.Display
	json     bool
}

// put prints v. With -json that is a line with the object. Without it, it is the text of v, which
// may have several lines, or none. v is a struct whose fields have the tags "json" and "doc". The
// help prints them.
func (p printer) put(v fmt.Stringer) error {
	if !p.json {
		_, err := p.stdout.WriteString(v.String())
		return err
	}
	enc := json.NewEncoder(p.stdout)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// say prints a line for people. With -json it prints nothing.
func (p printer) say(format string, args ...any) {
	if !p.json {
		fmt.Fprintf(p.stdout, format+"\n", args...)
	}
}

// warn prints a line on the standard error.
func (p printer) warn(format string, args ...any) {
	fmt.Fprintf(p.stderr, "walctl: "+format+"\n", args...)
}

// putTable is put for each row. For people it adds the head, and aligns the cells, which tabs separate.
func putTable[Row fmt.Stringer](p printer, head string, rows []Row) error {
	table := tabwriter.NewWriter(p.stdout, 0, 8, 2, ' ', 0)
	if !p.json && len(rows) > 0 {
		fmt.Fprintln(table, head)
	}
	for _, row := range rows {
		if !p.json {
			fmt.Fprint(table, row)
		} else if err := p.put(row); err != nil {
			return err
		}
	}
	return table.Flush()
}
