// Direct sets Options.Direct and reads Stats.Direct. Its argument is a directory for the log.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/tidemark/tidemark/wal"
)

func main() {
	l, err := wal.Open(os.Args[1], &wal.Options{Direct: true})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := l.Append([]byte("ebb")); err != nil {
		log.Fatal(err)
	}
	stats := l.Stats()
	if stats.Records != 1 || stats.Direct > stats.Syncs {
		log.Fatalf("got %d records and %d direct syncs of %d", stats.Records, stats.Direct, stats.Syncs)
	}
	fmt.Println("Stats.Direct:", stats.Direct)
	if err := l.Close(); err != nil {
		log.Fatal(err)
	}
}
