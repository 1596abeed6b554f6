//go:build unix && !linux

package pipe

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// isPipe reports whether AwaitReader works for f.
func isPipe(f *os.File) bool { return isFIFO(f) }

// pollPipe waits for pause, and reports whether all output has been read. It fails with EPIPE if the
// reader has exited, because macOS then reports an empty pipe whether or not the output was read.
func pollPipe(fd int, pause time.Duration) (empty bool, err error) {
	time.Sleep(pause)
	var info unix.Stat_t
	if err := unix.Fstat(fd, &info); err != nil {
		return false, err
	}
	state := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
	if _, err := unix.Poll(state, 0); err != nil {
		return false, err
	}
	if state[0].Revents&(unix.POLLHUP|unix.POLLERR) != 0 {
		return false, unix.EPIPE
	}
	return info.Size == 0, nil
}
