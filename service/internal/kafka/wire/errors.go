package wire

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/reason"
)

// exact is an error for which Kafka has a more exact code than that of its reason.
type exact struct {
	error
	code *kerr.Error
}

func (e exact) Unwrap() error { return e.error }

// As attaches a Kafka code to err. It returns nil if err is nil.
func As(code *kerr.Error, err error) error {
	if err == nil {
		return nil
	}
	return exact{err, code}
}

// Invalid returns an error with the reason Invalid, and with the code.
func Invalid(code *kerr.Error, format string, args ...any) error {
	return exact{reason.New(reason.Invalid, format, args...), code}
}

// NoLeaderAs attaches a Kafka code to err if its reason is NotLeader. Clients retry
// NOT_LEADER_OR_FOLLOWER only in requests for a partition.
func NoLeaderAs(code *kerr.Error, err error) error {
	if reason.Of(err) == reason.NotLeader {
		return As(code, err)
	}
	return err
}

// UnknownIfIllegal reports a topic with an illegal name as unknown. Kafka checks a name only where it
// may create or describe the topic, and clients do not expect INVALID_TOPIC_EXCEPTION elsewhere.
func UnknownIfIllegal(err error) error {
	if reason.Of(err) == reason.Invalid {
		return As(kerr.UnknownTopicOrPartition, err)
	}
	return err
}

// HasCode reports whether a code is attached to err itself.
func HasCode(err error) bool {
	_, ok := err.(exact)
	return ok
}

// CodeOf returns the outermost code that is attached to err, or else the code of its reason.
func CodeOf(err error) int16 {
	if e, ok := errors.AsType[exact](err); ok {
		return e.code.Code
	}
	return reason.CodesOf(reason.Of(err)).Kafka.Code
}

// Message returns the text of err for a response, or nil.
func Message(err error) *string {
	if err == nil {
		return nil
	} else if info := reason.InfoOf(err); info != nil {
		return new(fmt.Sprintf("%.1000s", info.Message))
	}
	return new(fmt.Sprintf("%.1000s", err))
}

// ErrorResponse returns a response that has only an error, or nil if that version has no such field.
func ErrorResponse(key kmsg.Key, version int16, code *kerr.Error, cause error) kmsg.Response {
	resp := key.Response()
	if resp == nil || version < 0 || version > resp.MaxVersion() {
		return nil
	}
	resp.SetVersion(version)
	fields := reflect.ValueOf(resp).Elem()
	withoutCode := resp.AppendTo(nil)
	if field := fields.FieldByName("ErrorCode"); field.IsValid() {
		field.SetInt(int64(code.Code))
	}
	if slices.Equal(withoutCode, resp.AppendTo(nil)) {
		return nil
	}
	if field := fields.FieldByName("ErrorMessage"); field.IsValid() && field.Type() == reflect.TypeFor[*string]() {
		field.Set(reflect.ValueOf(Message(cause)))
	}
	return resp
}
