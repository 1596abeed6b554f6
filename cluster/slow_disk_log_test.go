package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/storage"
)

// A slow disk operation must be logged, so that an operator can explain delayed publisher confirms.
func TestSlowDiskOperationIsLogged(t *testing.T) {
	var out bytes.Buffer
	n := &Node{log: slog.New(slog.NewTextHandler(&out, nil))}
	n.observeDiskOp(storage.OpSync, slowDiskThreshold-1)
	n.observeDiskOp(storage.OpSync, 11*time.Second)
	n.wg.Wait()
	if got := out.String(); strings.Count(got, "slow") != 1 || !strings.Contains(got, "took=11s") {
		t.Errorf("want one warning with took=11s, got:\n%s", got)
	}
}
