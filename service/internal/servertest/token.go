package servertest

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth"
)

type credential struct{ token, line string }

var (
	credentialsMu sync.Mutex
	credentials   = map[string]credential{} // by name
)

// Token is [auth.NewToken], but gives all tests the same token for a name. The keys for SCRAM are slow
// to derive on purpose.
func Token(t testing.TB, name string) (token, line string) {
	t.Helper()
	credentialsMu.Lock()
	defer credentialsMu.Unlock()
	if known, ok := credentials[name]; ok {
		return known.token, known.line
	}
	token, line, err := auth.NewToken(name)
	require.NoError(t, err)
	credentials[name] = credential{token, line}
	return token, line
}
