module github.com/tidemark/tidemark/adapter/etcdraft

go 1.26

replace github.com/tidemark/tidemark => ../..

require (
	github.com/cockroachdb/datadriven v1.0.2
	github.com/tidemark/tidemark v0.0.0-20270110143239-6ad0c5c3cd19
	github.com/stretchr/testify v1.12.1
	go.etcd.io/raft/v3 v3.7.0
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/pmezard/go-difflib v1.0.0 // indirect
	go.yaml.in/yaml/v3 v3.0.5 // indirect
	golang.org/x/sys v0.46.0 // indirect
)
