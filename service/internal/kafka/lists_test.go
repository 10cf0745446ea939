package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidemark/tidemark/service/internal/kafka/listtest"
)

func TestTheManualHasEachAPIWithItsVersions(t *testing.T) {
	var rows []string
	for key, a := range apis {
		rows = append(rows, fmt.Sprintf("%-30s %d-%d\n", key.Name(), a.oldest, a.newest))
	}
	slices.Sort(rows)
	listtest.Check(t, "testdata/apis.txt", strings.Join(rows, ""))
}
