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
	if err != nil {
		t.Skip(err)
	}
	expect(unix.EBADF)
	stop()
	expect(unix.ENOSYS)
}
