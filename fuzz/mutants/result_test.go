package main

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// failed returns what go test -json prints of a test that failed, and what else was said.
func failed(test string, said ...string) string {
	var b strings.Builder
	for _, s := range said {
		fmt.Fprintf(&b, "{\"Action\":\"output\",\"Test\":%q,\"Output\":%q}\n", test, s+"\n")
	}
	fmt.Fprintf(&b, "{\"Action\":\"fail\",\"Test\":%q}\n{\"Action\":\"fail\"}\n", test)
	return b.String()
}

// TestOnlyTheNamedAssertionKills, or the guard where somebody would wait for ever.
func TestOnlyTheNamedAssertionKills(t *testing.T) {
	says := &mutant{test: "TestX", says: "want 2"}
	guard := &mutant{test: "TestX", guard: "deadlock"}
	for _, c := range []struct {
		m      *mutant
		output string
		why    string
	}{
		{says, failed("TestX", "got 1", "want 2"), ""},
		{says, failed("TestX/of_a_part", "want 2") + failed("TestX"), ""},
		{says, `{"Action":"pass","Test":"TestX"}`, "it survives"},
		{says, failed("TestX", "want 3"), "does not say want 2"},
		{says, failed("TestXY", "want 2"), "another test fails"},
		{says, failed("TestXY", "want 2") + failed("TestX", "want 3"), "does not say"},
		{says, failed("TestX", "want 2", "panic: nil"), "did not end by itself: panic: nil"},
		{says, failed("TestX", "want 2", "panic: test timed out after 1m0s"), "did not end by itself"},
		{says, `{"Action":"build-output","Output":"want 2"}` + "\n" + `{"Action":"build-fail"}`, "does not build"},
		{says, `{"Action":"fail","FailedBuild":"a"}`, "does not build"},
		{guard, failed("TestX", "panic: deadlock: all sleep"), ""},
		{guard, failed("TestX", "deadlock"), "no guard"},
		{guard, failed("TestX", "panic: nil"), "did not end by itself"},
		{guard, `{"Action":"pass","Test":"TestX"}`, "no guard"},
	} {
		res, err := parseEvents(bytes.NewBufferString(c.output))
		require.NoError(t, err)
		why := c.m.judge(res)
		require.Equal(t, c.why == "", why == "", "%s: %s", c.output, why)
		require.Contains(t, why, c.why)
	}
}
