package delay

import (
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A call that reaches the file system reports its invalid descriptor. One that is intercepted after
// stop reports ENOSYS.
func TestFsyncsAreInterceptedAndResumed(t *testing.T) {
	expect := func(want error) {
		t.Helper()
		if full, data := unix.Fsync(-1), unix.Fdatasync(-1); full != want || data != want {
			t.Errorf("fsync: %v, fdatasync: %v; want %v", full, data, want)
		}
	}
	runtime.LockOSThread()
	stop, err := Fsyncs(time.Millisecond)
	if err != nil && !kernelCanNotify() {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	expect(unix.EBADF)
	stop()
	expect(unix.ENOSYS)
}

// kernelCanNotify installs a missing filter. The kernel reports that only if it accepts the flags.
func kernelCanNotify() bool {
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV, 0)
	return errno == unix.EFAULT
}
