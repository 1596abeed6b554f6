package simulation

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
)

// keptEvents returns an event log that is saved to a file if the test fails. A seed does not fix
// goroutine scheduling, so another run may not repeat the failure.
func keptEvents(t *testing.T) io.Writer {
	var log bytes.Buffer
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		f, err := os.CreateTemp("", "warren-events-*.log")
		if err == nil {
			_, err = log.WriteTo(f)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Errorf("save the events: %v", err)
			return
		}
		t.Logf("the events of the failed run are in %s", f.Name())
	})
	return &log
}
