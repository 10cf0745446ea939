// Package reason has the errors of the service, and the one table that maps each reason to its code
// on every protocol.
//
// The engine and the server return an [*Error]. The client returns the same Error, rebuilt from the
// answer. So a caller tests errors in the same way on both sides:
//
//	if reason.Of(err) == reason.Trimmed { … }
package reason

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Reason says why a request failed.
type Reason = pb.ErrorInfo_Reason

// The reasons. After UnknownOutcome the records of a failed append may be in the log. After any
// other, this attempt has added nothing. It says nothing about an earlier attempt without an answer.
const (
	None            = pb.ErrorInfo_REASON_UNSPECIFIED // no error, or one of the network or of a context
	Trimmed         = pb.ErrorInfo_TRIMMED            // the offset is below StartOffset
	BeyondEnd       = pb.ErrorInfo_BEYOND_END         // the offset is above HighWatermark
	Conflict        = pb.ErrorInfo_CONFLICT           // the caller expected offset Expected, and the next is Actual
	SequenceGap     = pb.ErrorInfo_SEQUENCE_GAP       // the log expected sequence Expected, and got Actual
	Fenced          = pb.ErrorInfo_FENCED             // the producer has epoch Expected now, and the caller Actual
	NotLeader       = pb.ErrorInfo_NOT_LEADER         // ask at LeaderAddress; if empty, try again
	UnknownOutcome  = pb.ErrorInfo_UNKNOWN_OUTCOME    // the change may or may not be in the log
	NoSpace         = pb.ErrorInfo_NO_SPACE           // the disk is full, or only its reserve is left
	Overloaded      = pb.ErrorInfo_OVERLOADED         // try again after RetryAfterMs
	TooLarge        = pb.ErrorInfo_TOO_LARGE          // the limit is Expected, and the request has Actual
	Corrupt         = pb.ErrorInfo_CORRUPT            // stored data is damaged, in file Path at Lsn
	Failed          = pb.ErrorInfo_FAILED             // the disk or the server has failed
	NoSuchLog       = pb.ErrorInfo_NO_SUCH_LOG        // there is no such log or partition
	LogExists       = pb.ErrorInfo_LOG_EXISTS         // a log has that name already
	Invalid         = pb.ErrorInfo_INVALID            // the request is malformed
	Unauthenticated = pb.ErrorInfo_UNAUTHENTICATED    // the server does not know the caller
	Denied          = pb.ErrorInfo_DENIED             // the ACL does not allow it
	Stopping        = pb.ErrorInfo_STOPPING           // the server shuts down
	Unsupported     = pb.ErrorInfo_UNSUPPORTED        // this version cannot do it
	Stalled         = pb.ErrorInfo_STALLED            // the client stopped within a request or an answer
	NoSuchGroup     = pb.ErrorInfo_NO_SUCH_GROUP      // the group has neither offsets nor members
	GroupInUse      = pb.ErrorInfo_GROUP_IN_USE       // the group has members, and only they may change it
	Compacted       = pb.ErrorInfo_COMPACTED          // compaction has removed the one record that the request names
)

// Codes are the forms of one reason on the wire.
type Codes struct {
	RPC   connect.Code // of gRPC, gRPC-Web and Connect
	HTTP  int          // status of the plain HTTP routes; NotLeader has 307 if it names a leader
	Kafka *kerr.Error  // unless the request has a more exact one
}

var table = map[Reason]Codes{
	Trimmed:         {connect.CodeOutOfRange, http.StatusGone, kerr.OffsetOutOfRange},
	BeyondEnd:       {connect.CodeOutOfRange, http.StatusRequestedRangeNotSatisfiable, kerr.OffsetOutOfRange},
	Conflict:        {connect.CodeFailedPrecondition, http.StatusPreconditionFailed, kerr.InvalidRequest},
	SequenceGap:     {connect.CodeFailedPrecondition, http.StatusPreconditionFailed, kerr.OutOfOrderSequenceNumber},
	Fenced:          {connect.CodeAborted, http.StatusConflict, kerr.InvalidProducerEpoch},
	NotLeader:       {connect.CodeUnavailable, http.StatusServiceUnavailable, kerr.NotLeaderForPartition},
	UnknownOutcome:  {connect.CodeUnavailable, http.StatusServiceUnavailable, kerr.RequestTimedOut},
	NoSpace:         {connect.CodeResourceExhausted, http.StatusInsufficientStorage, kerr.KafkaStorageError},
	Overloaded:      {connect.CodeResourceExhausted, http.StatusTooManyRequests, kerr.RequestTimedOut},
	TooLarge:        {connect.CodeInvalidArgument, http.StatusRequestEntityTooLarge, kerr.MessageTooLarge},
	Corrupt:         {connect.CodeDataLoss, http.StatusInternalServerError, kerr.KafkaStorageError},
	Failed:          {connect.CodeInternal, http.StatusInternalServerError, kerr.KafkaStorageError},
	NoSuchLog:       {connect.CodeNotFound, http.StatusNotFound, kerr.UnknownTopicOrPartition},
	LogExists:       {connect.CodeAlreadyExists, http.StatusConflict, kerr.TopicAlreadyExists},
	Invalid:         {connect.CodeInvalidArgument, http.StatusBadRequest, kerr.InvalidRequest},
	Unauthenticated: {connect.CodeUnauthenticated, http.StatusUnauthorized, kerr.SaslAuthenticationFailed},
	Denied:          {connect.CodePermissionDenied, http.StatusForbidden, kerr.TopicAuthorizationFailed},
	Stopping:        {connect.CodeUnavailable, http.StatusServiceUnavailable, kerr.NotLeaderForPartition},
	Unsupported:     {connect.CodeUnimplemented, http.StatusNotImplemented, kerr.UnsupportedVersion},
	Stalled:         {connect.CodeDeadlineExceeded, http.StatusRequestTimeout, kerr.RequestTimedOut},
	NoSuchGroup:     {connect.CodeNotFound, http.StatusNotFound, kerr.GroupIDNotFound},
	GroupInUse:      {connect.CodeFailedPrecondition, http.StatusConflict, kerr.NonEmptyGroup},
	Compacted:       {connect.CodeNotFound, http.StatusNotFound, kerr.OffsetOutOfRange},
}

// CodesOf returns the codes of r. An unknown reason has those of Failed.
func CodesOf(r Reason) Codes {
	if c, ok := table[r]; ok {
		return c
	}
	return table[Failed]
}

// Error is an error with a reason. Do not change one that another function has returned.
type Error struct {
	Info  *pb.ErrorInfo // goes to the client; never nil
	cause error         // stays in this process
}

// New returns an error with reason r. It formats the message as fmt.Errorf does, and wraps the
// operand of %w. The caller may then set more fields of Info.
func New(r Reason, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Info: &pb.ErrorInfo{Reason: r, Message: Text(err.Error())}, cause: err}
}

// Text makes s fit for a field of Info. Protobuf encodes only valid UTF-8, and a path or a request
// may have other bytes.
func Text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// WithExpected sets the fields Expected and Actual of Info, and returns e.
func (e *Error) WithExpected(expected, actual uint64) *Error {
	e.Info.Expected, e.Info.Actual = expected, actual
	return e
}

// Error returns the message, and the reason in brackets.
func (e *Error) Error() string { return fmt.Sprintf("%s (%s)", e.Info.Message, e.Info.Reason) }

// Unwrap returns the cause, if the error has one in this process.
func (e *Error) Unwrap() error { return e.cause }

// Of returns the reason of err, or None if err wraps no [*Error].
func Of(err error) Reason { return InfoOf(err).GetReason() }

// InfoOf returns the details of err, or nil if err wraps no [*Error].
func InfoOf(err error) *pb.ErrorInfo {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Info
	}
	return nil
}

// RPC returns e as a handler of connect returns it: with its code, and Info as a detail.
func (e *Error) RPC() *connect.Error {
	err := connect.NewError(CodesOf(e.Info.Reason).RPC, e.Info.Message).WithCause(e)
	detail, _ := connectproto.NewErrorDetail(e.Info) // without the detail, code and message remain
	return err.WithDetail(detail)
}

// FromRPC undoes [Error.RPC]. If err has no ErrorInfo, FromRPC returns err.
func FromRPC(err error) error {
	rpc, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	for _, detail := range rpc.Details() {
		message, _ := connectproto.UnmarshalErrorDetail(detail) // a proxy may add details of its own
		if info, ok := message.(*pb.ErrorInfo); ok {
			return &Error{Info: info, cause: err}
		}
	}
	return err
}
