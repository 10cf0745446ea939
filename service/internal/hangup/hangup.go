// Package hangup keeps SIGHUP from ending "tidemark serve" while it starts or exits. To a server, that
// signal asks for a reload. Other commands still end with their terminal.
//
// It is a package of its own, with few imports, so that Go initializes it before nearly all others.
// Those take most of the time until main begins. No Go code can catch a signal that comes even earlier.
package hangup

import (
	"os"
	"os/signal"
	"syscall"
)

func init() {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // the server has read no file yet, so it may drop the signal
	}
}
