package plain

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"regexp"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// envelopeName matches the fields of a record. The decoder ignores their case.
var envelopeName = regexp.MustCompile(`(?i)^(?:offset|timestamp_ms|headers|` + recordField + `)$`)

// Lines yields the lines of body that are not blank, with their numbers from 1 on. A line has no
// byte-order mark, and no white space around it.
func Lines(body []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		number := 0
		for line := range bytes.Lines(body) {
			number++
			line = bytes.Trim(bytes.TrimPrefix(line, []byte("\uFEFF")), " \t\r\n")
			if len(bytes.TrimSpace(line)) > 0 && !yield(number, line) {
				return
			}
		}
	}
}

// shape says what the names of a line's fields tell about it. An envelope is an object that
// describes a record, as Marshal writes it.
type shape struct {
	object   bool
	known    bool   // it has a field of an envelope
	foreign  bool   // it has another field
	reserved string // its first field such as "value" or "records"
}

func shapeOf(line []byte) (s shape) {
	decoder := json.NewDecoder(bytes.NewReader(line))
	first, _ := decoder.Token()
	s.object = first == json.Delim('{')
	var value json.RawMessage
	for s.object && decoder.More() {
		token, _ := decoder.Token()
		name, ok := token.(string)
		if !ok || decoder.Decode(&value) != nil {
			break // the parser of the line reports it
		}
		if envelopeName.MatchString(name) {
			s.known = true
		} else {
			s.foreign = true
		}
		if s.reserved == "" && reservedName.MatchString(name) {
			s.reserved = name
		}
	}
	return s
}

// The line {} is neither of these. It takes the form of the other lines.
func (s shape) isEnvelope() bool { return s.known && !s.foreign }
func (s shape) isValue() bool    { return s.foreign || !s.object }

// IsValue reports whether a line is JSON that cannot be an envelope: it is no object, or it has a
// field that a record lacks.
func IsValue(line []byte) bool { return json.Valid(line) && shapeOf(line).isValue() }

// StartsWithValue reports whether the lines of body are values, and not envelopes. The first line
// other than {} decides. So the fields of a line never choose its form against the other lines.
func StartsWithValue(body []byte) bool {
	for _, line := range Lines(body) {
		if s := shapeOf(line); s.isValue() || s.isEnvelope() {
			return s.isValue()
		}
	}
	return false
}

// WrapAdvice says how to send lines that may be taken for envelopes.
const WrapAdvice = `give each line an envelope, as in {"value": LINE}`

// ParseValues returns a record for each line of body. Its value is the line, which must be JSON, and
// shares its memory with body. ParseValues refuses an envelope, since the sender may mean it as a
// record or as a value. The warning is empty, unless a line may be a mistyped envelope, or the body
// may be a list of records.
func ParseValues(body []byte) (records []*pb.Record, warning string, err error) {
	for number, line := range Lines(body) {
		if err := checkJSON(line); err != nil {
			return nil, "", fmt.Errorf("line %d: %w", number, err)
		}
		s := shapeOf(line)
		if s.isEnvelope() {
			return nil, "", fmt.Errorf("line %d has only the fields of a record, but an earlier line is a plain value: %s", number, WrapAdvice)
		}
		if s.reserved != "" && warning == "" {
			warning = fmt.Sprintf("line %d has the field %+q, but is no envelope of a record: the whole line is the value", number, s.reserved)
		}
		records = append(records, &pb.Record{Value: line})
	}
	if len(records) == 1 && records[0].Value[0] == '[' {
		warning = "the only line is a JSON list: it is the value of one record"
	}
	return records, warning, nil
}

// checkJSON returns an error unless line is one JSON value in UTF-8.
func checkJSON(line []byte) error {
	if _, err := UTF8(line); err != nil {
		return err
	}
	if json.Valid(line) {
		return nil
	}
	return fmt.Errorf("%w: want one whole JSON value on each line", json.Unmarshal(line, new(json.RawMessage)))
}
