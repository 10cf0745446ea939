// Minimal does the least that a durable Kafka broker must do, for "go run ./bench -scale rates -minimal". It appends the
// bytes of each produce request to one file, and answers after a shared sync. It serves no reads.
// Without -checks, it checks nothing.
package main

import (
	"bufio"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/entry"
)

var checks = flag.Bool("checks", false, "check and hash each batch")

func main() {
	flag.Parse()
	s := newStore()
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
			log.Print(serve(conn, b, s))
		}()
	}
}

// answer may be sent once durable is closed, or at once if that is nil.
type answer struct {
	frame   []byte
	durable <-chan struct{}
}

func serve(conn net.Conn, b *broker, s *store) error {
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
		if produce, ok := request.(*kmsg.ProduceRequest); ok {
			if err := check(produce); err != nil {
				return err
			}
			a.durable = s.append(frame)
		}
		answers <- a
	}
}

// check does two things that Tidemark cannot avoid. It refuses invalid batches, and computes the hash that a segment stores.
func check(request *kmsg.ProduceRequest) error {
	if !*checks {
		return nil
	}
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			if _, _, err := entry.FromKafka(p.Records); err != nil {
				return err
			}
			binary.BigEndian.PutUint64(p.Records, xxhash.Sum64(p.Records)) // in the place of the base offset
		}
	}
	return nil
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
