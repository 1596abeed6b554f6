package failover

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestEveryThreadOfANodeHasSlack: the runtime's own threads too, which are there before the program's code.
func TestEveryThreadOfANodeHasSlack(t *testing.T) {
	node := startCluster(t, 1).Leader()
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", node.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		text, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if errors.Is(err, os.ErrPermission) {
			t.Skip("the kernel shows that to root only")
		}
		if errors.Is(err, os.ErrNotExist) {
			continue // it has ended
		}
		if slack, err := strconv.Atoi(strings.TrimSpace(string(text))); time.Duration(slack) < time.Millisecond || err != nil {
			t.Errorf("thread %s has a slack of %q ns, %v", thread.Name(), text, err)
		}
	}
}
