//go:build unix

package pipe

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"
)

const (
	// No system call waits for a pipe to be empty, so AwaitReader polls. Within these limits, it pauses
	// for a quarter of the time that it has waited.
	minPause = 5 * time.Microsecond
	maxPause = 20 * time.Millisecond

	// readerGrace is how long an interrupted command still waits for its reader. A message that is
	// read later is also back in its queue.
	readerGrace = time.Second
)

// AwaitReader waits until everything that was written to a pipe has been read. It returns
// EPIPE if the reader exits first, and ErrUnread if ctx ends first.
func AwaitReader(ctx context.Context, f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	began := time.Now()
	for uninterrupted := began; time.Since(uninterrupted) < readerGrace || ctx.Err() == nil; {
		var empty bool
		pause := min(max(time.Since(began)/4, minPause), maxPause)
		if failed := raw.Control(func(fd uintptr) { empty, err = pollPipe(int(fd), pause) }); failed != nil {
			return failed
		}
		switch {
		case err != nil && !errors.Is(err, syscall.EINTR):
			return err
		case err == nil && empty:
			return nil
		case ctx.Err() == nil:
			uninterrupted = time.Now()
		}
	}
	return ErrUnread
}
