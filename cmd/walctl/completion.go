package main

import (
	"context"
	"io"

	"github.com/urfave/cli/v3"
)

const aboutCompletion = `Prints a script for the shell. It completes the names of commands and flags.

Examples:
  source <(walctl completion bash)
      completes in this shell; put it in ~/.bashrc
  source <(walctl completion zsh)
      the same for ~/.zshrc
  walctl completion fish > ~/.config/fish/completions/walctl.fish
      installs it for fish`

// bashScript passes walctl only the name of the command, and the flag at the cursor.
const bashScript = `_walctl() {
	local asked=() words
	((COMP_CWORD > 1)) && asked+=("${COMP_WORDS[1]}")
	[[ $2 == -* ]] && asked+=("$2")
	words=$("$1" "${asked[@]}" --generate-shell-completion 2>/dev/null | cut -d: -f1)
	[[ $2 == --* ]] || words=${words//--/-}
	COMPREPLY=($(compgen -W "$words" -- "$2"))
}
complete -o default -F _walctl walctl
`

// configureCompletion adapts the command that package cli adds. Its scripts for bash and PowerShell evaluate the typed line,
// with its redirections. In bash, a Tab after "walctl truncate -before 5 DIR >" would truncate the log.
func configureCompletion(c *cli.Command) {
	c.Hidden = false
	c.Category = aboutWalctl
	c.Usage = "print a script that completes command lines"
	c.Description = aboutCompletion
	bash := c.Command("bash")
	bash.Action = func(context.Context, *cli.Command) error {
		_, err := io.WriteString(c.Root().Writer, bashScript)
		return err
	}
	c.Commands = []*cli.Command{bash, c.Command("zsh"), c.Command("fish")}
}
