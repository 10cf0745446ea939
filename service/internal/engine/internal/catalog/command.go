package catalog

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

const logName = "the meta log" // in errors

var errNoCommand = fmt.Errorf("%w: it is no command", entry.ErrMalformed)

// ErrOvertaken says that the catalog has changed after a command was planned.
var ErrOvertaken = errors.New("another command came first")

// Encode returns the payload of the entry for a command.
func Encode(c *pb.Command) ([]byte, error) {
	payload, err := proto.Marshal(c)
	if err != nil {
		return nil, reason.New(reason.Invalid, "%s: %w", logName, err)
	}
	return payload, nil
}

// Decode returns the command in an entry of the meta log. Raft's own entries have none.
func Decode(e entry.Entry) (*pb.Command, error) {
	c := new(pb.Command)
	if e.Kind == entry.KindNoop || e.Kind == entry.KindConf {
		return nil, nil
	} else if e.Kind != entry.KindCommand || proto.Unmarshal(e.Payload, c) != nil {
		return nil, errNoCommand
	}
	return c, nil
}

// ChangedLog returns the log that a command creates or updates, or nil.
func ChangedLog(c *pb.Command) *pb.LogCommand { return cmp.Or(c.GetCreateLog(), c.GetUpdateLog()) }

// RandomID returns a number from 1 to 2^63-1.
func RandomID() (id uint64) {
	for id == 0 {
		var random [8]byte
		rand.Read(random[:])
		id = binary.LittleEndian.Uint64(random[:]) >> 1
	}
	return id
}
