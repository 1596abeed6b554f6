package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// reachTimeouts is the number of election timeouts for which a leader waits for answers to
// opProbeMajority. It exceeds the timeout of the voters' probes.
const reachTimeouts = 4

// reach is what a leader knows about a voter's connections to the other voters. A higher value
// makes a better successor.
type reach int

const (
	reachMinority reach = iota - 2 // it has no majority without the leader
	reachFailed                    // the request failed
	reachUnknown                   // it has not answered yet, or its release cannot tell
	reachMajority
)

// rankSuccessors returns the targets of a leadership transfer in the order in which to try them:
// those known to reach a majority without this node first, and then by the length of their logs. It
// leaves out those known not to, which would lose the leadership when this node stops.
func (n *Node) rankSuccessors(ctx context.Context, targets []raft.ServerID) ([]raft.ServerID, error) {
	reaches := n.surveyReach(ctx, targets)
	var ranked []raft.ServerID
	var refused []string
	for _, id := range targets {
		// A leader with missing messages serves no client, so any successor is better.
		if reaches[id] == reachMinority && !n.eligibility.Incomplete.Load() {
			refused = append(refused, "node "+peer.NodeID(string(id)))
		} else {
			ranked = append(ranked, id)
		}
	}
	if len(ranked) == 0 {
		slices.Sort(refused)
		return nil, fmt.Errorf("%s cannot reach a majority without the current leader: check the network and DNS "+
			"between the followers", strings.Join(refused, " and "))
	}
	slices.SortStableFunc(ranked, func(a, b raft.ServerID) int {
		return cmp.Or(cmp.Compare(reaches[b], reaches[a]),
			cmp.Compare(n.transport.FollowerLastIndex(b), n.transport.FollowerLastIndex(a)))
	})
	return ranked, nil
}

// surveyReach asks the other voters whether they reach a majority without this node, and uses at
// most half of ctx's time. It returns nil if too few of them are running to form one, as in a
// cluster of two: every leader then depends on this node.
func (n *Node) surveyReach(ctx context.Context, targets []raft.ServerID) map[raft.ServerID]reach {
	began, limit := time.Now(), reachTimeouts*n.config.Timing.Election
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	type answer struct {
		from  raft.ServerID
		reach reach
	}
	asked := n.respondingVoters()
	answers := make(chan answer, len(asked))
	for _, id := range asked {
		n.spawn(func() { answers <- answer{id, n.askReach(ctx, id)} })
	}
	tick := time.NewTicker(leadershipTick)
	defer tick.Stop()
	reaches := map[raft.ServerID]reach{}
	for {
		running := slices.DeleteFunc(n.respondingVoters(), func(id raft.ServerID) bool { return reaches[id] == reachFailed })
		if len(running) <= len(n.Voters())/2 {
			return nil
		}
		found := slices.ContainsFunc(targets, func(id raft.ServerID) bool { return reaches[id] == reachMajority })
		if len(reaches) == len(asked) || found && time.Since(began) >= targetProbeWait {
			return reaches
		}
		select {
		case a := <-answers:
			reaches[a.from] = a.reach
		case <-tick.C:
		case <-ctx.Done():
			return reaches
		}
	}
}

func (n *Node) askReach(ctx context.Context, id raft.ServerID) reach {
	switch r, err := n.sendRequest(ctx, string(id), request{Op: opProbeMajority}); {
	case err == nil && r.extension.ReachesMajority:
		return reachMajority
	case err == nil:
		return reachMinority
	case r.Error != "" || ctx.Err() != nil: // an older release rejects the request
		return reachUnknown
	}
	return reachFailed
}

// reachesMajorityWithout answers opProbeMajority. It opens new connections, as a new leader must.
func (n *Node) reachesMajorityWithout(leader string) bool {
	voters := n.Voters()
	results := make(chan error, len(voters))
	pending, reached := 0, 1
	for _, s := range voters {
		if s != n.server && s != leader && n.spawn(func() { results <- n.streams.Probe(s) }) {
			pending++
		}
	}
	for ; pending > 0 && reached <= len(voters)/2; pending-- {
		if <-results == nil {
			reached++
		}
	}
	return reached > len(voters)/2
}
