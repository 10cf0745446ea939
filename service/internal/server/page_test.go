package server_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/servertest"
)

// The tests that open the page are in service/bench/browser.

func TestPageHasAStrictPolicy(t *testing.T) {
	s := servertest.Start(t, servertest.Options{})
	response, err := http.Get(s.URL)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, "text/html; charset=utf-8", response.Header.Get("Content-Type"))
	policy := response.Header.Get("Content-Security-Policy")
	require.Regexp(t, `^default-src 'none'; script-src 'sha256-\S+'; style-src 'sha256-\S+';.* frame-ancestors 'none'`, policy)
	require.NotContains(t, policy, "unsafe")
	require.NotRegexp(t, `(src|href)="(https?:)?//|@import`, string(body))

	response, err = http.Get(s.URL + "/other")
	require.NoError(t, err)
	response.Body.Close()
	require.Equal(t, http.StatusNotFound, response.StatusCode)
}
