#!/usr/bin/env bash
# Writes the Go code in gen/ from the files in proto/, and that of the members' own protocol in internal/gen/peerpb.
# It needs protoc (Debian: protobuf-compiler). go.mod pins the two plugins.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# go tool would ignore the compiler's flags in GOFLAGS, and so compile the standard library again.
plugins=$(mktemp -d)
trap 'rm -r "$plugins"' EXIT
go build -o "$plugins" google.golang.org/protobuf/cmd/protoc-gen-go connectrpc.com/connect/v2/cmd/protoc-gen-connect-go
messages=$plugins/protoc-gen-go
services=$plugins/protoc-gen-connect-go
rm -rf gen
mkdir gen
protoc -I proto \
	--plugin=protoc-gen-go="$messages" --go_out=gen --go_opt=paths=source_relative \
	--plugin=protoc-gen-connect-go="$services" --connect-go_out=gen --connect-go_opt=paths=source_relative \
	proto/commitlog/v1/*.proto
protoc -I proto -I . \
	--plugin=protoc-gen-go="$messages" --go_out=. --go_opt=paths=source_relative \
	internal/gen/peerpb/peer.proto

# The version of protoc differs between machines, and changes nothing else in the code.
find gen internal/gen -name '*.pb.go' -exec perl -ni -e 'print unless m{^// \tprotoc  }' {} +
