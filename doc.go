// Package tidemark has no API. The write-ahead log is package
// [github.com/tidemark/tidemark/wal].
package tidemark

// With this import, "go get" of the module's path also adds what package wal depends on.
import _ "github.com/tidemark/tidemark/wal"
