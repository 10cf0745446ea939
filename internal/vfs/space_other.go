//go:build !(darwin || dragonfly || freebsd || linux || windows)

package vfs

import "errors"

func osSpace(string) (Space, error) { return Space{}, errors.ErrUnsupported }
