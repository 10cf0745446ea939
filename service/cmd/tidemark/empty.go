package main

import (
	"fmt"
	"os"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"
)

// AfterApply refuses an empty flag, argument or variable. That is usually a script's unset variable, and would
// choose a default or everything. The values of append may be empty, and serveFlags have their own rules. Kong calls it.
func (*commands) AfterApply(line *kong.Context) error {
	if command := line.Selected(); command == nil || command.Path() == "serve" || command.Path() == "config check" {
		return nil
	}
	for _, step := range line.Path {
		value := step.Positional
		if step.Flag != nil {
			value = step.Flag.Value
		}
		if value != nil && !step.Resolved && isEmpty(value.Target) {
			return fmt.Errorf("%s is empty: give it a value, or leave it out", value.ShortSummary())
		}
	}
	values := slices.Clone(line.Selected().Positional)
	for _, f := range line.Selected().Flags {
		values = append(values, f.Value)
	}
	for _, v := range values {
		for _, name := range v.Tag.Envs {
			if text, isSet := os.LookupEnv(name); isSet && text == "" && isEmpty(v.Target) {
				return fmt.Errorf("the variable %s is empty: give it a value, or unset it", name)
			}
		}
	}
	return nil
}

func isEmpty(v reflect.Value) bool {
	if names, ok := v.Interface().([]string); ok {
		return len(names) == 0 || slices.Contains(names, "")
	}
	v = reflect.Indirect(v)
	return v.Kind() == reflect.String && v.Len() == 0
}
