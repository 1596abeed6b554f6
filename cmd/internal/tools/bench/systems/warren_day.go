package systems

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// IsWarren implements bench.DayCluster.
func (c *Cluster) IsWarren() bool { return len(c.HTTP) > 0 }

// Backup implements bench.DayCluster.
func (c *Cluster) Backup(ctx context.Context, node int) error {
	command := exec.CommandContext(ctx, c.nodes[node].Path, "backup", "--to", "-", "--http", c.HTTP[node])
	var messages bytes.Buffer
	command.Stderr = &messages
	command.Env = []string{"HOME=" + c.dir} // hides the user's settings and credentials
	if err := command.Run(); err != nil {
		return fmt.Errorf("warren backup: %w: %s", err, bytes.TrimSpace(messages.Bytes()))
	}
	return nil
}

// SetTrashTime implements bench.DayCluster.
func (c *Cluster) SetTrashTime(ctx context.Context, leader int, d time.Duration) error {
	const path = "/api/vhosts/%2F"
	vhost, err := c.request(ctx, leader, http.MethodGet, path, "")
	if err == nil && strings.Contains(vhost, `"trash_ms"`) {
		_, err = c.request(ctx, leader, http.MethodPut, path, fmt.Sprintf(`{"trash_ms": %d}`, d.Milliseconds()))
	}
	return err
}

// awaitInstall waits until a Warren node that has just started has applied what the others had
// applied a moment before. It fails if the node did not need a snapshot for that.
func (c *Cluster) awaitInstall(ctx context.Context, node int) error {
	const applied = "warren_raft_applied_index"
	var target float64
	err := poll.Until(ctx, 250*time.Millisecond, func() error {
		previous := target
		var err error
		target, err = c.Metric(ctx, (node+1)%len(c.HTTP), applied)
		if err != nil {
			return err
		}
		index, err := c.Metric(ctx, node, applied)
		if err == nil && (previous == 0 || index < previous) {
			err = fmt.Errorf("%s has applied only %.0f of %.0f entries", c.nodes[node].Name, index, target)
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.checkSnapshotSent(c.nodes[node].Name)
}

// checkSnapshotSent searches the nodes' logs, because no metric counts the transfers of snapshots.
func (c *Cluster) checkSnapshotSent(follower string) error {
	sent := regexp.MustCompile(`"sending a snapshot".*follower\W+` + follower + `\b`)
	for _, p := range c.nodes {
		log, err := os.ReadFile(p.Log())
		if err != nil || sent.Match(log) {
			return err
		}
	}
	return fmt.Errorf("%s caught up, but no node logged that it sent a snapshot", follower)
}
