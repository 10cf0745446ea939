package main

import (
	"cmp"
	"fmt"
	"runtime/debug"

	"github.com/urfave/cli/v3"
)

var versionCommand = command{
	name:   "version",
	short:  "print the version of walctl and of the format",
	long:   `Prints the version of the module that walctl was built from, and that of the format.`,
	prints: []any{versionLine{}},
	setup: func(t *tool, _ *cli.Command) action {
		return func([]string) (int, error) {
			v := versionLine{Version: "(devel)", Format: 1}
			if info, ok := debug.ReadBuildInfo(); ok {
				v.Version = cmp.Or(info.Main.Version, v.Version)
				v.Go = info.GoVersion
			}
			return exitSound, t.out.put(v)
		}
	},
}

type versionLine struct {
	_       struct{} `doc:"the version"`
	Version string   `json:"version" doc:"version of the module"`
	Format  int      `json:"format" doc:"newest version of the format that walctl reads"`
	Go      string   `json:"go" doc:"version of Go that built walctl"`
}

func (v versionLine) String() string {
	return fmt.Sprintf("walctl %s, format %d, %s\n", v.Version, v.Format, v.Go)
}
