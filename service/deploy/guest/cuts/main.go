// Cuts is the program of the trial ../power.sh. It runs a load on a device of dm-log-writes. Then it builds
// the states that a power cut could have left, and checks each of them.
//
//	cuts work LOAD DIR DEVICE ROUNDS         marks each acknowledged round in the log of the device
//	cuts replay LOG IMAGE STATES COMMAND...  runs the command on that many states, with the last marked round as a further argument
//	cuts check LOAD DIR ROUNDS               wants these rounds in DIR, and appends
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// A load writes in rounds, and knows what they must leave.
type load interface {
	work(dir string, rounds int, acknowledge func(round int) error) error
	check(dir string, acknowledged int) error
}

var loads = map[string]load{"log": logLoad{}, "unsynced": logLoad{unsynced: true}, "server": serverLoad{}}

func main() {
	log.SetFlags(0)
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 5 && args[0] == "work" && loads[args[1]] != nil:
		return loads[args[1]].work(args[2], number(args[4]), func(round int) error {
			return exec.Command("dmsetup", "message", args[3], "0", "mark", strconv.Itoa(round)).Run()
		})
	case len(args) >= 5 && args[0] == "replay":
		return replay(args[1], args[2], number(args[3]), args[4:])
	case len(args) == 4 && args[0] == "check" && loads[args[1]] != nil:
		return loads[args[1]].check(args[2], number(args[3]))
	}
	return errors.New("bad arguments: go doc has the usage")
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return n
}

// value returns the nth record of a partition. The sizes vary from a few bytes to more than a page.
func value(partition, n int) string {
	return strings.Repeat(fmt.Sprintf("%d/%d;", partition, n), 1+(n*131+partition*17)%700)
}
