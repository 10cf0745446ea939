package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEmptyNameIsRefused(t *testing.T) {
	connect(t)
	tidemark("append", "one", "").ok(t)
	for _, line := range []string{
		"trim --before=1 --log ", "append x --log ", "append x --producer ", "append x --key ", "read --log ", "read --server ", "dump ", "verify ",
		"logs delete ", "groups delete --idle=1ms ", "groups delete --idle=1ms --prefix ", "groups reset g --to=latest --log ", "groups describe ",
		"producers delete --idle=1ms --principal ", "transactions abort ", "members remove ", "members replace b ", "transfer ", "certs dev --members ",
	} {
		tidemark(strings.Split(line, " ")...).fails(t, exitError, "is empty")
	}
	t.Setenv("TIDEMARK_LOG", "")
	tidemark("trim", "--before=1").fails(t, exitError, "TIDEMARK_LOG is empty")
	require.Equal(t, "one\n\n", tidemark("read", "--log=default", "--values").ok(t))
}
