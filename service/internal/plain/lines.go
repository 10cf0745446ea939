package plain

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"regexp"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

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

// ParseValues returns a record for each line of body. Its value is the line, which must be JSON, and
// shares its memory with body.
//
// It refuses a line that has only fields of an envelope, and a body that has only the line {}. Earlier
// releases stored those as envelopes, so their senders may not mean them as values.
func ParseValues(body []byte) (records []*pb.Record, err error) {
	const advice = `send envelopes as application/x-ndjson; to store such a line whole, send {"value": LINE} with that type`
	onlyEmpty := true
	for number, line := range Lines(body) {
		if err := checkJSON(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		known, foreign := fieldsOf(line)
		if known && !foreign {
			return nil, fmt.Errorf("line %d has only fields of an envelope: %s", number, advice)
		}
		onlyEmpty = onlyEmpty && line[0] == '{' && !foreign
		records = append(records, &pb.Record{Value: line})
	}
	if onlyEmpty && len(records) > 0 {
		return nil, errors.New("each line is an empty envelope: " + advice)
	}
	return records, nil
}

// envelopeName matches the fields of an envelope as earlier releases did, in any letter case.
var envelopeName = regexp.MustCompile(`(?i)^(?:offset|timestamp_ms|headers|(?:key|value)(?:_base64)?)$`)

// fieldsOf reports whether a line of valid JSON starts with a field of an envelope, and whether it has any other field.
func fieldsOf(line []byte) (known, foreign bool) {
	decoder := json.NewDecoder(bytes.NewReader(line))
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return false, false
	}
	var value json.RawMessage
	for decoder.More() {
		token, _ := decoder.Token()
		if name, _ := token.(string); !envelopeName.MatchString(name) || decoder.Decode(&value) != nil {
			return known, true
		}
		known = true
	}
	return known, false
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
