package walprom_test

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	"github.com/tidemark/tidemark/wal"
)

func Example() {
	l, err := wal.Open("orders", &wal.Options{FS: wal.NewMemFS()})
	if err != nil {
		log.Fatal(err)
	}
	defer l.Close()

	logs := walprom.NewCollector()
	prometheus.MustRegister(logs)
	if err := logs.Add("orders", l); err != nil {
		log.Fatal(err)
	}
	http.Handle("/metrics", promhttp.Handler())

	if _, err := l.Append([]byte("two apples")); err != nil {
		log.Fatal(err)
	}
	page := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(page.Body.String()) {
		if strings.Contains(line, "tidemark_wal_written_records") {
			fmt.Print(line)
		}
	}
	// Output:
	// # HELP tidemark_wal_written_records_total Records written.
	// # TYPE tidemark_wal_written_records_total counter
	// tidemark_wal_written_records_total{log="orders"} 1
}

// A log that is opened again takes over the name. Remove ends its series.
func ExampleCollector_Add() {
	logs := walprom.NewCollector()
	opts := &wal.Options{FS: wal.NewMemFS()}
	for range 2 {
		l, err := wal.Open("shard-7", opts)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(logs.Add("shard-7", l), l.Close())
	}
	fmt.Println(logs.Remove("shard-7"))
	// Output:
	// <nil> <nil>
	// <nil> <nil>
	// true
}
