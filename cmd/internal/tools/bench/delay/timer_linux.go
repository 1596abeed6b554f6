package delay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Timer lets one goroutine sleep precisely. Go's own timers fire up to 1 ms late in an idle process.
type Timer struct {
	fd   int
	file *os.File
}

// NewTimer returns a timer, which must be closed.
func NewTimer() (*Timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &Timer{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

// SleepUntil returns when the due time has passed.
func (t *Timer) SleepUntil(due time.Time) {
	left := time.Until(due)
	if left > 0 && unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil) == nil {
		var expirations [8]byte
		_, _ = t.file.Read(expirations[:])
	}
	time.Sleep(time.Until(due)) // returns at once unless a call above failed
}

// Close releases the timer.
func (t *Timer) Close() { _ = t.file.Close() }
