package config

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how late the kernel may wake a sleeping thread of the node.
const timerSlack = time.Millisecond

// RelaxTimers raises the timer slack of every thread from Linux's default of 50 µs to 1 ms.
//
// After each wake-up, the Go runtime's monitor thread polls every 20 µs for several milliseconds. A
// broker wakes up constantly, so at low load this polling costs about a quarter of its CPU time. No
// timer in a node needs finer precision.
//
// New threads inherit the setting. In binaries linked with cgo, RelaxTimers does nothing.
func RelaxTimers() error {
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	if errno != 0 && errno != syscall.ENOTSUP {
		return errno
	}
	return nil
}
