// Proto prints the project's descriptors that are linked into a server. Each line has a full name,
// and then what a peer relies on.
package main

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	_ "github.com/tidemark/tidemark/service/server"
)

func main() {
	for file := range protoregistry.GlobalFiles.RangeFiles {
		if !strings.HasPrefix(file.Options().(*descriptorpb.FileOptions).GetGoPackage(), "github.com/tidemark/tidemark/") {
			continue
		}
		printTypes(file.Messages(), file.Enums())
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			fmt.Println(service.FullName(), "service")
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				fmt.Printf("%s (%s) returns (%s)\n", m.FullName(), side(m.Input(), m.IsStreamingClient()), side(m.Output(), m.IsStreamingServer()))
			}
		}
	}
}

func side(message protoreflect.MessageDescriptor, stream bool) string {
	if stream {
		return "stream " + string(message.FullName())
	}
	return string(message.FullName())
}

func printTypes(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range messages.Len() {
		message := messages.Get(i)
		fmt.Println(message.FullName(), "message")
		for j := range message.Fields().Len() {
			printField(message.Fields().Get(j))
		}
		printTypes(message.Messages(), message.Enums())
	}
	for i := range enums.Len() {
		enum := enums.Get(i)
		for j := range enum.Values().Len() {
			value := enum.Values().Get(j)
			fmt.Printf("%s.%s %d\n", enum.FullName(), value.Name(), value.Number())
		}
	}
}

func printField(f protoreflect.FieldDescriptor) {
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
