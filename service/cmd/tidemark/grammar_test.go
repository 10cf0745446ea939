package main

import (
	"flag"
	"reflect"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
)

// onlyCommandOf returns options for a parser that knows only the command of args. To build the whole
// grammar takes longer than most commands do. The higher scales get the whole grammar, as child processes do.
func onlyCommandOf(args []string) []kong.Option {
	if flag.Lookup("scale").Value.String() != scale.Quick.String() {
		return nil
	}
	for _, arg := range args {
		if arg != "--json" {
			return onlyCommand(arg)
		}
	}
	return nil
}

// onlyCommand returns options that leave out all other commands. For an unknown name it returns none.
func onlyCommand(name string) []kong.Option {
	var others []string
	known := false
	for field := range reflect.TypeFor[commands]().Fields() {
		if _, isCommand := field.Tag.Lookup("cmd"); !isCommand {
			continue
		}
		if strings.ToLower(field.Name) == name {
			known = true
		} else {
			others = append(others, field.Name)
		}
	}
	if !known {
		return nil
	}
	return []kong.Option{kong.IgnoreFields(`^commands\.(` + strings.Join(others, "|") + `)$`)}
}

func TestACommandAloneHasTheFlagsThatItHasInTheWholeGrammar(t *testing.T) {
	flagsOf := func(command *kong.Node) map[string][]*kong.Tag {
		byPath := map[string][]*kong.Tag{}
		for _, node := range append(command.Leaves(false), command) {
			for _, group := range node.AllFlags(false) {
				for _, f := range group {
					byPath[node.Path()] = append(byPath[node.Path()], f.Tag)
				}
			}
		}
		return byPath
	}
	for _, want := range newParser(new(commands)).Model.Children {
		got := newParser(new(commands), onlyCommand(want.Name)...).Model.Children
		require.Len(t, got, 1, want.Name)
		require.Equal(t, flagsOf(want), flagsOf(got[0]))
	}
}
