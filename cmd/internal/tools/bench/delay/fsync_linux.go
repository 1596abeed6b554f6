package delay

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is struct seccomp_notif of seccomp_unotify(2).
type notification struct {
	id uint64
	_  [72]byte
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     [12]byte
	flags uint32
}

// Fsyncs adds d to each fsync and fdatasync of the calling thread, and of the processes that it starts
// from now on. After stop, these calls fail. The caller must have locked the thread, and must never
// unlock it.
func Fsyncs(d time.Duration) (stop func(), err error) {
	timer, err := NewTimer()
	if err != nil {
		return nil, err
	}
	fd, err := installFilter()
	if err != nil {
		timer.Close()
		return nil, fmt.Errorf("delaying fsyncs requires seccomp notifications (Linux 5.19 or later): %w", err)
	}
	listener := os.NewFile(fd, "seccomp")
	var supervisor sync.WaitGroup
	supervisor.Go(func() {
		defer timer.Close()
		defer listener.Close()
		runLine(timer, d, func() (uint64, error) { return awaitCall(listener, fd) }, func(id uint64) {
			resume := response{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			_ = ioctl(fd, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&resume)) // fails if the caller was killed
		})
	})
	return func() {
		_ = listener.SetReadDeadline(time.Now())
		supervisor.Wait()
	}, nil
}

// installFilter returns a non-blocking descriptor that reports the thread's suspended fsyncs.
func installFilter() (uintptr, error) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// Without WAIT_KILLABLE_RECV, a signal would restart the call and its delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	if err := unix.SetNonblock(int(fd), true); err != nil {
		_ = unix.Close(int(fd))
		return 0, err
	}
	return fd, nil
}

// awaitCall returns the ID of the next suspended call.
func awaitCall(listener *os.File, fd uintptr) (uint64, error) {
	raw, err := listener.SyscallConn()
	if err != nil {
		return 0, err
	}
	var call notification
	var failed error
	receive := func(fd uintptr) (done bool) {
		for {
			// The ioctl ignores O_NONBLOCK. A signal makes the poll fail or report POLLERR.
			ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
			if _, err := unix.Poll(ready, 0); err == unix.EINTR || ready[0].Revents&unix.POLLERR != 0 {
				continue
			}
			if ready[0].Revents&unix.POLLIN == 0 {
				return false
			}
			failed = ioctl(fd, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call))
			if failed != unix.ENOENT { // otherwise the caller was interrupted
				return true
			}
		}
	}
	for {
		err := raw.Read(receive)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, err
		}
		// If Go's poller saw such a POLLERR, reads fail until the next call arrives.
		if err == nil || receive(fd) {
			return call.id, failed
		}
		time.Sleep(time.Millisecond)
	}
}

func ioctl(fd, request uintptr, argument unsafe.Pointer) error {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(argument)); errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return errno
		}
	}
}
