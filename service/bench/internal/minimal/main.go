// Minimal does the least that a durable Kafka broker must do, for "go run ./bench -scale rates -minimal". It appends the
// bytes of each produce request to one file, and answers after a shared sync. It checks nothing, and serves no reads.
package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func main() {
	file, err := createGroupFile("data")
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(listener.Addr())
	b := &broker{address: listener.Addr().(*net.TCPAddr), ends: map[string][]int64{}}
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			defer conn.Close()
			log.Print(serve(conn, b, file))
		}()
	}
}

// answer may be sent once durable is closed, or at once if that is nil.
type answer struct {
	frame   []byte
	durable <-chan struct{}
}

func serve(conn net.Conn, b *broker, file *groupFile) error {
	answers := make(chan answer, 64)
	defer close(answers)
	go func() {
		for a := range answers {
			if a.durable != nil {
				<-a.durable
			}
			conn.Write(a.frame) // If it fails, so does the next read.
		}
	}()
	in := bufio.NewReader(conn)
	var length [4]byte
	var frame []byte
	for {
		if _, err := io.ReadFull(in, length[:]); err != nil {
			return err
		}
		size := int(binary.BigEndian.Uint32(length[:]))
		frame = slices.Grow(frame[:0], size)[:size]
		if _, err := io.ReadFull(in, frame); err != nil {
			return err
		}
		request, correlation, err := decode(frame)
		if err != nil {
			return err
		}
		a := answer{frame: encode(b.respond(request), correlation)}
		if request.Key() == kmsg.Produce.Int16() {
			a.durable = file.append(frame)
		}
		answers <- a
	}
}

func decode(frame []byte) (request kmsg.Request, correlation uint32, err error) {
	const atVersion, atCorrelation, atClientID = 2, 4, 8
	request = kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
	request.SetVersion(int16(binary.BigEndian.Uint16(frame[atVersion:])))
	body := frame[atClientID+2+binary.BigEndian.Uint16(frame[atClientID:]):]
	if request.IsFlexible() {
		body = body[1:] // no tagged fields
	}
	return request, binary.BigEndian.Uint32(frame[atCorrelation:]), request.ReadFrom(body)
}

func encode(response kmsg.Response, correlation uint32) []byte {
	frame := binary.BigEndian.AppendUint32(make([]byte, 4, 64), correlation)
	frame = response.AppendTo(frame)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}
