package main

import (
	"flag"
	"fmt"
	"io"
	"reflect"
	"strings"
	"text/tabwriter"

	"github.com/tidemark/tidemark/internal/human"
)

var helpCommand = command{
	name: "help", args: "[COMMAND|input]", max: 1,
	short: "describe a command, or list all",
	long: `
Prints what a command does, its flags, examples, and the objects that it prints with -json.
"walctl help input" prints the forms of numbers, times and text that the commands read.`,
	setup: func(t *tool, flags *flag.FlagSet) action {
		return func(args []string) (int, error) {
			if len(args) == 0 {
				printCommands(t.out.stdout)
				return exitSound, nil
			}
			if args[0] == "input" {
				fmt.Fprintln(t.out.stdout, human.Forms)
				return exitSound, nil
			}
			c, err := find(args[0])
			if err != nil {
				return exitError, err
			}
			c.describe(t.out.stdout, c.flags())
			return exitSound, nil
		}
	},
}

// These commands print texts of all commands, so a list with them cannot be a constant.
func init() {
	sections[len(sections)-1].commands = []*command{&helpCommand, &manCommand, &completionCommand, &versionCommand}
}

const about = `Walctl is the operator's tool for the directory of a Tidemark log.`

const aboutEnd = `Only append, truncate, rotate, repair, drop, accept and archive -end change a log. The other commands take
no lock on it, and work while a program writes to it. Those that look at a log also work on a read-only
medium.

Numbers are decimal: 010 is ten. BYTES may have a unit, as in 10MB or 1MiB. "walctl help input"
lists all forms. For scripts, add -json after the command. No environment variable sets a flag.`

// printCommands prints all commands and the exit codes.
func printCommands(w io.Writer) {
	fmt.Fprintln(w, about)
	for _, s := range sections {
		fmt.Fprintf(w, "\n%s:\n", s.title)
		for _, c := range s.commands {
			fmt.Fprintf(w, "  %-11s %s\n", c.name, c.short)
		}
	}
	fmt.Fprintf(w, "\n%s\n\"walctl help COMMAND\" says more. The exit codes:\n", aboutEnd)
	for _, e := range exitCodes {
		fmt.Fprintf(w, "  %3d  %s\n", e.code, strings.ReplaceAll(e.text, "; ", "\n       "))
	}
}

// flags returns the flags of c, to describe them.
func (c *command) flags() *flag.FlagSet {
	flags, _ := new(tool).prepare(c)
	return flags
}

// usage returns the command line with its flags.
func (c *command) usage(flags *flag.FlagSet) string {
	words := []string{"walctl", c.name}
	flags.VisitAll(func(f *flag.Flag) {
		name, _ := flag.UnquoteUsage(f)
		words = append(words, "["+strings.TrimSpace("-"+f.Name+" "+name)+"]")
	})
	return strings.Join(append(words, c.args), " ")
}

// describe prints the help of c.
func (c *command) describe(w io.Writer, flags *flag.FlagSet) {
	fmt.Fprintf(w, "%s\n\n%s\n", strings.TrimSpace(c.usage(flags)), strings.TrimSpace(c.long))
	first := true
	flags.VisitAll(func(f *flag.Flag) {
		if first {
			fmt.Fprintln(w)
		}
		first = false
		name, usage := flag.UnquoteUsage(f)
		fmt.Fprintf(w, "  %-21s %s\n", strings.TrimSpace("-"+f.Name+" "+name), usage)
	})
	if len(c.examples) > 0 {
		fmt.Fprint(w, "\nExamples:\n")
	}
	for _, e := range c.examples {
		fmt.Fprintf(w, "  %s\n      %s\n", e.line, e.does)
	}
	if len(c.prints) > 0 {
		fmt.Fprint(w, "\nThe objects of -json:\n")
	}
	for _, v := range c.prints {
		what, fields := fieldsOf(v)
		fmt.Fprintf(w, "  %s\n", what)
		table := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
		for _, f := range fields {
			fmt.Fprintf(table, "    %s\t%s\n", f.name, f.doc)
		}
		_ = table.Flush() // the caller sees errors of w
	}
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
