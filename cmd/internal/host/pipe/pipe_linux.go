package pipe

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// isPipe reports whether AwaitReader works for f. That includes a Unix socket, which Node.js and some
// shells use in place of a pipe.
func isPipe(f *os.File) (ok bool) {
	if isFIFO(f) {
		return true
	}
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // if it fails, so does writing
			domain, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DOMAIN)
			ok = err == nil && domain == unix.AF_UNIX
		})
	}
	return ok
}

// pollPipe waits for pause, or until the reader exits, and reports whether all output has been read. It
// fails with EPIPE if the reader has exited without reading it.
func pollPipe(fd int, pause time.Duration) (empty bool, err error) {
	state, timeout := []unix.PollFd{{Fd: int32(fd)}}, unix.NsecToTimespec(int64(pause))
	if _, err := unix.Ppoll(state, &timeout, nil); err != nil {
		return false, err
	}
	// Only a pipe refuses SIOCOUTQ, and only for a pipe does TIOCINQ count the output.
	unread, err := unix.IoctlGetUint32(fd, unix.SIOCOUTQ)
	isSocket := !errors.Is(err, unix.ENOTTY)
	if !isSocket {
		unread, err = unix.IoctlGetUint32(fd, unix.TIOCINQ)
	}
	switch {
	case err != nil:
		return false, err
	case unread > 0 && state[0].Revents != 0:
		return false, unix.EPIPE
	case unread > 0 || !isSocket:
		return unread == 0, nil
	}
	// A socket is also empty once its reader has closed it, but has an error if that discarded data.
	if _, err = unix.Poll(state, 0); err == nil && state[0].Revents&unix.POLLERR != 0 {
		err = unix.EPIPE
	}
	return err == nil, err
}
