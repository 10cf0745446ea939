package vfs

import (
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

func osSpace(dir string) (Space, error) {
	path := filepath.Clean(dir)
	if strings.HasPrefix(path, `\\`) { // the name of a network share must end with a backslash
		path = strings.TrimSuffix(path, `\`) + `\`
	}
	name, err := windows.UTF16PtrFromString(path)
	var free, total uint64
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(name, &free, &total, nil)
	}
	if err != nil {
		return Space{}, PathError("get free space", dir, err)
	}
	return spaceInBlocks(int64(free), total, 1)
}
