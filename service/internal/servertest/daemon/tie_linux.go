package daemon

import (
	"cmp"
	"os/exec"
	"syscall"
)

// tieToThread makes the kernel kill the process when the thread that starts it ends.
func tieToThread(cmd *exec.Cmd) {
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, new(syscall.SysProcAttr))
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
}
