package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// Consoles take the broker's version from this feature. The level stands for Kafka 4.0, so that all tools of 4.x know it.
const (
	metadataVersion = "metadata.version"
	metadataLevel   = 25
)

// features are the other features, which begin at level 0.
var features = []struct {
	name  string
	level int16
}{
	{"group.version", 1},       // the consumer protocol (KIP-848)
	{"transaction.version", 2}, // each transaction has its own epoch, and Produce adds its partitions (KIP-890)
}

func apiVersions(_ context.Context, _ *subjects, req kmsg.Request) wire.Answer {
	return wire.Answer{Response: listAPIs(req.GetVersion())}
}

func listAPIs(version int16) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = version
	resp.FinalizedFeaturesEpoch = 0
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{
		Name:       metadataVersion,
		MinVersion: metadataLevel,
		MaxVersion: metadataLevel,
	}}
	resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{
		Name:            metadataVersion,
		MinVersionLevel: metadataLevel,
		MaxVersionLevel: metadataLevel,
	}}
	for _, f := range features {
		if version >= 4 { // the clients of earlier versions cannot read a range that begins at 0
			resp.SupportedFeatures = append(resp.SupportedFeatures, kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MaxVersion: f.level})
		}
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, kmsg.ApiVersionsResponseFinalizedFeature{
			Name:            f.name,
			MinVersionLevel: f.level,
			MaxVersionLevel: f.level,
		})
	}
	for _, key := range slices.Sorted(maps.Keys(apis)) {
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{
			ApiKey:     key.Int16(),
			MinVersion: apis[key].oldest,
			MaxVersion: apis[key].newest,
		})
	}
	return resp
}

// refuseVersion handles a request outside the table, without decoding it. If its response has no
// field for an error, the connection ends, as it does with Kafka.
func refuseVersion(t *turn, c *caller.Caller, key kmsg.Key, version int16) error {
	if key == kmsg.ApiVersions {
		// With only this API in the list, the client tries again. franz-go would settle for a whole list, which has no features.
		resp := listAPIs(0)
		resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey != key.Int16() })
		resp.ErrorCode = kerr.UnsupportedVersion.Code
		t.refuse(resp)
		return nil
	}
	err := reason.New(reason.Unsupported, "the server does not have the API %s (%d)", key.Name(), key)
	if a, known := apis[key]; known {
		err = reason.New(reason.Unsupported,
			"the client has sent %s in version %d, want %d to %d", key.Name(), version, a.oldest, a.newest)
	}
	resp := wire.ErrorResponse(key, version, kerr.UnsupportedVersion, err)
	if resp == nil || c.IsStranger() {
		return err
	}
	c.Code(err) // for the metrics and the log
	t.refuse(resp)
	return nil
}
