package human

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExamplesOfTheHelpAreAcceptedOrRefused(t *testing.T) {
	parsers := map[string]func(string) error{
		"number":   errorOf(func(text string) (uint64, error) { return Uint(text, 1<<32) }),
		"size":     errorOf(Size),
		"rate":     errorOf(Rate),
		"duration": errorOf(Duration),
		"time":     errorOf(Time),
		"path":     Local,
	}
	kinds := regexp.MustCompile(`(?m)^A (\w+) (?:.+\n)+\n((?:  .+\n)+)`).FindAllStringSubmatch(Forms, -1)
	require.Len(t, kinds, len(parsers))
	for _, kind := range kinds {
		for line := range strings.Lines(kind[2]) {
			cells := regexp.MustCompile(`  +`).Split(strings.TrimSpace(line), -1)
			for _, text := range cells[1:] {
				err := parsers[kind[1]](text)
				require.Equal(t, cells[0] == "accepted", err == nil, "%s %q: %v", kind[1], text, err)
			}
		}
	}
}

func errorOf[T any](parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		_, err := parse(text)
		return err
	}
}
