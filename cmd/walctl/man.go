package main

import (
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/tidemark/tidemark/internal/human"
)

var manCommand = command{
	name:  "man",
	short: "print the man page",
	long:  `Prints the man page of walctl. It has the same texts as "walctl help".`,
	examples: []example{
		{"walctl man > /usr/local/share/man/man1/walctl.1", "installs the man page"},
		{"walctl man | man -l -", "shows it"},
	},
	setup: func(t *tool, flags *flag.FlagSet) action {
		return func([]string) (int, error) {
			printMan(t.out.stdout)
			return exitSound, nil
		}
	},
}

// printMan prints the man page in the macros of man(7).
func printMan(w io.Writer) {
	fmt.Fprintf(w, ".TH WALCTL 1 \"\" \"Tidemark\" \"User Commands\"\n.SH NAME\nwalctl \\- inspect, "+
		"save and repair the directory of a Tidemark log\n")
	fmt.Fprint(w, ".SH SYNOPSIS\n.B walctl\n.I COMMAND\n[\\fIflags\\fR] [\\fIarguments\\fR]\n.SH DESCRIPTION\n")
	roff(w, about+"\n\n"+aboutEnd)
	for _, s := range sections {
		fmt.Fprintf(w, ".SH %s\n", strings.ToUpper(s.title))
		for _, c := range s.commands {
			c.printMan(w)
		}
	}
	fmt.Fprint(w, ".SH INPUT\n")
	roff(w, human.Forms)
	fmt.Fprint(w, ".SH EXIT STATUS\n")
	for _, e := range exitCodes {
		fmt.Fprintf(w, ".TP\n%d\n", e.code)
		roff(w, e.text)
	}
}

func (c *command) printMan(w io.Writer) {
	flags := c.flags()
	fmt.Fprintf(w, ".SS %s\n", roffLine(strings.TrimSpace(c.usage(flags))))
	roff(w, strings.TrimSpace(c.long))
	flags.VisitAll(func(f *flag.Flag) {
		name, usage := flag.UnquoteUsage(f)
		fmt.Fprintf(w, ".TP\n.B %s\n", roffLine(strings.TrimSpace("-"+f.Name+" "+name)))
		roff(w, usage)
	})
	if len(c.examples) > 0 {
		fmt.Fprint(w, ".PP\nExamples:\n")
	}
	for _, e := range c.examples {
		fmt.Fprintf(w, ".TP\n\\fB%s\\fR\n", roffLine(e.line)) // .B would take the quotes away
		roff(w, e.does)
	}
	for _, v := range c.prints {
		what, fields := fieldsOf(v)
		fmt.Fprint(w, ".PP\n")
		roff(w, "With -json, "+what+":")
		for _, f := range fields {
			fmt.Fprintf(w, ".TP\n.B %s\n", roffLine(f.name))
			roff(w, f.doc)
		}
	}
}

// roff prints a text of paragraphs. Lines that begin with a space stay as they are.
func roff(w io.Writer, text string) {
	plain := false
	for _, line := range strings.Split(text, "\n") {
		switch asIs := strings.HasPrefix(line, " "); {
		case line == "":
			if plain {
				plain = false
				fmt.Fprintln(w, ".fi")
			}
			fmt.Fprintln(w, ".PP")
			continue
		case asIs != plain:
			plain = asIs
			fmt.Fprintln(w, map[bool]string{true: ".nf", false: ".fi"}[plain])
		}
		fmt.Fprintln(w, roffLine(line))
	}
	if plain {
		fmt.Fprintln(w, ".fi")
	}
}

// roffLine escapes what has a meaning in roff.
func roffLine(s string) string {
	s = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(s)
	if strings.HasPrefix(s, ".") || strings.HasPrefix(s, "'") {
		s = `\&` + s
	}
	return s
}
