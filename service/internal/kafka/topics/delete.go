package topics

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// Delete deletes topics, by their names or by their ids.
func (a *API) Delete(_ context.Context, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	for _, name := range req.TopicNames {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	for topic, err := range wire.Once(req.Topics, idAndName) {
		result := kmsg.DeleteTopicsResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
		if err == nil {
			err = a.deleteTopic(&result)
		}
		result.ErrorCode = a.caller.AdminCode(err)
		result.ErrorMessage = wire.Message(err)
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

func idAndName(t kmsg.DeleteTopicsRequestTopic) string {
	return string(t.TopicID[:]) + wire.TextOf(t.Topic)
}

// deleteTopic deletes the topic with the name or the id in t, and then sets the other.
func (a *API) deleteTopic(t *kmsg.DeleteTopicsResponseTopic) (err error) {
	name := wire.TextOf(t.Topic)
	if (t.Topic == nil) == (t.TopicID == wire.NoID) {
		return wire.Invalid(kerr.InvalidRequest, "DeleteTopics: want either the name or the id of a topic")
	} else if t.Topic == nil {
		a.logs.CatchUp() // the name may belong to a newer log by now
		name, err = a.logs.NameOf(t.TopicID)
		if err != nil {
			return err
		} else if !a.caller.Sees(name) {
			return reason.New(reason.Denied, "%s has no right to the log with that id", a.caller.Principal())
		}
	}
	log, err := a.logs.ToChange(name)
	if err != nil {
		return wire.UnknownIfIllegal(err)
	}
	if err := a.Engine.DeleteLog(name); err != nil {
		return err
	}
	t.Topic = &log.Name
	t.TopicID = log.UUID
	a.caller.Logger().Info("log deleted", "log", name)
	return nil
}
