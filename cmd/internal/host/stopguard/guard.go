// Package stopguard delays the stop of a node while the cluster's majority needs that node.
//
// A guard runs beside the node, before a service manager sends SIGTERM. Guards that run at the same
// time could all pass and so end the majority, or could wait for each other. Each therefore announces
// itself on a port, and looks for the guards of the other voters:
//
//   - A guard does not count on a stopping voter whose ID sorts after its own, so that one goes first.
//   - If every running voter is stopping, the whole cluster is being stopped, and all guards soon end.
package stopguard

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	pollInterval = 500 * time.Millisecond
	// Under load every follower trails the leader. One counts as caught up if it has applied what
	// any member had applied up to catchUpTime earlier.
	catchUpTime = 2 * time.Second
	// settleTime is how long waiting must seem pointless before a guard ends. An election or a member
	// that is briefly silent makes it seem so too.
	settleTime = 10 * time.Second
	// statusTimeout is long, because the majority may need a node on an overloaded host.
	statusTimeout = 30 * time.Second
	// lastAnswerTime limits how far a request may run past Guard.MaxWait.
	lastAnswerTime = 4 * time.Second
)

// A Guard watches one node.
type Guard struct {
	// Status returns the cluster's status as the node sees it.
	Status func(context.Context) (native.ClusterStatus, error)
	// IsStopping reports whether another member's guard is running. It is called concurrently.
	IsStopping func(context.Context, native.MemberStatus) bool
	// Report receives each new reason to wait.
	Report func(reason string)
	// Delay is the least time that Wait takes. It must be long enough for a node to stop, or the guard
	// may count on a voter whose guard has just passed.
	Delay time.Duration
	// MaxWait limits the wait after Delay.
	MaxWait time.Duration
}

// Wait returns nil once the node may stop: the other voters that are healthy and caught up form a
// majority, or waiting could not preserve one. It fails if it cannot tell, or after MaxWait.
func (g Guard) Wait(ctx context.Context) error {
	began := time.Now()
	v := view{stopping: map[string]bool{}}
	var pointlessSince time.Time // zero while waiting helps
	for reported := ""; ; {
		asking, cancel := context.WithTimeout(ctx, min(statusTimeout, g.Delay+g.MaxWait+lastAnswerTime-time.Since(began)))
		status, err := g.Status(asking)
		cancel()
		if err == nil {
			v.update(ctx, status, g.IsStopping)
		}
		if err == nil && v.waitingHelps() {
			pointlessSince = time.Time{}
		} else if pointlessSince.IsZero() {
			pointlessSince = time.Now()
		}
		if waited := time.Since(began) - g.Delay; waited >= 0 {
			reason := v.reasonToWait()
			if err != nil {
				reason = err.Error()
			}
			switch {
			case reason == "" || !pointlessSince.IsZero() && time.Since(pointlessSince) >= settleTime:
				return err
			case waited >= g.MaxWait:
				return fmt.Errorf("gave up after %v: %s", g.MaxWait, reason)
			case reason != reported:
				reported = reason
				g.Report(reason)
			}
		}
		if !poll.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// A view is what a guard knows of the cluster.
type view struct {
	status native.ClusterStatus
	// stopping holds the IDs of the members whose guard was seen. A node outlives its guard, so an ID
	// stays until the member is unreachable.
	stopping  map[string]bool
	target    uint64 // the index that a voter must have applied
	targetSet time.Time
}

func (v *view) update(ctx context.Context, status native.ClusterStatus, isStopping func(context.Context, native.MemberStatus) bool) {
	if time.Since(v.targetSet) > catchUpTime {
		earlier := v.status
		if v.targetSet.IsZero() {
			earlier = status
		}
		v.target, v.targetSet = 0, time.Now()
		for _, m := range earlier.Members {
			v.target = max(v.target, m.StateHashIndex)
		}
	}
	v.status = status

	stopping := make([]bool, len(status.Members))
	var probes sync.WaitGroup
	for i, m := range status.Members {
		if m.ID != status.NodeID && m.State != native.StateUnreachable {
			probes.Go(func() { stopping[i] = v.stopping[m.ID] || isStopping(ctx, m) })
		}
	}
	probes.Wait()
	for i, m := range status.Members {
		v.stopping[m.ID] = stopping[i]
	}
}

// waitingHelps reports whether there is a leader, and another voter that will keep running.
func (v *view) waitingHelps() bool {
	return v.status.Leader != "" && slices.ContainsFunc(v.status.Members, func(m native.MemberStatus) bool {
		return m.ID != v.status.NodeID && m.State != native.StateNonvoter && m.State != native.StateUnreachable && !v.stopping[m.ID]
	})
}

// reasonToWait returns "" if the node may stop.
func (v *view) reasonToWait() string {
	var problems []string
	voters, selfVotes := 0, false
	for _, m := range v.status.Members {
		if m.State == native.StateNonvoter {
			continue
		}
		voters++
		if m.ID == v.status.NodeID {
			selfVotes = true
			continue
		}
		switch {
		case m.Unavailable() != "":
			problems = append(problems, m.ID+" "+m.Unavailable())
		case v.stopping[m.ID] && m.ID > v.status.NodeID:
			problems = append(problems, m.ID+" stops first")
		case m.StateHashIndex < v.target:
			problems = append(problems, m.ID+" is catching up")
		}
	}
	switch {
	case !selfVotes || voters < 3:
		return ""
	case v.status.Leader == "":
		return "no leader is known"
	case voters-1-len(problems) > voters/2:
		return ""
	}
	return "the cluster would have no majority without this node: " + strings.Join(problems, ", ")
}
