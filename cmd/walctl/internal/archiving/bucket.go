//go:build !nos3

package archiving

import s3store "github.com/tidemark/tidemark/adapter/s3"

var openBucket = s3store.Open
