package stream

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
)

// This file reads one object of JSON. Package json alone would pass over an unknown field, and over the first of
// two equal ones.

// object is a line as it is read.
type object struct {
	line
	Lost   []*LSN
	Failed string // of walctl dump
	Dead   bool   // of walctl dump -groups

	given []string // the fields that are neither null nor zero
}

// A shape is a kind of line: the field that makes it one, and the fields that may stand beside that.
type shape struct {
	field  string
	others []string
}

var shapes = []shape{
	{"data", []string{"lsn", "more", "codec"}},
	{"stored", []string{"lsn", "more", "codec"}},
	{"meta", []string{"next", "more", "codec"}},
	{"stored_meta", []string{"lsn", "more", "codec"}},
	{"lost", []string{"why"}},
	{"snapshot", nil},
	{"export", []string{"next"}},
	{"next", nil},
}

// remarks are the fields that walctl dump derives from the bytes or the place of a record. No log stores them.
var remarks = []string{"decoded", "offset", "op", "time"}

// dataFields are the fields that may be as long as a record.
var dataFields = []string{"data", "stored", "snapshot", "decoded", "op"}

// field returns a pointer to the field with that name.
func (o *object) field(name string) any {
	switch name {
	case "lsn":
		return &o.LSN
	case "data":
		return &o.Data
	case "meta":
		return &o.Meta
	case "next":
		return &o.Next
	case "more":
		return &o.More
	case "lost":
		return &o.Lost
	case "why":
		return &o.Why
	case "stored":
		return &o.Stored
	case "stored_meta":
		return &o.StoredMeta
	case "codec":
		return &o.Codec
	case "snapshot":
		return &o.Snapshot
	case "export":
		return &o.Export
	case "failed":
		return &o.Failed
	case "dead":
		return &o.Dead
	}
	return new(*json.RawMessage) // null leaves it nil
}

// decode reads the next object. The error is io.EOF if the input ends before it, and io.ErrUnexpectedEOF if it ends
// inside it. text is the input of in.
func (o *object) decode(in *json.Decoder, text *lines) error {
	token, err := in.Token()
	if err != nil {
		return err
	}
	if token != json.Delim('{') {
		return fmt.Errorf("got %v, want an object", token)
	}
	err = o.decodeFields(in, text)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (o *object) decodeFields(in *json.Decoder, text *lines) error {
	seen := map[string]bool{}
	for {
		token, err := in.Token()
		name, isName := token.(string)
		if !isName { // the closing brace, or an error
			return err
		}
		name = strings.ToLower(name)
		if seen[name] {
			return fmt.Errorf("the object has %.64q twice: keep one, or make two lines of it", name)
		}
		seen[name] = true

		field := o.field(name)
		text.beginField(name)
		err = in.Decode(field)
		text.beginField("")
		var wrong *json.UnmarshalTypeError
		switch {
		case errors.As(err, &wrong):
			return fmt.Errorf("%q cannot be a %s: want LSNs as integers without quotes, and bytes as a string in base64", name, wrong.Value)
		case err != nil:
			return err
		case !reflect.ValueOf(field).Elem().IsZero() && !slices.Contains(remarks, name):
			o.given = append(o.given, name)
		}
	}
}

// check returns an error unless each field of the object has a meaning.
func (o *object) check() error {
	at := slices.IndexFunc(shapes, func(s shape) bool { return slices.Contains(o.given, s.field) })
	switch {
	case o.Failed != "":
		return fmt.Errorf("the command that has written the input has failed: %s", o.Failed)
	case o.Dead:
		return errors.New(`this record is "dead", so its log had dropped it: remove the line, or to import the record, remove that field`)
	case at < 0:
		return errors.New(`an object without "data", "meta", "lost" or "next": put the bytes of a record into "data", or remove that line`)
	case (o.Stored != nil || o.StoredMeta != nil) && o.Codec == 0:
		return errors.New(`stored bytes without their "codec"`)
	case o.Lost != nil && (len(o.Lost) != 2 || o.Lost[0] == nil):
		return errors.New(`"lost" must have two LSNs, and only the second may be null`)
	case o.Export != "" && o.Export != markBegin && o.Export != markEnd:
		return fmt.Errorf(`"export" is %.64q, want %q or %q`, o.Export, markBegin, markEnd)
	}
	for _, name := range o.given {
		if err := shapes[at].admit(name); err != nil {
			return err
		}
	}
	return nil
}

func (s shape) admit(name string) error {
	switch {
	case name == s.field, slices.Contains(s.others, name):
		return nil
	case slices.ContainsFunc(shapes, func(other shape) bool { return other.field == name }):
		return fmt.Errorf("%q stands beside %q: give each a line of its own, in the order that the log should have", name, s.field)
	}
	return fmt.Errorf("%.64q has no meaning beside %q: rename or remove it. Such a line may have %q", name, s.field, append([]string{s.field}, s.others...))
}
