// Grpc appends a record and reads it back, with grpc-go and without Tidemark's own client.
//
//	go run ./examples/grpc 127.0.0.1:8080
//
// It needs only the messages of the protocol. For typed stubs, run protoc-gen-go-grpc on the files in
// service/proto.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: grpc HOST:PORT")
	}
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(address string) error {
	conn, err := grpc.NewClient(address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(16<<20))) // an answer may exceed the default, 4 MiB
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()

	var appended pb.AppendResponse
	request := &pb.AppendRequest{Log: "default", Records: []*pb.Record{{Value: []byte("from grpc-go")}}}
	if err := conn.Invoke(ctx, "/commitlog.v1.LogService/Append", request, &appended); err != nil {
		return err
	}
	fmt.Println("appended at offset", appended.BaseOffset)

	var page pb.ReadResponse
	if err := conn.Invoke(ctx, "/commitlog.v1.LogService/Read", &pb.ReadRequest{Log: "default", Offset: appended.BaseOffset}, &page); err != nil {
		return err
	}
	for _, r := range page.Records {
		fmt.Printf("read offset %d: %s\n", r.Offset, r.Value)
	}
	return nil
}
