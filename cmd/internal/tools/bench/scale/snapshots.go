package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// No request makes a node take a snapshot. So unroutable messages fill the log to just below
// --snapshot-log-bytes, and one more, within the measurement, crosses that limit.
const (
	defaultSnapshotBytes = 64 << 20
	minSnapshotBytes     = 1 << 20
	paddingBytes         = 256 << 10 // body size of those messages
)

// smallQueues has N queues with one 100-byte message each.
var smallQueues = fixture{flags: settings.snapshotFlags, setup: (*cluster).createSmallQueues, cases: []benchCase{
	{"snapshot-first", "the first snapshot of N queues with one 100-byte message each", (*cluster).snapshot},
	{"snapshot-unchanged", "each of the next two snapshots", (*cluster).snapshotUnchanged},
	{"restart", "starting all nodes from such a snapshot", (*cluster).restart},
}}

// snapshotBytes returns the amount of log between two snapshots, which exceeds that of any setup.
// At the default size it is Warren's default.
func (s settings) snapshotBytes() int {
	return max(minSnapshotBytes, int(int64(s.size)*defaultSnapshotBytes/defaultSize))
}

func (s settings) snapshotFlags() []string {
	// A threshold for free disk space would cap the amount of log.
	return []string{"--snapshot-log-bytes", strconv.Itoa(s.snapshotBytes()), "--min-disk-free", "0"}
}

// snapshotHistory describes the last snapshot that the benchmark knows of.
type snapshotHistory struct {
	caused   int                 // number of snapshots that the benchmark has caused
	logBytes int                 // size of all log entries before it
	names    [clusterSize]string // its directory on each node; "" if there is none
}

// awaitSnapshots waits until every node has a snapshot after the last known one, and records it.
func (c *cluster) awaitSnapshots(ctx context.Context) error {
	return eventually(ctx, func() error {
		names, err := c.newestSnapshots()
		if err != nil {
			return err
		}
		for node, name := range names {
			if name == c.snapshots.names[node] {
				return fmt.Errorf("node %d has no new snapshot", node+1)
			}
		}
		c.snapshots.names = names
		return nil
	})
}

func (c *cluster) createSmallQueues(ctx context.Context) error {
	if err := c.declareQueues(ctx); err != nil {
		return err
	}
	return c.fillQueues(ctx, 0, c.n)
}

func (c *cluster) dataDir(node int) string {
	return filepath.Join(c.nodes.Processes()[node].Dir, "data")
}

// newestSnapshots returns the name of each node's newest complete snapshot.
func (c *cluster) newestSnapshots() (names [clusterSize]string, err error) {
	for node := range names {
		entries, err := os.ReadDir(filepath.Join(c.dataDir(node), "snapshots"))
		if err != nil {
			return names, err
		}
		var newest time.Time
		for _, e := range entries {
			// An error means that the snapshot has just been deleted.
			meta, err := os.Stat(filepath.Join(c.dataDir(node), "snapshots", e.Name(), "meta"))
			if err == nil && !strings.HasSuffix(e.Name(), ".tmp") && meta.ModTime().After(newest) {
				names[node], newest = e.Name(), meta.ModTime()
			}
		}
	}
	return names, nil
}

// logBytes returns the size of all log entries since the nodes started.
func (c *cluster) logBytes(ctx context.Context) (sum int, err error) {
	for node := range clusterSize {
		proposed, err := c.metric(ctx, node, "warren_entry_bytes_total")
		if err != nil {
			return 0, err
		}
		sum += proposed
	}
	return sum, nil
}

// pad adds about the given number of bytes to the log, and changes no queue.
func (c *cluster) pad(ctx context.Context, bytes int) error {
	body := make([]byte, paddingBytes)
	for ; bytes > 0; bytes -= paddingBytes {
		m := client.Message{Body: body[:min(bytes, paddingBytes)], AllowUnroutable: true}
		if _, err := c.ch.Publish(ctx, "", "no such queue", m); err != nil {
			return err
		}
	}
	return nil
}

// snapshot measures one snapshot on every node.
func (c *cluster) snapshot(ctx context.Context) (sample, error) {
	written, err := c.logBytes(ctx)
	if err != nil {
		return sample{}, err
	}
	last := c.snapshots
	due := last.logBytes + c.snapshotBytes()
	if err := c.pad(ctx, due-written-paddingBytes/2); err != nil {
		return sample{}, err
	}
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		if names, err := c.newestSnapshots(); err != nil || names != last.names {
			return errors.Join(err, errors.New("a node took a snapshot before it was due; try a smaller -size"))
		}
		if err := c.pad(ctx, paddingBytes); err != nil {
			return err
		}
		return c.awaitSnapshots(ctx)
	})
	if err != nil {
		return s, err
	}
	c.snapshots.caused++
	c.snapshots.logBytes = due + paddingBytes/2
	stored, err := c.storage(ctx, c.leader)
	s.note = fmt.Sprintf("%d file names and %s MiB on a node, without the log", stored.names, mebibytes(stored.bytes))
	return s, err
}

// ensureSnapshot takes the first snapshot unless an earlier case has.
func (c *cluster) ensureSnapshot(ctx context.Context) (err error) {
	if c.snapshots.caused == 0 {
		_, err = c.snapshot(ctx)
	}
	return err
}

// snapshotUnchanged takes two snapshots, because only the second one replaces a retained snapshot
// of the same queues.
func (c *cluster) snapshotUnchanged(ctx context.Context) (sample, error) {
	if err := c.ensureSnapshot(ctx); err != nil {
		return sample{}, err
	}
	second, err := c.snapshot(ctx)
	if err != nil {
		return second, err
	}
	third, err := c.snapshot(ctx)
	return combine(second, third), err
}

// restart measures the new processes from their start until they are healthy and idle. There is no
// probe, since no client is served meanwhile.
func (c *cluster) restart(ctx context.Context) (s sample, err error) {
	if err := c.ensureSnapshot(ctx); err != nil {
		return s, err
	}
	c.disconnect()
	c.nodes.StopAll()
	began := time.Now()
	if err := c.nodes.StartAll(); err != nil {
		return s, err
	}
	if err := inOrder(ctx, c.awaitReady, c.connect, c.findLeader); err != nil {
		return s, err
	}
	s.elapsed = time.Since(began)
	errSettle := c.settle(ctx, new(probe))
	total, errUsage := usage.Of(c.pids())
	s.cpu = total.CPU
	if err := errors.Join(errSettle, errUsage, c.readPeaks(&s, [clusterSize]int64{})); err != nil {
		return s, err
	}
	return s, c.forEach(ctx, c.n, func(ch *client.Channel, i int) error { return expectBody(ctx, ch, i) })
}

func (c *cluster) awaitReady(ctx context.Context) error {
	for node := range clusterSize {
		if err := eventually(ctx, func() error { return c.request(ctx, node, http.MethodGet, "/healthz/ready", nil) }); err != nil {
			return err
		}
	}
	return nil
}

// diskUse is the size of a directory tree.
type diskUse struct {
	names int   // of files and directories
	bytes int64 // allocated on disk; a file with several names counts once
}

// storage returns the size of a node's data without the Raft log, which holds the padding.
func (c *cluster) storage(ctx context.Context, node int) (use diskUse, err error) {
	log := filepath.Join(c.dataDir(node), "log")
	err = eventually(ctx, func() error { // fails if the node deletes a file meanwhile
		use = diskUse{}
		seen := map[uint64]bool{}
		return filepath.WalkDir(c.dataDir(node), func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if path == log {
				return filepath.SkipDir
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			use.names++
			if inode, bytes := allocation(info); !seen[inode] {
				seen[inode] = true
				use.bytes += bytes
			}
			return nil
		})
	})
	return use, err
}
