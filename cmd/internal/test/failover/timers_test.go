//go:build processes

package failover

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// Every thread of a node has a timer slack of at least 1 ms, including the threads that the Go
// runtime starts before main.
func TestEveryThreadHasTimerSlack(t *testing.T) {
	node := startCluster(t, 1).Leader()
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", node.process.PID()))
	proctest.Must(t, err)
	for _, thread := range threads {
		text, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if errors.Is(err, os.ErrPermission) {
			t.Skip("reading timerslack_ns requires root")
		}
		if errors.Is(err, os.ErrNotExist) {
			continue // the thread has exited
		}
		if slack, err := strconv.Atoi(strings.TrimSpace(string(text))); time.Duration(slack) < time.Millisecond || err != nil {
			t.Errorf("thread %s has timer slack %q ns, want at least 1 ms (%v)", thread.Name(), text, err)
		}
	}
}
