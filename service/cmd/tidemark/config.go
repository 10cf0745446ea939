package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/tidemark/tidemark/service/internal/strictjson"
	"github.com/tidemark/tidemark/service/internal/textfile"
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
	data, err := textfile.Read(path)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	values, err := parseConfig(data, flags)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	f.mistakes = append(f.mistakes, emptySettings(line, path, values)...)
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
	err := strictjson.Unmarshal(data, &object)
	switch {
	case err != nil && strings.Contains(err.Error(), "escape"):
		return nil, fmt.Errorf("%w: %s", err, backslashAdvice)
	case err != nil:
		return nil, err
	case object == nil:
		return nil, errors.New("got null, want one JSON object")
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
