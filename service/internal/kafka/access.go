package kafka

import (
	"context"
	"encoding/base64"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// allow checks a right to a log or to a group.
func (c *conn) allow(action auth.Action, name string) error {
	return c.Guard.Allow(c.principal, action, name)
}

// topic returns a log for a change of the log itself. A client without the right does not learn
// whether the log exists.
func (c *conn) topic(name string) (*engine.Log, error) {
	denied := c.allow(auth.Admin, name)
	if denied == nil {
		denied = c.catchUp() // the change must start from the newest configuration
	}
	return c.find(name, 0, denied)
}

// visible returns a log if the client has any right to it.
func (c *conn) visible(name string) (*engine.Log, error) {
	var denied error
	if !c.Guard.Sees(c.principal, name) {
		denied = reason.New(reason.Denied, "%s has no right to the log %s", c.principal, name)
	}
	return c.find(name, 0, denied)
}

// nameOf returns the name of the topic with that id. The caller checks the client's rights.
func (c *conn) nameOf(id [16]byte) (string, error) {
	log := c.Engine.LogByUUID(id)
	if log == nil {
		if err := c.catchUp(); err != nil {
			return "", err
		} else if log = c.Engine.LogByUUID(id); log == nil {
			return "", unknownID(id)
		}
	}
	return log.Name, nil
}

func unknownID(id [16]byte) error {
	return as(kerr.UnknownTopicID, reason.New(reason.NoSuchLog, "there is no topic with the id %s", base64.RawURLEncoding.EncodeToString(id[:])))
}

// find returns a log, unless its name is invalid or denied is not nil. If the log or its partition
// n is missing, this server may lag. So find catches up, and looks again.
func (c *conn) find(name string, n int32, denied error) (*engine.Log, error) {
	log, missing := c.Engine.Log(name)
	switch {
	case reason.Of(missing) == reason.Invalid:
		return nil, as(kerr.InvalidTopicException, missing)
	case denied != nil:
		return nil, denied
	case !c.Engine.Clustered() || missing == nil && uint32(n) < log.Config.Partitions:
		return log, missing
	}
	if err := c.catchUp(); err != nil {
		return nil, err
	}
	return c.Engine.Log(name)
}

// partition returns a partition if the client has a right to it. It fails once ctx has ended. A
// request may name one partition thousands of times, and the work for all of them could delay a
// shutdown by many minutes.
func (c *conn) partition(ctx context.Context, action auth.Action, name string, n int32) (log *engine.Log, p engine.Partition, err error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	if log, err = c.find(name, n, c.allow(action, name)); err == nil {
		p, err = log.Partition(uint32(n))
	} else if action != auth.Append { // a producer would try again until its timeout
		err = unknownIfIllegal(err)
	}
	return log, p, err
}

// unknownIfIllegal reports a topic with an illegal name as unknown. Kafka checks a name only where it
// may create or describe the topic, and clients do not expect INVALID_TOPIC_EXCEPTION elsewhere.
func unknownIfIllegal(err error) error {
	if reason.Of(err) == reason.Invalid {
		return as(kerr.UnknownTopicOrPartition, err)
	}
	return err
}
