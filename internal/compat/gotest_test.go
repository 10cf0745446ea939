package compat

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// failure is a test that has not passed. If a package fails for another reason, test is empty.
type failure struct{ pkg, test, output string }

// goTest runs go test in a directory, and returns the failures. Each package comes without the path of the root module.
func goTest(t *testing.T, dir tree, args ...string) (failed []failure) {
	stdout, stderr, exit := try(t, dir.dir, "go", slices.Concat([]string{"test", "-json", "-vet=off", "-ldflags=-s"}, args)...)
	type key struct{ pkg, test string }
	output := map[key]string{}
	var open []key // the tests that have begun, and have not passed
	ran := false
	for line := range strings.Lines(stdout) {
		var event struct{ Action, Package, Test, Output, ImportPath, FailedBuild string }
		require.NoError(t, json.Unmarshal([]byte(line), &event), line)
		k := key{strings.TrimPrefix(event.Package, rootModule+"/"), event.Test}
		switch event.Action {
		case "build-output":
			output[key{event.ImportPath, ""}] += event.Output
		case "output":
			output[k] += event.Output
		case "run":
			open = append(open, k)
			ran = true
		case "pass", "skip":
			open = slices.DeleteFunc(open, func(o key) bool { return o == k })
			ran = true
		case "fail":
			if !slices.ContainsFunc(open, func(o key) bool { return o.pkg == k.pkg }) {
				failed = append(failed, failure{k.pkg, "", output[key{event.FailedBuild, ""}] + output[k]})
			}
		}
	}
	for _, k := range open {
		failed = append(failed, failure{k.pkg, k.test, output[k]})
	}
	require.True(t, len(failed) > 0 || exit == 0 && ran, "in %s, go test %q has run nothing:\n%s%s", dir.dir, args, stdout, stderr)
	return failed
}
