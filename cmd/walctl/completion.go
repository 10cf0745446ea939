package main

import (
	"flag"
	"fmt"
	"strings"
)

var completionCommand = command{
	name: "completion", args: "bash|zsh|fish", min: 1, max: 1,
	short: "print a script that completes command lines",
	long: `
Prints a script for the shell. It completes the names of commands and flags, and
then the names of files.`,
	examples: []example{
		{"source <(walctl completion bash)", "completes in this shell; put it in ~/.bashrc"},
		{"walctl completion fish > ~/.config/fish/completions/walctl.fish", "installs it for fish"},
	},
	setup: func(t *tool, flags *flag.FlagSet) action {
		return func(args []string) (int, error) {
			script, ok := map[string]func() string{"bash": bashScript, "zsh": zshScript, "fish": fishScript}[args[0]]
			if !ok {
				return exitError, fmt.Errorf("completion: no script for %q: want bash, zsh or fish", args[0])
			}
			_, err := t.out.stdout.WriteString(script())
			return exitSound, err
		}
	},
}

// flagNames returns the flags of c, with a dash.
func flagNames(c *command) (names []string) {
	c.flags().VisitAll(func(f *flag.Flag) { names = append(names, "-"+f.Name) })
	return names
}

func bashScript() string {
	var s strings.Builder
	s.WriteString("_walctl() {\n\tlocal word=${COMP_WORDS[COMP_CWORD]} words=\n\tif [ \"$COMP_CWORD\" = 1 ]; then\n\t\twords='")
	var names []string
	for _, c := range all() {
		names = append(names, c.name)
	}
	fmt.Fprintf(&s, "%s'\n\telse\n\t\tcase ${COMP_WORDS[1]} in\n\t\thelp) words='%[1]s input' ;;\n", strings.Join(names, " "))
	for _, c := range all() {
		if f := flagNames(c); len(f) > 0 {
			fmt.Fprintf(&s, "\t\t%s) words='%s' ;;\n", c.name, strings.Join(f, " "))
		}
	}
	s.WriteString("\t\tesac\n\tfi\n\tCOMPREPLY=($(compgen -W \"$words\" -- \"$word\"))\n}\ncomplete -o default -F _walctl walctl\n")
	return s.String()
}

// zshScript runs the completions of bash.
func zshScript() string { return "autoload -U +X bashcompinit && bashcompinit\n" + bashScript() }

func fishScript() string {
	var s strings.Builder
	quote := func(text string) string {
		return "'" + strings.NewReplacer(`\`, `\\`, "'", `\'`).Replace(text) + "'"
	}
	for _, c := range all() {
		fmt.Fprintf(&s, "complete -c walctl -n __fish_use_subcommand -a %s -d %s\n", c.name, quote(c.short))
		c.flags().VisitAll(func(f *flag.Flag) {
			_, usage := flag.UnquoteUsage(f)
			fmt.Fprintf(&s, "complete -c walctl -n '__fish_seen_subcommand_from %s' -o %s -d %s\n", c.name, f.Name, quote(usage))
		})
	}
	return s.String()
}
