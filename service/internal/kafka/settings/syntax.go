package settings

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// syntax says which values a config takes.
type syntax struct {
	kind kmsg.ConfigType

	// parse gets a text without spaces at its ends. It returns the value as Kafka prints it.
	parse func(string) (string, error)
}

func integer(kind kmsg.ConfigType, lowest, highest int64) syntax {
	return syntax{kind, func(text string) (string, error) {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < lowest || n > highest {
			return "", fmt.Errorf("want a number from %d to %d", lowest, highest)
		}
		return strconv.FormatInt(n, 10), nil
	}}
}

func intIn(lowest, highest int64) syntax { return integer(kmsg.ConfigTypeInt, lowest, highest) }

func intFrom(lowest int64) syntax { return intIn(lowest, math.MaxInt32) }

func longFrom(lowest int64) syntax { return integer(kmsg.ConfigTypeLong, lowest, math.MaxInt64) }

func oneOf(words ...string) syntax {
	return syntax{kmsg.ConfigTypeString, func(text string) (string, error) {
		if !slices.Contains(words, text) {
			return "", fmt.Errorf("want %s", strings.Join(words, " or "))
		}
		return text, nil
	}}
}

// except refuses one value of s.
func (s syntax) except(value, why string) syntax {
	return syntax{s.kind, func(text string) (string, error) {
		text, err := s.parse(text)
		if err == nil && text == value {
			return "", errors.New(why)
		}
		return text, err
	}}
}

var boolean = syntax{kmsg.ConfigTypeBoolean, func(text string) (string, error) {
	return oneOf("true", "false").parse(strings.ToLower(text))
}}

var ratio = syntax{kmsg.ConfigTypeDouble, func(text string) (string, error) {
	x, err := strconv.ParseFloat(text, 64)
	if err != nil || !(x >= 0 && x <= 1) {
		return "", errors.New("want a number from 0 to 1")
	}
	return formatRatio(x), nil
}}

// formatRatio prints a number from 0 to 1 as Java does. Tools compare that text with their own.
func formatRatio(x float64) string {
	digits := strconv.FormatFloat(x, 'f', -1, 64)
	exponent := ""
	if x > 0 && x < 0.001 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(x, 'E', -1, 64), "E-")
		exponent = "E-" + strings.TrimLeft(exponent, "0")
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}

// listOf takes a list, with commas, that matches pattern once its repetitions and spaces are gone.
func listOf(pattern, want string) syntax {
	valid := regexp.MustCompile("^(" + pattern + ")$")
	return syntax{kmsg.ConfigTypeList, func(text string) (string, error) {
		text = strings.Join(wire.Distinct(list(text), wire.Itself), ",")
		if !valid.MatchString(text) {
			return "", errors.New("want " + want)
		}
		return text, nil
	}}
}

func list(text string) []string {
	if text == "" {
		return nil
	}
	words := strings.Split(text, ",")
	for i := range words {
		words[i] = strings.TrimSpace(words[i])
	}
	return words
}
