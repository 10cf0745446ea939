package share_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/share"
)

// A story has a word for each event: a refusal, a wait, or the verdict that a pool of 10 must get.
func TestOnlyAPoolThatRefusesBeyondAPeakIsAFailure(t *testing.T) {
	for name, story := range map[string]string{
		"a full pool that refuses nobody": "notice 1h notice",
		"a brief peak":                    "refusal notice 3s refusal 2s notice room 1s notice",
		"a lasting peak":                  "refusal 3s refusal 3s failure room",
		"two peaks do not add up":         "refusal 4s room 4s refusal 4s notice",
		"the refused clients have gone":   "refusal 6s failure 55s notice refusal notice 6s failure",
		"a client retries slowly":         "refusal 50s refusal failure 50s refusal 50s failure",
	} {
		synctest.Test(t, func(t *testing.T) {
			var r share.Refusals
			for i, word := range strings.Fields(story) {
				switch word {
				case "refusal":
					r.Note()
				case "room":
					require.NoError(t, r.Judge(7, 10, "full"), "%s: word %d", name, i)
				case "notice", "failure":
					err := r.Judge(10, 10, "%d calls", 10)
					require.ErrorContains(t, err, "10 calls")
					require.Equal(t, word == "notice", share.IsNotice(err), "%s: word %d", name, i)
				default:
					wait, err := time.ParseDuration(word)
					require.NoError(t, err)
					time.Sleep(wait)
				}
			}
		})
	}
}
