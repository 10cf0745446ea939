package picture

import (
	"math/bits"
	"time"
)

// Log is what the picture shows. Offsets and sizes are in bytes.
type Log struct {
	_            struct{}  `doc:"the log"`
	State        State     `json:"state" doc:"the verdict of verify: sound, degraded, torn, ambiguous, corrupt or unknown"`
	Verdict      string    `json:"verdict" doc:"the state in a sentence"`
	Dir          string    `json:"dir" doc:"the directory"`
	ID           string    `json:"log,omitempty" doc:"id of the log"`
	Time         time.Time `json:"time" doc:"when the log was read"`
	First        uint64    `json:"first" doc:"LSN of the first record or, if there is none, of the next one"`
	Last         uint64    `json:"last" doc:"LSN of the last record"`
	Durable      uint64    `json:"durable" doc:"the last LSN that the files prove durable"`
	Lost         uint64    `json:"lost" doc:"records that are damaged or missing, as far as their number is known"`
	Size         int64     `json:"size" doc:"bytes of all segments"`
	Segments     []Segment `json:"segments" doc:"the segments, missing ones too, oldest first"`
	Findings     []Finding `json:"findings" doc:"everything that is wrong, in order of the segments; at most 200"`
	More         int       `json:"more_findings,omitempty" doc:"findings that are left out"`
	Holds        []Hold    `json:"holds,omitempty" doc:"published holds, which keep records from being dropped"`
	RecordSizes  []Bar     `json:"record_sizes" doc:"histogram of the bytes of a record"`
	GroupRecords []Bar     `json:"group_records" doc:"histogram of the records in a group"`
	Set          *Set      `json:"set,omitempty" doc:"only for a set of streams"`
	Streams      []Stream  `json:"holders,omitempty" doc:"the streams that hold the most of the log; at most 20"`
}

// String returns the verdict as a line.
func (l *Log) String() string { return l.Verdict + "\n" }

// State is the verdict about a log.
type State string

// The states.
const (
	Sound     State = "sound"
	Degraded  State = "degraded"  // a second copy of something is damaged
	Torn      State = "torn"      // a crash interrupted a write
	Ambiguous State = "ambiguous" // an interrupted write, or damage to the last records
	Corrupt   State = "corrupt"   // durable records are damaged or missing
	Unknown   State = "unknown"   // a file cannot be read
)

// Segment is a segment of the log.
type Segment struct {
	_       struct{} `doc:"a segment"`
	ID      uint64   `json:"segment" doc:"its id"`
	File    string   `json:"file" doc:"name of the file"`
	State   string   `json:"state" doc:"as in walctl ls, or \"missing\""`
	Files   int      `json:"files,omitempty" doc:"how many missing files it stands for"`
	First   uint64   `json:"first,omitempty" doc:"LSN of its first record"`
	Last    uint64   `json:"last,omitempty" doc:"LSN of its last record; below first if there is none"`
	Records uint64   `json:"records" doc:"records that verify"`
	Size    int64    `json:"size" doc:"bytes of the file"`
	Used    int64    `json:"used" doc:"offset after the last byte in use"`
	Durable int64    `json:"durable" doc:"the watermark: the bytes before it are known to be durable"`
	Live    int64    `json:"live,omitempty" doc:"a truncation has dropped the records before this offset"`
	End     int64    `json:"end,omitempty" doc:"a truncation has dropped the bytes from this offset to used"`
	Step    int64    `json:"step,omitempty" doc:"bytes that each entry of groups stands for; 0: each entry is a group"`
	Groups  []Group  `json:"groups,omitempty" doc:"the groups with records, or where they are dense"`

	Created time.Time `json:"created,omitzero" doc:"when the file was made"`
}

// Missing is the state of a segment whose file is not there.
const Missing = "missing"

// Group is a group, or all groups that begin in a stretch of [Segment.Step] bytes.
type Group struct {
	_       struct{} `doc:"a group, or several"`
	Offset  int64    `json:"offset" doc:"where it begins"`
	Size    int64    `json:"size" doc:"its bytes"`
	First   uint64   `json:"first" doc:"LSN of its first record"`
	Records uint64   `json:"records" doc:"its records"`
	Groups  uint64   `json:"groups" doc:"1, or how many groups this entry stands for"`
}

// Finding is something that is wrong with the log.
type Finding struct {
	_      struct{} `doc:"a finding"`
	Kind   Kind     `json:"kind" doc:"\"damaged\", \"missing\", \"torn\", \"ambiguous\", or \"repairable\": walctl repair puts it right"`
	File   string   `json:"file" doc:"name of the file"`
	Offset int64    `json:"offset" doc:"where it begins"`
	End    int64    `json:"end,omitempty" doc:"where it ends, if that is known"`
	First  uint64   `json:"first,omitempty" doc:"first record that is lost; left out if none is"`
	Last   uint64   `json:"last,omitempty" doc:"last record that is lost, if that is known"`
	Why    string   `json:"why" doc:"what does not verify"`
}

// Kind is what is wrong.
type Kind string

// The kinds.
const (
	KindDamaged    Kind = "damaged"
	KindMissing    Kind = "missing"
	KindTorn       Kind = "torn"
	KindAmbiguous  Kind = "ambiguous"
	KindRepairable Kind = "repairable" // a second copy is damaged, or a file has a wrong name
)

// Hold keeps the records from an LSN on.
type Hold struct {
	_    struct{} `doc:"a hold"`
	Name string   `json:"name" doc:"its name"`
	LSN  uint64   `json:"lsn" doc:"the oldest record that it keeps"`
}

// Bar is a bar of a histogram.
type Bar struct {
	_     struct{} `doc:"a bar of a histogram"`
	From  uint64   `json:"from" doc:"lowest value"`
	To    uint64   `json:"to" doc:"highest value"`
	Count uint64   `json:"count" doc:"how many have such a value"`
}

const maxFindings = 200

// Find adds a finding, or counts it if there are too many.
func (l *Log) Find(f Finding) {
	if len(l.Findings) < maxFindings {
		l.Findings = append(l.Findings, f)
	} else {
		l.More++
	}
}

// maxGroups is how many groups of a segment are kept one by one. If there are more, they are counted
// in at most as many stretches.
const maxGroups = 96

// AddGroup adds a group. It begins after all groups that were added before.
func (s *Segment) AddGroup(g Group) {
	g.Groups = 1
	if s.Step > 0 {
		s.merge(g)
	} else {
		s.Groups = append(s.Groups, g)
	}
	for len(s.Groups) > maxGroups {
		s.widen()
	}
}

// merge adds g to the stretch in which it begins.
func (s *Segment) merge(g Group) {
	at := g.Offset / s.Step * s.Step
	if n := len(s.Groups); n > 0 && s.Groups[n-1].Offset == at {
		s.Groups[n-1].Records += g.Records
		s.Groups[n-1].Groups += g.Groups
		return
	}
	g.Offset, g.Size = at, s.Step
	s.Groups = append(s.Groups, g)
}

// widen doubles the stretches. The first ones are as wide as an average group.
func (s *Segment) widen() {
	last := s.Groups[len(s.Groups)-1]
	if s.Step == 0 {
		s.Step = 1 << bits.Len64(uint64((last.Offset+last.Size)/maxGroups))
	} else {
		s.Step *= 2
	}
	old := s.Groups
	s.Groups = s.Groups[:0] // merge never overtakes the loop
	for _, g := range old {
		s.merge(g)
	}
}

// Histogram counts values. Each bar is twice as wide as the one before.
type Histogram [65]uint64

// Add counts v.
func (h *Histogram) Add(v uint64) { h[bits.Len64(v)]++ }

// Bars returns the bars from the first to the last one with a value.
func (h *Histogram) Bars() []Bar {
	bars, end := []Bar{}, 0
	for n, count := range h {
		if count == 0 && len(bars) == 0 {
			continue
		}
		bar := Bar{To: 1<<n - 1, Count: count}
		if n > 0 {
			bar.From = 1 << (n - 1)
		}
		if bars = append(bars, bar); count > 0 {
			end = len(bars)
		}
	}
	return bars[:end]
}
