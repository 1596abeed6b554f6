package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/client"
)

type clusterTransferLeader struct {
	target
	Node string `arg:"" optional:"" help:"ID of the new leader (default: the most up-to-date follower)."`
}

// Run asks the leader over HTTP to transfer its leadership, and prints the new leader.
func (t *clusterTransferLeader) Run(ctx context.Context, std Streams) error {
	var leader string
	err := t.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		status, err := conn.ClusterStatus(ctx)
		if err == nil {
			leader, err = t.leaderHTTP(ctx, status)
		}
		return err
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"node": t.Node}) // encoding strings cannot fail
	var response bytes.Buffer
	if err := t.changeCluster(ctx, leader, http.MethodPost, "/v1/cluster/transfer-leader", bytes.NewReader(body), &response); err != nil {
		return err
	}
	var result struct {
		Leader, Previous string
		Term             uint64
	}
	if err := json.Unmarshal(response.Bytes(), &result); err != nil {
		return fmt.Errorf("invalid response from the leader at %s: %w", leader, err)
	}
	if result.Leader == result.Previous {
		return printLine(std.Out, "%s already leads in term %d", result.Leader, result.Term)
	}
	return printLine(std.Out, "%s leads in term %d (was %s)", result.Leader, result.Term, result.Previous)
}
