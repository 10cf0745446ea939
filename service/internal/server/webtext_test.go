package server

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func FuzzWebText(f *testing.F) {
	f.Add([]byte("AAAA\nAA==AAA="), uint8(1))
	f.Add([]byte("AAAAAAA="), uint8(7))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		got, err := io.ReadAll(&textReader{text: bufio.NewReader(bytes.NewReader(data))})
		if want, invalid := base64.StdEncoding.DecodeString(string(data)); invalid == nil {
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
		var pieces strings.Builder
		for rest := bytes.NewBuffer(data); rest.Len() > 0; {
			pieces.WriteString(base64.StdEncoding.EncodeToString(rest.Next(1 + int(size))))
		}
		require.NoError(t, iotest.TestReader(&textReader{text: bufio.NewReader(strings.NewReader(pieces.String()))}, data))
	})
}
