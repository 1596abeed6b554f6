package members

import (
	"context"
	"time"
)

// appliedInterval is the pause between the polls of AwaitApplied.
const appliedInterval = 25 * time.Millisecond

// AwaitApplied waits up to statusTimeout for every member to apply the log up to index. It returns
// the IDs of the members that have not confirmed that.
func AwaitApplied(ctx context.Context, node Node, index uint64) (missing []string) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	confirmed := map[string]bool{}
	for {
		for _, m := range node.Status(ctx) {
			confirmed[m.Server] = confirmed[m.Server] || m.Reachable && m.AppliedIndex >= index
		}
		missing = nil
		for _, m := range node.Members() {
			if !confirmed[m.Server] {
				missing = append(missing, m.NodeID)
			}
		}
		if missing == nil {
			return nil
		}
		select {
		case <-time.After(appliedInterval):
		case <-ctx.Done():
			return missing
		}
	}
}
