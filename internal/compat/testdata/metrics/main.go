// Metrics prints a scrape of the collector of adapter/prometheus. Its argument is a directory for a
// log.
package main

import (
	"log"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	"github.com/tidemark/tidemark/wal"
)

func main() {
	l, err := wal.Open(filepath.Join(os.Args[1], "log"), nil)
	check(err)
	defer l.Close()
	collector, registry := walprom.NewCollector(), prometheus.NewRegistry()
	check(collector.Add("log", l))
	check(registry.Register(collector))

	file := filepath.Join(os.Args[1], "scrape")
	check(prometheus.WriteToTextfile(file, registry))
	scrape, err := os.ReadFile(file)
	check(err)
	os.Stdout.Write(scrape)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
