package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// failingOutput fails every write.
type failingOutput struct{ err error }

func (f failingOutput) Write([]byte) (int, error) { return 0, f.err }

// The queue drops a message at its first failed delivery.
func TestUnprintedMessagesUseNoAttempt(t *testing.T) {
	t.Setenv("WARREN_SERVERS", startNode(t, anyPorts(t.TempDir())...).native)
	warren(t, "", words("declare queue q --durable --argument x-delivery-limit=0")...)
	const total = 100
	bodies := strings.Repeat(strings.Repeat("x", 100)+"\n", total)
	warren(t, bodies, words("publish '' q")...)
	for _, line := range []string{"consume q --wait 10s", "consume q --count 5 --wait 10s",
		"consume q --requeue --wait 10s", "get q"} {
		for failure, want := range map[syscall.Errno]int{syscall.ENOSPC: 1, syscall.EPIPE: exitPipeClosed} {
			var message strings.Builder
			status := Main(words(line), Streams{Out: failingOutput{failure}, Err: &message})
			if status != want || (message.Len() == 0) != (failure == syscall.EPIPE) {
				t.Errorf("%s, %v: got status %d and message %q", line, failure, status, &message)
			}
		}
	}
	if got := warren(t, "", words("consume q --count 100 --wait 10s")...); got != bodies {
		t.Errorf("got %d messages, want %d", strings.Count(got, "\n"), total)
	}
}

func TestGetWritesTheExactBody(t *testing.T) {
	nodeWithQueue(t)
	for _, body := range []string{"\x00\xff no line break", "line\n"} {
		warren(t, "", "publish", "", "q", "--file", secretFile(t, body))
		out, err := os.Create(filepath.Join(t.TempDir(), "body"))
		must(t, err)
		if failure, status := runWithOutput(out, "get q"); status != 0 {
			t.Fatalf("got status %d: %s", status, failure)
		}
		must(t, out.Close())
		if got, err := os.ReadFile(out.Name()); string(got) != body {
			t.Errorf("got %q and %v, want %q", got, err, body)
		}
	}
}
