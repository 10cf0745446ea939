package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func says(test, line string) event   { return event{"output", "p", test, line + "\n"} }
func ends(test, action string) event { return event{action, "p", test, ""} }

func reported(t *testing.T, events ...event) (console, results string) {
	var input bytes.Buffer
	for _, e := range events {
		require.NoError(t, json.NewEncoder(&input).Encode(e))
	}
	var shown, noted strings.Builder
	require.NoError(t, report(&input, &shown, &noted))
	return shown.String(), noted.String()
}

func TestAPackageThatPassesPrintsOneLine(t *testing.T) {
	console, results := reported(t,
		says("TestA", "    a_test.go:3: noise"), ends("TestA/sub", "pass"), ends("TestA", "pass"),
		says("", "PASS"), says("", "ok  p 1s"), ends("", "pass"))
	require.Equal(t, "ok  p 1s\n", console)
	require.Equal(t, "pass\tp\tTestA\t\n", results)
}

func TestASkipHasItsLastMessageAsTheReason(t *testing.T) {
	_, results := reported(t,
		says("TestA/sub", "    a_test.go:3: noise"), says("TestA/sub", "    a_test.go:4: NIGHT: a\tbrowser"),
		says("TestA/sub", "        a second line"), says("TestA/sub", "--- SKIP: TestA/sub"), ends("TestA/sub", "skip"))
	require.Equal(t, "skip\tp\tTestA/sub\tNIGHT: a browser\n", results)
}

func TestOnlyFailedTestsPrintTheirOutput(t *testing.T) {
	console, results := reported(t,
		says("TestA", "=== RUN   TestA"), says("TestA", "want 2"), says("TestB", "noise"),
		event{"pass", "other", "TestA", ""}, ends("TestB", "pass"), ends("TestA", "fail"),
		says("", "FAIL p"), ends("", "fail"))
	require.Equal(t, "want 2\nFAIL p\n", console)
	require.Contains(t, results, "fail\tp\tTestA\t\n")
}

func TestATimeoutAndABrokenBuildPrintTheirCause(t *testing.T) {
	console, _ := reported(t,
		event{Action: "build-output", Output: "undefined: x\n"},
		says("TestA", "panic: test timed out"), says("", "FAIL p"), ends("", "fail"))
	require.Equal(t, "undefined: x\npanic: test timed out\nFAIL p\n", console)
}

func TestOtherInputIsRefused(t *testing.T) {
	require.ErrorContains(t, report(strings.NewReader("ok  p 1s\n"), io.Discard, io.Discard), "go test -json")
}
