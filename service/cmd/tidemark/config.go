package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/internal/human"
)

// This file reads the file of --config.

// BeforeResolve makes the file of --config a source of flags, and notes the mistakes in all sources. Kong calls it.
func (f *serveFlags) BeforeResolve(line *kong.Context) error {
	flags := line.Selected().Flags
	path := line.FlagValue(flagNamed(line, "config")).(string)
	f.mistakes = slices.Concat(unknownVariableErrors(), misplacedTokens(), repeatedFlags(line))
	if path == "" {
		f.mistakes = append(f.mistakes, emptySettings(line, "", nil)...)
		return nil
	}
	data, err := human.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	values, err := parseConfig(data, flags)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	f.mistakes = slices.Concat(f.mistakes, repeatedKeys(path, data), emptySettings(line, path, values))
	line.AddResolver(kong.ResolverFunc(func(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
		// Kong would prefer a resolver to the environment.
		if value, ok := values[flag.Name]; ok {
			if _, set := os.LookupEnv(flag.Envs[0]); !set {
				return value, nil
			}
		}
		return nil, nil
	}))
	return nil
}

// repeatedKeys returns an error for each key that stands more than once. data is a valid JSON object.
func repeatedKeys(path string, data []byte) (errs []error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.Token() // the opening brace
	mentions := make(map[string]int)
	for decoder.More() {
		token, _ := decoder.Token()
		key := token.(string)
		mentions[key]++
		if mentions[key] == 2 {
			errs = append(errs, fmt.Errorf("%s, line %d: the key %q is repeated: keep one",
				path, human.LineAt(data, decoder.InputOffset()), key))
		}
		decoder.Decode(new(json.RawMessage))
	}
	return errs
}

// flagNamed returns a flag that the selected command has.
func flagNamed(line *kong.Context, name string) *kong.Flag {
	flags := line.Selected().Flags
	return flags[slices.IndexFunc(flags, func(f *kong.Flag) bool { return f.Name == name })]
}

func flagsOfServe() []*kong.Flag { return newParser(new(commands)).Model.Children[0].Flags }

// backslashAdvice is for a path of Windows. In "C:\new", JSON reads a newline.
const backslashAdvice = `in a path, write \\ or / for each \`

// parseConfig returns the values of a configuration file as a command line would have them.
func parseConfig(data []byte, flags []*kong.Flag) (map[string]string, error) {
	var object map[string]json.RawMessage
	err := json.Unmarshal(data, &object)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		if strings.Contains(err.Error(), "escape") {
			err = fmt.Errorf("%w: %s", err, backslashAdvice)
		}
		return nil, fmt.Errorf("line %d: %w", human.LineAt(data, syntax.Offset-1), err)
	} else if err != nil || object == nil || !utf8.Valid(data) {
		return nil, errors.New("want one JSON object, in UTF-8")
	}
	var known []string
	for _, flag := range flags {
		if flag.Name != "config" {
			known = append(known, flag.Name)
		}
	}
	values := make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(object)) {
		text := string(object[key])
		switch {
		case !slices.Contains(known, key):
			return nil, fmt.Errorf("unknown key %q, want one of %s", key, strings.Join(known, ", "))
		case text[0] == '"':
			json.Unmarshal(object[key], &text) // it is a valid string
			if strings.ContainsAny(text, "\b\f\n\r\t") {
				return nil, fmt.Errorf("key %q: got %s, which has a control character: %s", key, object[key], backslashAdvice)
			}
		case text[0] == '{' || text[0] == '[' || text == "null":
			return nil, fmt.Errorf("key %q: want a string, a number, true or false", key)
		}
		values[key] = text
	}
	return values, nil
}
