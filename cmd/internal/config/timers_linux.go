package config

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// timerSlack is how much later than it asked for the kernel may wake a thread of the node.
const timerSlack = time.Millisecond

// RelaxTimers gives every thread of the process a timer slack of a millisecond (Linux has 50 µs). The Go runtime's monitor looks at a
// process that has just woken up every 20 µs, for milliseconds, and a broker wakes up all the time: at low load that took a quarter of its
// processor time. No timer of a node needs to be more exact.
//
// The monitor's thread is among them; those that begin later have it from the thread that begins them. A program that is linked with C code
// cannot do that and goes on without.
func RelaxTimers() error {
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	if errno != 0 && errno != syscall.ENOTSUP {
		return errno
	}
	return nil
}
