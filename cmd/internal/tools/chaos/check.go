package chaos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// drainTimeout limits each wait in the final checks of a run, such as for empty queues or for equal
// state hashes.
const drainTimeout = 60 * time.Second

// openSession opens a session for a check. It fails if no node accepts one within drainTimeout.
func (r *run) openSession(ctx context.Context, name string) (clients.Session, error) {
	openCtx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	s, err := r.protocols[0].Open(openCtx, name, nil)
	if err != nil {
		return nil, fmt.Errorf("no node accepts clients: %w", err)
	}
	return s, nil
}

// awaitDrained waits until the queues are empty and every confirmed message has been delivered.
func (r *run) awaitDrained(ctx context.Context) error {
	s, err := r.openSession(ctx, "drain")
	if err != nil {
		return err
	}
	defer func() { s.Close(ctx) }()
	return await(ctx, drainTimeout, "all queues to be drained", func(ctx context.Context) error {
		for _, p := range r.queues {
			left, done, err := s.DeclareQueue(ctx, clients.Queue{Name: p.name, Arguments: p.arguments})
			if err == nil && !done { // the connection may have been lost
				if next, err := r.protocols[0].Open(ctx, "drain", nil); err == nil {
					s.Close(ctx)
					s = next
				}
			}
			if err != nil || !done || left > 0 {
				return fmt.Errorf("queue %s has %d messages (%w)", p.name, left, err)
			}
		}
		for q, missing := range r.history.Missing() {
			return fmt.Errorf("%d confirmed messages of queue %s were not delivered", missing, q)
		}
		return nil
	})
}

// compareStateHashes waits until all nodes have applied the same index and compares their state
// hashes.
func (r *run) compareStateHashes(ctx context.Context) error {
	var mismatch error
	err := await(ctx, drainTimeout, "all nodes to reach the same index", func(ctx context.Context) error {
		leader := r.cluster.leader(ctx)
		if leader < 0 {
			return errors.New("no leader")
		}
		s, err := r.cluster.status(ctx, leader)
		if err != nil {
			return err
		}
		first := s.Members[0]
		for _, m := range s.Members {
			if m.StateHashIndex != first.StateHashIndex || m.StateHashIndex == 0 {
				return fmt.Errorf("%s is at index %d, %s at index %d", first.ID, first.StateHashIndex, m.ID, m.StateHashIndex)
			}
			if m.StateHash != first.StateHash {
				mismatch = fmt.Errorf("state hashes differ at index %d: %s has %s, %s has %s", m.StateHashIndex, first.ID, first.StateHash, m.ID, m.StateHash)
			}
		}
		return nil
	})
	return errors.Join(mismatch, err)
}

// divergenceLine matches the log line with which a node reports that replicas have diverged.
var divergenceLine = regexp.MustCompile(`level=ERROR msg="[^"]*\bdiffer`)

// checkLogsForDivergence reports each divergence in the nodes' logs as a violation. Nodes repair a
// diverged state, so the final comparison of hashes would miss it.
func (r *run) checkLogsForDivergence() error {
	for _, n := range r.cluster.nodes {
		f, err := os.Open(n.Log())
		if err != nil {
			return err
		}
		defer f.Close()
		lines := bufio.NewReader(f)
		for err == nil {
			var line []byte // a whole line, or a fragment of a very long one
			if line, _, err = lines.ReadLine(); divergenceLine.Match(line) {
				r.history.Violation("%s logged: %s", n.Name, line)
			}
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
	}
	return nil
}

// resources is a node's number of goroutines and open files, and its resident memory in bytes.
type resources struct{ goroutines, files, memory float64 }

// leakTolerance is how far a node's resource use may grow between the start and the end of a run,
// both measured with no clients connected. It allows 32 small files for each queue or stream that
// retains messages, because every restart of a node creates new files.
var leakTolerance = resources{goroutines: 40, files: 40 + 6*32, memory: memoryFactor * 300 << 20}

func (c *cluster) resources(ctx context.Context, i int) (r resources, err error) {
	body, err := c.get(ctx, i, "/metrics")
	if err != nil {
		return r, err
	}
	for line := range bytes.Lines(body) {
		name, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		into := map[string]*float64{"go_goroutines": &r.goroutines, "process_open_fds": &r.files, "process_resident_memory_bytes": &r.memory}[string(name)]
		if into == nil {
			continue
		}
		if *into, err = strconv.ParseFloat(string(value), 64); err != nil {
			return r, err
		}
	}
	return r, nil
}

// awaitResourcesReleased waits until every node's resource use is within leakTolerance of before.
func (r *run) awaitResourcesReleased(ctx context.Context, before resources) error {
	return await(ctx, drainTimeout, "goroutines, open files and memory to return to their initial levels", func(ctx context.Context) error {
		for i, n := range r.cluster.nodes {
			now, err := r.cluster.resources(ctx, i)
			if err != nil {
				return err
			}
			if now.goroutines > before.goroutines+leakTolerance.goroutines || now.files > before.files+leakTolerance.files || now.memory > before.memory+leakTolerance.memory {
				return fmt.Errorf("%s has %.0f goroutines (was %.0f), %.0f open files (was %.0f) and %.0f MiB of memory (was %.0f)", n.id,
					now.goroutines, before.goroutines, now.files, before.files, now.memory/(1<<20), before.memory/(1<<20))
			}
		}
		return nil
	})
}
