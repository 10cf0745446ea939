package child

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	Main(m, func(args []string) error {
		if args[0] == "fail" {
			return errors.New("no disk")
		}
		fmt.Print("one\ntwo\nhalf a li")
		select {}
	})
}

func TestKilledChildLeavesItsCompleteLines(t *testing.T) {
	lines := make(chan string, 3)
	p := Start(t, func(s string) { lines <- s }, "print")
	require.Equal(t, "one", <-lines)
	p.Kill()
	require.Len(t, lines, 1)
	require.Equal(t, "two", <-lines)
}

type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestChildThatEndsByItselfFailsTheTest(t *testing.T) {
	r := &recorder{TB: t}
	<-Start(r, func(string) {}, "fail").Done()
	require.Contains(t, r.failure, "no disk")
}
