package sysmon

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Monitor is the monitor thread of this process.
type Monitor struct {
	thread int
	call   *os.File // in /proc: names the system call in which the thread is blocked
	alarm  *os.File // a timer of the kernel, which the poller watches

	used unix.Timespec // the thread's processor time when it fell asleep
}

// Find finds the thread, and checks that it can fall asleep.
func Find() (*Monitor, error) {
	tasks, err := os.Open("/proc/self/task")
	if err != nil {
		return nil, err
	}
	defer tasks.Close()
	threads, err := tasks.Readdirnames(2) // oldest first, and the runtime starts sysmon before all others
	if err != nil {
		return nil, err
	}
	m := new(Monitor)
	if _, err := fmt.Sscan(threads[len(threads)-1], &m.thread); err != nil {
		return nil, err
	}
	m.call, err = os.Open(fmt.Sprintf("/proc/self/task/%d/syscall", m.thread))
	if err != nil {
		return nil, err
	}
	alarm, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		m.call.Close()
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	m.alarm = os.NewFile(uintptr(alarm), "timerfd")
	if err := m.Lull(); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// Close closes the files of m.
func (m *Monitor) Close() {
	m.call.Close()
	m.alarm.Close()
}

// Lull returns once the thread sleeps. No other goroutine may have work.
func (m *Monitor) Lull() error {
	if err := m.awaitSleep(); err != nil {
		return err
	}
	// The thread may have fallen asleep with work left: after a collection, it must wake the runtime's
	// scavenger, which then stops its timer. So it gets one more round.
	unix.Syscall(unix.SYS_GETPID, 0, 0, 0)
	return m.awaitSleep()
}

func (m *Monitor) awaitSleep() error {
	for pause := 200 * time.Microsecond; pause < 10*time.Second; pause *= 2 {
		if err := m.idle(pause); err != nil {
			return err
		}
		if m.sleeps() {
			m.used = m.processorTime()
			return nil
		}
	}
	return errors.New("the monitor thread of the runtime does not fall asleep")
}

// HasSlept reports whether the thread has slept since Lull.
func (m *Monitor) HasSlept() bool { return m.sleeps() && m.processorTime() == m.used }

// idle blocks until the poller reports the alarm.
func (m *Monitor) idle(d time.Duration) error {
	conn, err := m.alarm.SyscallConn()
	if err != nil {
		return err
	}
	setting := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	var setErr error
	err = conn.Control(func(fd uintptr) { setErr = unix.TimerfdSettime(int(fd), 0, &setting, nil) })
	if err != nil || setErr != nil {
		return errors.Join(err, setErr)
	}
	return conn.Read(func(fd uintptr) bool {
		_, errno := rawIO(unix.SYS_READ, fd, make([]byte, 8))
		return errno != unix.EAGAIN
	})
}

// sleeps reports whether the thread waits for a futex. Between its rounds, it is in nanosleep instead.
func (m *Monitor) sleeps() bool {
	text := make([]byte, 32)
	unix.RawSyscall(unix.SYS_LSEEK, m.call.Fd(), 0, 0)
	rawIO(unix.SYS_READ, m.call.Fd(), text)
	return bytes.HasPrefix(text, fmt.Append(nil, unix.SYS_FUTEX, " "))
}

func (m *Monitor) processorTime() (used unix.Timespec) {
	clock := ^m.thread<<3 | 6 // Linux numbers the clocks of threads like this
	unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&used)), 0)
	return used
}

func rawIO(call, fd uintptr, p []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall(call, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)))
	return int(n), errno
}

// QuietStdout writes to the standard output, and does not wake sysmon.
type QuietStdout struct{}

func (QuietStdout) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n, errno := rawIO(unix.SYS_WRITE, uintptr(unix.Stdout), p[written:])
		if errno == 0 {
			written += n
		} else if errno != unix.EINTR && errno != unix.EAGAIN {
			return written, errno
		}
	}
	return written, nil
}
