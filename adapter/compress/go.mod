module github.com/tidemark/tidemark/adapter/compress

go 1.25.0

replace github.com/tidemark/tidemark => ../..

require (
	github.com/klauspost/compress v1.20.5
	github.com/tidemark/tidemark v0.0.0-20270110143239-6ad0c5c3cd19
	github.com/stretchr/testify v1.12.1
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.yaml.in/yaml/v3 v3.0.5 // indirect
	golang.org/x/sys v0.46.0 // indirect
)
