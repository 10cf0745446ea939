module github.com/tidemark/tidemark/internal/compat

go 1.26.0

require (
	github.com/tidemark/tidemark v0.0.0
	github.com/stretchr/testify v1.12.1
)

require go.yaml.in/yaml/v3 v3.0.5 // indirect

replace github.com/tidemark/tidemark => ../..
