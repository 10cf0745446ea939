package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// sample has the resources that a process uses, in the order of resources. -1 means not known.
type sample [5]float64

const (
	sampleEvery = 5 * time.Second

	minSamples = 120 // ten minutes: fewer say nothing about growth
)

// resource is one value of a sample. During a whole run it may grow by grows, which is how much the
// samples of a process without a leak differ. So a longer run finds a slower leak.
type resource struct {
	name  string
	grows float64
	unit  float64 // for printing
	label string
}

var resources = [len(sample{})]resource{
	{"heap", 3 << 20, 1 << 20, "MiB"}, // after a garbage collection
	{"RSS", 24 << 20, 1 << 20, "MiB"},
	{"descriptors", 6, 1, ""}, // between Close and Open
	{"goroutines", 6, 1, ""},
	{"disk", 6 * segmentSize, 1 << 20, "MiB"},
}

// takeSample measures this process and the files of its log.
func takeSample(dir string, descriptors int64) sample {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	s := sample{float64(m.HeapAlloc), -1, float64(descriptors), float64(runtime.NumGoroutine()), 0}
	if text, err := os.ReadFile("/proc/self/statm"); err == nil {
		if words := strings.Fields(string(text)); len(words) > 1 {
			if pages, err := strconv.Atoi(words[1]); err == nil {
				s[1] = float64(pages * os.Getpagesize())
			}
		}
	}
	list, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, name := range list {
		if info, err := os.Stat(name); err == nil {
			s[4] += float64(info.Size())
		}
	}
	return s
}

// countDescriptors returns how many descriptors this process has open, or -1.
func countDescriptors() int64 {
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return -1
	}
	return int64(len(list))
}

func (s sample) String() string {
	var b strings.Builder
	for i, r := range resources {
		if s[i] < 0 {
			fmt.Fprintf(&b, "%s unknown, ", r.name)
			continue
		}
		fmt.Fprintf(&b, "%s %.4g%s, ", r.name, s[i]/r.unit, r.label)
	}
	return strings.TrimSuffix(b.String(), ", ")
}

// slope returns the growth from one sample to the next. It is the median of the slopes between
// pairs of samples, so outliers do not matter (the Theil–Sen estimator). Only pairs that are at
// least half of the samples apart count.
func slope(values []float64) float64 {
	var all []float64
	n := len(values)
	step := max(1, n/400) // 400 samples are enough
	for i := 0; i < n; i += step {
		for j := i + n/2; j < n; j += step {
			all = append(all, (values[j]-values[i])/float64(j-i))
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// judgeSlopes returns a line with the growth of each resource, and an error if one grew too much.
func judgeSlopes(samples []sample) (string, error) {
	if len(samples) < minSamples {
		return fmt.Sprintf("slopes not judged: %d samples, want %d, which takes %v", len(samples), minSamples, sampleEvery*minSamples), nil
	}
	samples = samples[len(samples)/5:] // memory and files still grow at the start
	hours := (sampleEvery * time.Duration(len(samples)-1)).Hours()
	var line strings.Builder
	var err error
	for i, r := range resources {
		values := make([]float64, len(samples))
		for j, s := range samples {
			values[j] = s[i]
		}
		if slices.Min(values) < 0 {
			fmt.Fprintf(&line, "%s not known, ", r.name)
			continue
		}
		grown := slope(values) * float64(len(values)-1)
		fmt.Fprintf(&line, "%s %+.3g%s/h, ", r.name, grown/hours/r.unit, r.label)
		if grown > r.grows {
			err = fmt.Errorf("%s grew by %.4g%s in %.2f h, want at most %.4g%s", r.name, grown/r.unit, r.label, hours, r.grows/r.unit, r.label)
		}
	}
	return fmt.Sprintf("slopes over %.2f h: %s", hours, strings.TrimSuffix(line.String(), ", ")), err
}
