package pipe

import (
	"context"
	"os"
)

// isPipe reports whether AwaitReader works for f.
func isPipe(f *os.File) bool { return isFIFO(f) }

// AwaitReader waits until everything that was written to a pipe has been read, which is what flushing
// a pipe means on Windows. Only a second interrupt, which ends the process, stops the wait.
func AwaitReader(_ context.Context, f *os.File) error {
	return f.Sync()
}
