// Linked into the server's command, this file prints the project's descriptors in place of a start. Each line has a full name,
// and then what a peer relies on.
package main

import (
	"fmt"
	"os"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

func init() {
	for file := range protoregistry.GlobalFiles.RangeFiles {
		if !strings.HasPrefix(file.Options().(*descriptorpb.FileOptions).GetGoPackage(), "github.com/tidemark/tidemark/") {
			continue
		}
		probeTypes(file.Messages(), file.Enums())
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			fmt.Println(service.FullName(), "service")
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				fmt.Printf("%s (%s) returns (%s)\n", m.FullName(), probeSide(m.Input(), m.IsStreamingClient()), probeSide(m.Output(), m.IsStreamingServer()))
			}
		}
	}
	os.Exit(0)
}

func probeSide(message protoreflect.MessageDescriptor, stream bool) string {
	if stream {
		return "stream " + string(message.FullName())
	}
	return string(message.FullName())
}

func probeTypes(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range messages.Len() {
		message := messages.Get(i)
		fmt.Println(message.FullName(), "message")
		for j := range message.Fields().Len() {
			probeField(message.Fields().Get(j))
		}
		probeTypes(message.Messages(), message.Enums())
	}
	for i := range enums.Len() {
		enum := enums.Get(i)
		for j := range enum.Values().Len() {
			value := enum.Values().Get(j)
			fmt.Printf("%s.%s %d\n", enum.FullName(), value.Name(), value.Number())
		}
	}
}

func probeField(f protoreflect.FieldDescriptor) {
	kind := f.Kind().String()
	if f.Message() != nil {
		kind = string(f.Message().FullName())
	} else if f.Enum() != nil {
		kind = string(f.Enum().FullName())
	}
	if oneof := f.ContainingOneof(); oneof != nil {
		kind += " in " + string(oneof.Name())
	}
	fmt.Printf("%s %s %s %s = %d\n", f.FullName(), f.Cardinality(), kind, f.JSONName(), f.Number())
}
