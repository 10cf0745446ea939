package picture

import "unicode/utf8"

// Set describes a log that is a set of streams.
type Set struct {
	_        struct{} `doc:"a set of streams"`
	Streams  int      `json:"streams" doc:"how many streams it has"`
	Records  int64    `json:"live_records" doc:"records of all streams"`
	Bytes    int64    `json:"live_bytes" doc:"bytes of their data"`
	LogBytes int64    `json:"log_bytes" doc:"bytes of the log, up to the last record of each segment"`
	Error    string   `json:"set_error,omitempty" doc:"why the set cannot be opened; the numbers are 0 then"`

	Undecoded bool `json:"-"` // Error is no damage
}

// Stream describes a stream of a set.
type Stream struct {
	_ struct{} `doc:"a stream"`
	Name
	First   uint64 `json:"first" doc:"its first LSN or, if it has no record, the next one"`
	Last    uint64 `json:"last" doc:"its last LSN; first - 1 if it has no record"`
	Records int64  `json:"records" doc:"how many records it has"`
	Bytes   int64  `json:"bytes" doc:"bytes of their data"`
	Oldest  uint64 `json:"oldest,omitempty" doc:"the oldest record of the log that it needs"`
	Holds   int64  `json:"holds" doc:"bytes of the log from the segment of that record on"`
}

// Name is the name of a stream. It may have any bytes, which a string of JSON cannot.
type Name struct {
	Text  string `json:"stream,omitempty" doc:"name of the stream"`
	Exact []byte `json:"stream_base64,omitempty" doc:"the name in base64, only if it is not UTF-8"`
}

// NameOf returns the Name for name.
func NameOf(name string) Name {
	if utf8.ValidString(name) {
		return Name{Text: name}
	}
	return Name{name, []byte(name)}
}

// Held returns the part of the log that s holds.
func (l *Log) Held(s Stream) percent {
	return percent(min(100, 100*float64(s.Holds)/float64(max(1, l.Set.LogBytes))))
}

// Free returns the rest: the part of the log before the one that s holds.
func (l *Log) Free(s Stream) percent { return 100 - l.Held(s) }
