// Package strictjson decodes the JSON that people write, and loses nothing without an error.
package strictjson

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

// ErrUnknownField matches the error for a name that the struct does not have.
var ErrUnknownField = errors.New("unknown field")

// Unmarshal decodes one JSON value into v. Unlike encoding/json, it refuses unknown and repeated fields, names in
// another letter case, invalid UTF-8, and halves of surrogate pairs. If data has several lines, an error names one.
func Unmarshal(data []byte, v any) error {
	// The command base64 breaks its output into lines.
	err := json.Unmarshal(data, v, json.RejectUnknownMembers(true), jsonv1.ParseBytesWithLooseRFC4648(true))
	if e, ok := errors.AsType[*json.SemanticError](err); ok {
		return withLine(data, e.ByteOffset, describeMismatch(e))
	}
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return withLine(data, e.ByteOffset, describeSyntax(e))
	}
	return err
}

var kinds = map[jsontext.Kind]string{'"': "string", '0': "number", 't': "boolean", 'f': "boolean", '{': "object", '[': "array"}

// describeMismatch leaves out the types of Go, which mean nothing to the author of the JSON.
func describeMismatch(e *json.SemanticError) error {
	field := strings.TrimPrefix(string(e.JSONPointer), "/")
	switch {
	case errors.Is(e.Err, json.ErrUnknownName):
		return fmt.Errorf("%w %q", ErrUnknownField, e.JSONPointer.LastToken())
	case field == "":
		return fmt.Errorf("got a JSON %s, want an object", kinds[e.JSONKind])
	case e.Err != nil:
		return fmt.Errorf("field %q: %w", field, e.Err)
	}
	return fmt.Errorf("field %q cannot be a JSON %s", field, kinds[e.JSONKind])
}

func describeSyntax(e *jsontext.SyntacticError) error {
	switch {
	case errors.Is(e.Err, jsontext.ErrDuplicateName):
		return fmt.Errorf("the key %q is repeated: keep one", e.JSONPointer.LastToken())
	case errors.Is(e.Err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: the JSON is empty or cut off", e.Err)
	}
	return e.Err
}

func withLine(data []byte, off int64, err error) error {
	data = bytes.TrimRight(data, " \t\r\n")
	if !bytes.ContainsRune(data, '\n') {
		return err
	}
	before := data[:min(off, int64(len(data)))]
	return fmt.Errorf("line %d: %w", 1+bytes.Count(before, []byte("\n")), err)
}
