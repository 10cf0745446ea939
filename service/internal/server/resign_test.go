package server

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
)

func TestResignedServerIsNotReadyButServes(t *testing.T) {
	logs, err := engine.Open(engine.Options{Memory: 1 << 20})
	require.NoError(t, err)
	defer logs.Close()
	s := New(Config{Engine: logs})
	defer s.groups.Close()
	web := httptest.NewServer(http.HandlerFunc(s.serveHTTP))
	defer web.Close()

	s.Resign(t.Context())
	for path, want := range map[string]int{"/readyz": http.StatusServiceUnavailable, "/v1/status": http.StatusOK} {
		res, err := http.Get(web.URL + path)
		require.NoError(t, err)
		res.Body.Close()
		require.Equal(t, want, res.StatusCode, path)
	}
}
