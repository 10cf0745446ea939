package kafka

import (
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/reason"
)

func TestASlowClientGetsEachByteOnceUntilItStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		w := &writer{socket: near, stall: time.Minute}
		answer := make([]byte, 4*progressBytes)
		failed := make(chan error)
		rand.NewChaCha8([32]byte{}).Read(answer)
		go func() { failed <- w.transmit(answer) }()

		got := make([]byte, progressBytes)
		for i := range 3 {
			_, err := io.ReadFull(far, got)
			require.NoError(t, err)
			require.Equal(t, answer[i*progressBytes:][:progressBytes], got)
			time.Sleep(w.stall / 2)
		}
		require.Equal(t, reason.Stalled, reason.Of(<-failed))
	})
}
