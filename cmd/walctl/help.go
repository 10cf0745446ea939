package main

import (
	"fmt"
	"reflect"
	"strings"
	"text/tabwriter"
)

// about returns the description of walctl itself.
func about() string {
	var s strings.Builder
	s.WriteString(`Only append, truncate, rotate, repair, drop, accept and archive -end change a log. The other
commands take no lock on it, and work while a program writes to it. Those that look at a log also
work on a read-only medium.

"walctl help COMMAND" describes a command. A flag begins with one dash or two. For scripts, add
-json after the command. No environment variable sets a flag.

The exit codes:`)
	for _, e := range exitCodes {
		fmt.Fprintf(&s, "\n  %3d  %s", e.code, strings.ReplaceAll(e.text, "; ", "\n       "))
	}
	return s.String()
}

// aboutInput is the text of "walctl help input".
const aboutInput = `A number is decimal, so 010 is ten.

BYTES may have a unit, as in 4096, 10MB, 1.5GB or 1MiB. k, M and G are powers of 1000. Ki, Mi
and Gi are powers of 1024. A comma is refused.

A duration needs a unit, as in 500ms, 90s, 15m, 12h, 7d, 1d6h or 2w. A day has 24 hours.

A time has the form of RFC 3339, as in 2026-01-31T12:00:00Z or 2026-01-31T13:00:00.250+01:00.

A path is on this machine. A URL, HOST:PATH and ~/PATH are refused. Only a STORE may be
s3://BUCKET/PREFIX.

Text may begin with a byte-order mark, and may then be in UTF-16. Its lines may end in CRLF.
walctl detects no other encoding. append keeps such bytes as they are. import refuses them, and
so does -keys.`

// usage returns the form of the command line.
func (c *command) usage() string {
	return strings.TrimSpace("walctl " + c.name + " [options] " + c.args)
}

// description returns the text of c, with its examples and the objects of -json.
func (c *command) description() string {
	var s strings.Builder
	fmt.Fprintln(&s, strings.TrimSpace(c.long))
	if len(c.examples) > 0 {
		fmt.Fprint(&s, "\nExamples:\n")
	}
	for _, e := range c.examples {
		fmt.Fprintf(&s, "  %s\n      %s\n", e.line, e.does)
	}
	if len(c.prints) > 0 {
		fmt.Fprint(&s, "\nThe objects of -json:\n")
	}
	for _, v := range c.prints {
		what, fields := fieldsOf(v)
		fmt.Fprintf(&s, "  %s\n", what)
		table := tabwriter.NewWriter(&s, 0, 8, 2, ' ', 0)
		for _, f := range fields {
			fmt.Fprintf(table, "    %s\t%s\n", f.name, f.doc)
		}
		_ = table.Flush() // a Builder does not fail
	}
	return strings.TrimSpace(s.String())
}

// field is a field of an object that is printed with -json.
type field struct{ name, doc string }

// fieldsOf returns what v describes, and the fields that it has in JSON. The first field of v,
// named _, has the tag "doc" that says what v describes. Embedded structs count as their fields.
func fieldsOf(v any) (what string, fields []field) {
	typ := reflect.TypeOf(v)
	for i := range typ.NumField() {
		f := typ.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Name == "_":
			what = f.Tag.Get("doc")
		case f.Anonymous:
			inside := f.Type
			if inside.Kind() == reflect.Pointer {
				inside = inside.Elem()
			}
			_, inner := fieldsOf(reflect.Zero(inside).Interface())
			fields = append(fields, inner...)
		case name != "-" && f.IsExported():
			fields = append(fields, field{name, f.Tag.Get("doc")})
		}
	}
	return what, fields
}
