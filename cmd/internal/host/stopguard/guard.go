// Package stopguard delays the stop of a node while the cluster's majority needs that node.
//
// A guard runs beside the node, before a service manager sends SIGTERM. Guards that run at the same
// time could all pass and so end the majority, or could wait for each other. Each therefore announces
// itself to its node, which reports that to the others as native.MemberStatus.Stop:
//
//   - A guard counts on no voter that is silent or drained, or whose guard has passed.
//   - It does not count on a waiting voter whose ID sorts after its own, so that one goes first.
//   - If all voters are stopping at the same moment, the whole cluster is being stopped, and all guards
//     soon pass.
package stopguard

import (
	"context"
	"errors"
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

// ErrNoLeader means that the majority is already lost, so the guard cannot tell that a stop is safe.
var ErrNoLeader = errors.New("the cluster has no leader, so there is no majority to keep")

// AnnouncePath returns the route whose PUT gives a node a value of native.MemberStatus.Stop.
func AnnouncePath(state string) string { return "/v1/cluster/stop?state=" + state }

// A Guard watches one node.
type Guard struct {
	// Status returns the cluster's status as the node sees it.
	Status func(context.Context) (native.ClusterStatus, error)
	// Announce sends the request of AnnouncePath to the node.
	Announce func(ctx context.Context, state string) error
	// Port is a Port, except in tests. Probe is called concurrently.
	Port interface {
		Open(self native.MemberStatus) (stop func(), err error)
		Probe(context.Context, native.MemberStatus) bool
	}
	// Report receives each new reason to wait.
	Report func(reason string)
	// Delay is the least time that Wait takes. Guards that start together see each other meanwhile.
	Delay time.Duration
	// MaxWait limits the wait after Delay.
	MaxWait time.Duration
	// FailIfRestStop makes Wait fail soon if every running voter is stopping while another is silent, so that
	// removing a whole cluster does not take MaxWait. The guard cannot know that the silent one should stop.
	FailIfRestStop bool
}

// Wait returns nil once the node may stop: the other voters that are healthy and caught up form a
// majority, the cluster is too small to have a voter to spare, or all of it is stopping. It fails if
// it cannot tell, or after MaxWait.
func (g Guard) Wait(ctx context.Context) error {
	w := watch{Guard: g, peers: map[string]peer{}}
	err := w.wait(ctx)
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastAnswerTime)
	defer cancel()
	// If this fails, the last announcement expires.
	if err == nil {
		_ = g.Announce(ending, native.StopImminent)
	} else {
		_ = g.Announce(ending, native.StopNone)
	}
	if w.closePort != nil {
		w.closePort()
	}
	return err
}

// A watch is one run of a guard.
type watch struct {
	Guard
	closePort    func() // nil while the port is closed
	status       native.ClusterStatus
	peers        map[string]peer // by node ID
	allStopping  bool            // all voters were stopping at one moment, and none has withdrawn or restarted
	restStopping bool            // all voters that answer are stopping
	target       uint64          // the index that a voter must have applied
	targetSet    time.Time
}

// peer is what a watch knows of another member's guard.
type peer struct {
	stop   string // as in native.MemberStatus; StopImminent lasts as long as the node if the guard was seen
	probed bool   // the guard was seen on the port
}

func (p peer) isStopping() bool { return p.stop == native.StopWaiting || p.stop == native.StopImminent }

func (w *watch) wait(ctx context.Context) error {
	began := time.Now()
	var pointlessSince time.Time // zero while waiting helps
	for reported := ""; ; {
		asking, cancel := context.WithTimeout(ctx, min(statusTimeout, w.Delay+w.MaxWait+lastAnswerTime-time.Since(began)))
		err := w.update(asking)
		cancel()
		if err == nil && w.status.Leader != "" && !w.allStopping && !(w.restStopping && w.FailIfRestStop) {
			pointlessSince = time.Time{}
		} else if pointlessSince.IsZero() {
			pointlessSince = time.Now()
		}
		if waited := time.Since(began) - w.Delay; waited >= 0 {
			reason, settled := w.reasonToWait(), !pointlessSince.IsZero() && time.Since(pointlessSince) >= settleTime
			if err != nil {
				reason = err.Error()
			}
			switch {
			case reason == "", settled && (err != nil || w.allStopping):
				return err
			case settled && w.status.Leader == "":
				return ErrNoLeader
			case settled:
				return fmt.Errorf("gave up, because all running nodes are stopping: %s", reason)
			case waited >= w.MaxWait:
				return fmt.Errorf("gave up after %v: %s", w.MaxWait, reason)
			case reason != reported:
				reported = reason
				w.Report(reason)
			}
		}
		if !poll.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// update announces this guard, and then looks for the others. In that order, at least one of two
// guards sees the other.
func (w *watch) update(ctx context.Context) error {
	refusal := w.Announce(ctx, native.StopWaiting)
	status, err := w.Status(ctx)
	if err != nil {
		return err
	}
	if time.Since(w.targetSet) > catchUpTime {
		earlier := w.status
		if w.targetSet.IsZero() {
			earlier = status
		}
		w.target, w.targetSet = 0, time.Now()
		for _, m := range earlier.Members {
			w.target = max(w.target, m.StateHashIndex)
		}
	}
	w.status = status
	if err := w.usePort(ctx, refusal); err != nil {
		return err
	}
	w.updatePeers(ctx)
	return nil
}

// usePort opens the port if a guard could not otherwise see this one. It fails if the node has refused
// the announcement, and the port cannot be reached either.
func (w *watch) usePort(ctx context.Context, refusal error) error {
	members := w.status.Members
	i := slices.IndexFunc(members, func(m native.MemberStatus) bool { return m.ID == w.status.NodeID })
	if i < 0 || len(members) < 3 {
		return nil
	}
	isOld := func(m native.MemberStatus) bool { return m.State != native.StateUnreachable && m.Stop == "" }
	if w.closePort == nil && (refusal != nil || slices.ContainsFunc(members, isOld)) {
		var err error
		if w.closePort, err = w.Port.Open(members[i]); err != nil {
			return fmt.Errorf("other nodes cannot see that this one is about to stop: %w", err)
		}
	}
	if refusal != nil && !w.Port.Probe(ctx, members[i]) {
		return fmt.Errorf("other nodes cannot see that this one is about to stop: %w", refusal)
	}
	return nil
}

func (w *watch) updatePeers(ctx context.Context) {
	peers := make([]peer, len(w.status.Members))
	var probes sync.WaitGroup
	for i, m := range w.status.Members {
		if m.ID != w.status.NodeID && m.State != native.StateUnreachable {
			probes.Go(func() { peers[i] = w.observe(ctx, m) })
		}
	}
	probes.Wait()
	silent, staying := false, false
	for i, m := range w.status.Members {
		w.peers[m.ID] = peers[i]
		if m.ID != w.status.NodeID && m.State != native.StateNonvoter {
			silent = silent || m.State == native.StateUnreachable
			staying = staying || m.State != native.StateUnreachable && !peers[i].isStopping()
		}
	}
	w.allStopping, w.restStopping = !staying && (w.allStopping || !silent), !staying
}

// observe returns what is known of a reachable member now.
func (w *watch) observe(ctx context.Context, m native.MemberStatus) peer {
	switch before, now := w.peers[m.ID], (peer{stop: m.Stop}); {
	case now.isStopping():
		return now
	case w.Port.Probe(ctx, m):
		return peer{native.StopWaiting, true}
	case before.probed, before.isStopping() && m.Stop != native.StopNone: // a node outlives its guard
		return peer{native.StopImminent, before.probed}
	default:
		return now
	}
}

// reasonToWait returns "" if the node may stop.
func (w *watch) reasonToWait() string {
	var problems []string
	voters, selfVotes := 0, false
	for _, m := range w.status.Members {
		if m.State == native.StateNonvoter {
			continue
		}
		voters++
		if m.ID == w.status.NodeID {
			selfVotes = true
			continue
		}
		switch stop := w.peers[m.ID].stop; {
		case m.Unavailable() != "":
			problems = append(problems, m.ID+" "+m.Unavailable())
		case stop == native.StopImminent:
			problems = append(problems, m.ID+" stops first, unless it is revived")
		case stop == native.StopWaiting && m.ID > w.status.NodeID:
			problems = append(problems, m.ID+" stops first")
		case stop == native.StopDrained:
			problems = append(problems, m.ID+" is drained")
		case m.StateHashIndex < w.target:
			problems = append(problems, m.ID+" is catching up")
		}
	}
	switch {
	case !selfVotes || len(w.status.Members) < 3:
		return ""
	case w.status.Leader == "":
		return "no leader is known"
	case voters-1-len(problems) > voters/2:
		return ""
	case voters < 3:
		problems = append(problems, "a new node does not vote yet")
	}
	return "the cluster would have no majority without this node: " + strings.Join(problems, ", ")
}
