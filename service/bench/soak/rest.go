package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/tidemark/tidemark/service/client"
)

// web keeps no connection open, so that none of them counts as a leak.
var web = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func (s *soak) get(ctx context.Context, path string, header http.Header) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.server.Address+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header = header
	response, err := web.Do(request)
	if err == nil && response.StatusCode != http.StatusOK {
		response.Body.Close()
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return response, err
}

// metrics is one sample of /metrics.
type metrics struct {
	resident, heap                 float64 // bytes
	goroutines, descriptors, tails float64
}

func (s *soak) scrape(ctx context.Context) (m metrics, err error) {
	response, err := s.get(ctx, "/metrics", http.Header{})
	if err != nil {
		return m, err
	}
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	if err != nil {
		return m, fmt.Errorf("/metrics: %w", err)
	}
	for name, value := range map[string]*float64{
		"process_resident_memory_bytes": &m.resident,
		"go_memstats_heap_alloc_bytes":  &m.heap,
		"go_goroutines":                 &m.goroutines,
		"process_open_fds":              &m.descriptors,
		"tidemark_tails":                &m.tails,
	} {
		series := families[name].GetMetric()
		if len(series) != 1 {
			return m, fmt.Errorf("/metrics has %d series %s, want 1", len(series), name)
		}
		*value = series[0].GetGauge().GetValue()
	}
	return m, nil
}

// withClient calls f with a client that leaves afterwards.
func (s *soak) withClient(f func(*client.Client) error) error {
	c, err := client.New(s.server.Address, nil)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(c)
}

func (s *soak) createLog(ctx context.Context) error {
	return s.withClient(func(c *client.Client) error {
		_, err := c.CreateLog(ctx, logName, &client.LogConfig{SegmentBytes: s.segmentBytes})
		return err
	})
}

// fillAndTrim appends until the log has begun four more segments, and trims all records. It sets
// s.start to the end of the log. It stops right after the last segment has begun, because the log
// opens a further file when a segment fills up.
func (s *soak) fillAndTrim(ctx context.Context) error {
	return s.withClient(func(c *client.Client) error {
		log, record := c.Log(logName), &client.Record{Value: make([]byte, s.segmentBytes/64)}
		for goal := uint32(0); ; {
			offset, err := log.Append(ctx, record)
			if err != nil {
				return err
			}
			logs, err := c.ListLogs(ctx, logName)
			if err != nil {
				return err
			}
			segments := logs[0].Partitions[0].Segments
			if goal = cmp.Or(goal, segments+4); segments >= goal {
				s.start, err = log.Trim(ctx, offset+1)
				return err
			}
		}
	})
}

// counts are what a server without clients holds.
type counts struct {
	goroutines  int
	descriptors []string
}

func (c counts) String() string {
	return fmt.Sprintf("%d goroutines, %d descriptors", c.goroutines, len(c.descriptors))
}

func (c counts) exceed(before counts) bool {
	return c.goroutines > before.goroutines || len(c.descriptors) > len(before.descriptors)
}

// count returns the medians of many samples. A scrape counts its own goroutines too, and about one
// scrape in ten finds a few more or fewer of them.
func (s *soak) count(ctx context.Context) (counts, error) {
	const samples = 31
	var goroutines [samples]float64
	var descriptors [samples][]string
	for i := range samples {
		m, err := s.scrape(ctx)
		if err != nil {
			return counts{}, err
		}
		goroutines[i] = m.goroutines
		time.Sleep(10 * time.Millisecond) // for the server to close the connection of the scrape
		if descriptors[i], err = s.server.Descriptors(); err != nil {
			return counts{}, err
		}
	}
	slices.Sort(goroutines[:])
	slices.SortFunc(descriptors[:], func(a, b []string) int { return len(a) - len(b) })
	return counts{int(goroutines[samples/2]), descriptors[samples/2]}, nil
}

// awaitRest waits until the server holds no more than it did before the load.
func (s *soak) awaitRest(ctx context.Context, before counts) error {
	if err := s.fillAndTrim(ctx); err != nil {
		return err
	}
	after, err := s.count(ctx)
	for end := time.Now().Add(patience); err == nil && after.exceed(before) && time.Now().Before(end); {
		after, err = s.count(ctx)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(s.out, "after: %v\n", after)
	if after.exceed(before) {
		return fmt.Errorf("the server has %v, and had %v before the load\nopen before:\n\t%s\nopen now:\n\t%s",
			after, before, strings.Join(before.descriptors, "\n\t"), strings.Join(after.descriptors, "\n\t"))
	}
	return nil
}
