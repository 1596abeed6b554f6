package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

type cluster struct {
	Status clusterStatus `cmd:"" help:"Who is a member, who leads, how far each node is."`
	Remove clusterRemove `cmd:"" help:"Take a dead node out of the cluster for good, so that it no longer counts towards the majority."`
}

type clusterStatus struct {
	target
	JSON bool `name:"json" help:"What GET /v1/cluster answers, instead of a table."`
}

// answerWithin is for how long nodes are asked when nobody leads, above what one takes to ask all others.
const answerWithin = 4 * time.Second

// Run shows the cluster as the leader knows it. When nobody leads it shows what the nodes know that answer, and fails with
// what is to be done.
func (s *clusterStatus) Run(ctx context.Context, std Streams) error {
	var status native.ClusterStatus
	err := s.with(ctx, func(ctx context.Context, conn *client.Connection) (err error) {
		status, err = conn.ClusterStatus(ctx)
		return err
	})
	if errors.Is(err, client.ErrNoLeader) || errors.Is(err, context.DeadlineExceeded) {
		status = s.known(ctx)
	}
	switch {
	case status.NodeID == "": // nobody answers
		return err
	case status.Leader == "":
		err = errors.New(status.Advice())
	}
	switch {
	case s.JSON:
		return errors.Join(printJSON(std.Out, status), err)
	case len(status.Members) == 0:
		return err
	}
	return errors.Join(printStatus(std.Out, status), err)
}

func printStatus(out io.Writer, status native.ClusterStatus) error {
	_ = printLine(out, "cluster %s: %s leads in term %d at %s", status.ClusterID, cmp.Or(status.Leader, "nobody"),
		status.Term, describeFeatureLevel(status)) // flush reports a failing writer
	fmt.Fprintln(out)
	t := newTable(out, "NODE", "STATE", "NATIVE", "APPLIED", "LAG", "STATE HASH", "VERSION")
	for _, m := range status.Members {
		if m.State == native.StateUnreachable {
			t.row(m.ID, m.State, m.Native, "-", "-", "-", m.Version)
			continue
		}
		hash := fmt.Sprintf("%s @%d", m.StateHash, m.StateHashIndex)
		if m.StateHashIndex == 0 {
			hash = "-"
		}
		t.row(m.ID, m.State, m.Native, m.AppliedIndex, status.Lag(m), hash, m.Version)
	}
	if err := t.flush(); err != nil {
		return err
	}
	if advice := status.Advice(); advice != "" && status.Leader != "" { // else it is the error
		fmt.Fprintln(out)
		return printLine(out, "%s", advice)
	}
	return nil
}

// describeFeatureLevel states the cluster's feature level and names the members that keep it there.
func describeFeatureLevel(status native.ClusterStatus) string {
	level, newest := status.FeatureLevel, status.FeatureLevel
	var blockers []string
	for _, m := range status.Members {
		newest = max(newest, m.SupportedFeatureLevel)
		switch {
		case m.State == native.StateUnreachable:
			blockers = append(blockers, m.ID+" is unreachable")
		case m.SupportedFeatureLevel <= level:
			blockers = append(blockers, m.ID+" is not upgraded")
		case m.MaxFeatureLevel <= level:
			blockers = append(blockers, m.ID+" has --max-feature-level set")
		}
	}
	switch {
	case newest == level:
		return fmt.Sprintf("feature level %d", level)
	case len(blockers) == 0:
		return fmt.Sprintf("feature level %d of %d: about to rise", level, newest)
	}
	return fmt.Sprintf("feature level %d of %d: %s", level, newest, strings.Join(blockers, ", "))
}

// known asks each server for its view of the cluster and merges the answers.
func (s *clusterStatus) known(ctx context.Context) native.ClusterStatus {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	servers, _ := s.servers() // they were good enough to look for the leader
	answers := make([]native.ClusterStatus, len(servers))
	var asking sync.WaitGroup
	for i, server := range servers {
		asking.Go(func() { answers[i], _ = client.StatusOf(ctx, server, s.options()...) })
	}
	asking.Wait()
	return mergeStatuses(answers)
}

// mergeStatuses returns the most recent view, with each unreachable member's own report filled in.
func mergeStatuses(answers []native.ClusterStatus) native.ClusterStatus {
	all := slices.MaxFunc(answers, func(a, b native.ClusterStatus) int {
		// The level comes first: the cluster refuses a node below it, whatever that node's term.
		return cmp.Or(cmp.Compare(a.FeatureLevel, b.FeatureLevel), cmp.Compare(a.Term, b.Term),
			cmp.Compare(a.NodeID, b.NodeID))
	})
	for _, a := range answers {
		for _, own := range a.Members {
			i := slices.IndexFunc(all.Members, func(m native.MemberStatus) bool { return m.ID == own.ID && m.State == native.StateUnreachable })
			if i >= 0 && own.ID == a.NodeID && a.ClusterID == all.ClusterID {
				all.Members[i] = own
			}
		}
	}
	if all.Members == nil {
		all.Members = []native.MemberStatus{} // an empty array, not null
	}
	return all
}

type clusterRemove struct {
	target
	Node  string `arg:"" help:"Id of the node."`
	Force bool   `help:"Also when the node is up. It does nothing any more then, until it gets an empty data directory."`
}

// Run asks the leader, over HTTP, to remove a node.
func (r *clusterRemove) Run(ctx context.Context, std Streams) error {
	return r.with(ctx, func(ctx context.Context, conn *client.Connection) error {
		status, err := conn.ClusterStatus(ctx)
		if err != nil {
			return err
		}
		if !r.Force && slices.ContainsFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == r.Node && m.State != native.StateUnreachable }) {
			return fmt.Errorf("node %s is up: stop it first, or remove it with --force", r.Node)
		}
		i := slices.IndexFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == status.Leader })
		if i < 0 || status.Members[i].HTTP == "" {
			return errors.New("the leader's HTTP address is not known: start it with --http-addr")
		}
		address := "http://" + status.Members[i].HTTP + "/v1/cluster/members/" + url.PathEscape(r.Node)
		request, err := http.NewRequestWithContext(ctx, http.MethodDelete, address, nil)
		if err != nil {
			return err
		}
		answer, err := askNode(request)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusNoContent {
			var refused struct{ Message string }
			if err := json.NewDecoder(answer.Body).Decode(&refused); err != nil || refused.Message == "" {
				refused.Message = answer.Status
			}
			return errors.New(refused.Message)
		}
		return printLine(std.Out, "node %s is removed", r.Node)
	})
}
