module github.com/tidemark/tidemark/bench/engines

go 1.26.0

replace (
	github.com/tidemark/tidemark => ../..
	github.com/tidemark/tidemark/adapter/etcdraft => ../../adapter/etcdraft
	github.com/tidemark/tidemark/adapter/hashiraft => ../../adapter/hashiraft
	github.com/tidemark/tidemark/adapter/pebblewal => ../../adapter/pebblewal
	github.com/tidemark/tidemark/adapter/tidwall => ../../adapter/tidwall
)

require (
	github.com/tidemark/tidemark v0.0.0-00010101000000-000000000000
	github.com/stretchr/testify v1.12.1
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.yaml.in/yaml/v3 v3.0.5 // indirect
	golang.org/x/sys v0.46.0 // indirect
)
