//go:build !linux && !darwin && !freebsd

package storage

import "errors"

func diskInodes(string) (free, total int64, err error) { return 0, 0, errors.ErrUnsupported }
