package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// Without the warning, an operator could not explain delayed confirms.
func TestSlowDiskOperationIsLogged(t *testing.T) {
	var out bytes.Buffer
	n := &Node{log: slog.New(slog.NewTextHandler(&out, nil))}
	n.observeDiskOp(opSync, slowDiskThreshold-1)
	n.observeDiskOp(opSync, 11*time.Second)
	n.wg.Wait()
	if got := out.String(); strings.Count(got, "slow") != 1 || !strings.Contains(got, "took=11s") {
		t.Errorf("%s", got)
	}
}
