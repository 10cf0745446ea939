package compat

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
)

// begin begins a transaction on the first server, which no command can. It has one group, and no records.
// A release without transactions refuses that, and lacks the steps that need it too.
func (g *stage) begin(address, id string) {
	conn, err := net.Dial("tcp", address)
	require.NoError(g.t, err)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(hangLimit))

	const initProducerID, addOffsetsToTxn, timeoutMS = 22, 25, 900_000
	answer := askKafka(conn, initProducerID, binary.BigEndian.AppendUint32(kafkaString(id), timeoutMS))
	if len(answer) == 20 {
		producer := answer[10:] // after the correlation id, the throttle time and the error code
		askKafka(conn, addOffsetsToTxn, slices.Concat(kafkaString(id), producer, kafkaString("billing")))
	}
}

// askKafka sends version 0 of a request. It returns the answer, or less if the server hangs up.
func askKafka(conn net.Conn, key byte, body []byte) []byte {
	request := slices.Concat([]byte{0, key, 0, 0, 0, 0, 0, 1}, kafkaString("compat"), body)
	conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...))
	var size uint32
	binary.Read(conn, binary.BigEndian, &size)
	answer, _ := io.ReadAll(io.LimitReader(conn, int64(size)))
	return answer
}

func kafkaString(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}
