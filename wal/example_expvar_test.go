package wal_test

import (
	"encoding/json"
	"expvar"
	"fmt"
	"log"

	"github.com/tidemark/tidemark/wal"
)

// Package expvar serves the state of a log as JSON, at /debug/vars of http.DefaultServeMux. There a
// Histogram has its Count, Sum and Max, and durations are in nanoseconds. For Prometheus, use the
// module adapter/prometheus.
func ExampleLog_Stats_expvar() {
	l := memory("a", "b", "c")
	defer l.Close()

	expvar.Publish("wal", expvar.Func(func() any {
		stats, state := l.Stats(), "ok"
		if err := l.Err(); err != nil {
			state = err.Error()
		}
		return map[string]any{"State": state, "Stats": stats, "SyncP99": stats.SyncTime.Quantile(0.99)}
	}))

	// A monitor reads it.
	var got struct {
		State string
		Stats wal.Stats
	}
	if err := json.Unmarshal([]byte(expvar.Get("wal").String()), &got); err != nil {
		log.Fatal(err)
	}
	fmt.Println(got.State, got.Stats.Records, got.Stats.SyncTime.Count)
	// Output: ok 3 3
}
