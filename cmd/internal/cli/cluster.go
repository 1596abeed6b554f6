package cli

import (
	"cmp"
	"context"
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
	Status clusterStatus `cmd:"" help:"Show the members, the leader and replication progress."`
	Remove clusterRemove `cmd:"" help:"Permanently remove a failed node from the cluster and its quorum."`

	TransferLeader clusterTransferLeader `cmd:"" help:"Make another node the leader, without losing messages. AMQP clients stay connected, and native clients reconnect."`
	Drain          clusterDrain          `cmd:"" help:"Move a node's clients and leadership to the other nodes. It closes its ports for AMQP, MQTT, STOMP and streams, and keeps voting."`
	Revive         clusterRevive         `cmd:"" help:"Open the ports of a drained node again."`
	PrepareStop    clusterPrepareStop    `cmd:"" help:"Wait until the cluster keeps its majority without the node on this host. Run it just before you stop that node."`

	Local clusterLocal `cmd:"" help:"Run a three-node cluster on this host until Ctrl-C. Its data is kept for the next run."`
}

type clusterStatus struct {
	target
	JSON bool `name:"json" help:"Print JSON instead of a table."`
}

// statusQueryTimeout bounds the direct queries to nodes when there is no leader. It is longer than
// a node needs to poll all its peers.
const statusQueryTimeout = 4 * time.Second

// Run prints the cluster's status as the leader sees it. Without a leader, it prints what the
// reachable nodes report and returns an error that says how to recover.
func (s *clusterStatus) Run(ctx context.Context, std Streams) error {
	var status native.ClusterStatus
	var failures error
	err := s.administer(ctx, func(ctx context.Context, conn *client.Connection) (err error) {
		status, err = conn.ClusterStatus(ctx)
		return err
	})
	switch {
	case errors.Is(err, client.ErrNoLeader) || errors.Is(err, context.DeadlineExceeded):
		if status, failures = s.queryNodes(ctx); status.NodeID == "" {
			return s.explainNoStatus(err, failures)
		}
	case errors.Is(err, client.ErrNotAllowed) || errors.Is(err, client.ErrAccessRefused) && s.login.anonymous():
		// The status may be open to a client that cannot open a session.
		if status, _ = s.queryNodes(ctx); status.NodeID != "" {
			err = nil
		}
	}
	switch {
	case status.NodeID == "": // no node responded
		return err
	case len(status.Members) == 0 && errors.Is(failures, errLoginUnchecked): // only nodes without data have answered
		err = fmt.Errorf("%s; %w. Remedy: %s", status.Advice(), failures, loginUncheckedRemedy)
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

// explainNoStatus returns the error for a cluster in which neither a leader nor any other node has given
// a status. It never refers to this command, as dialErr may.
func (s *clusterStatus) explainNoStatus(dialErr, failures error) error {
	switch {
	case errors.Is(failures, errLoginUnchecked):
		return s.noLeaderFound(fmt.Sprintf(": %v. Remedy: %s", failures, loginUncheckedRemedy))
	case strings.HasSuffix(dialErr.Error(), seeClusterStatus):
		return s.noLeaderFound(fmt.Sprintf(": the reachable nodes know no leader, and gave no status: %v", failures))
	}
	return dialErr
}

func printStatus(out io.Writer, status native.ClusterStatus) error {
	leader := "no leader"
	if status.Leader != "" {
		leader = status.Leader + " leads"
	}
	// A write error is reported by flush below.
	_ = printLine(out, "cluster %s: %s in term %d at %s", status.ClusterID, leader, status.Term,
		describeFeatureLevel(status))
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
	var notes []string
	// Without a leader, the advice is returned as the error instead.
	if advice := status.Advice(); advice != "" && status.Leader != "" {
		notes = append(notes, advice)
	}
	for _, m := range status.Members {
		if m.Stop == native.StopDrained {
			notes = append(notes, fmt.Sprintf("%s is drained, and serves no clients until warren cluster revive %[1]s", m.ID))
		}
	}
	for _, warning := range status.Warnings() {
		notes = append(notes, "warning: "+warning)
	}
	if len(notes) > 0 {
		fmt.Fprintln(out)
	}
	for _, note := range notes {
		if err := printLine(out, "%s", note); err != nil {
			return err
		}
	}
	return nil
}

// describeFeatureLevel states the cluster's feature level and names the members that prevent it
// from rising.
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

// queryNodes asks each server for its view of the cluster and merges the responses. The error
// describes each server that gave none.
func (s *clusterStatus) queryNodes(ctx context.Context) (native.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusQueryTimeout)
	defer cancel()
	servers, _ := s.servers() // already validated when dialing the leader
	options, _ := s.options() // likewise
	responses := make([]native.ClusterStatus, len(servers))
	failures := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			var err error
			responses[i], err = client.StatusOf(ctx, server, options...)
			failures[i] = s.explainStatus(server, err)
		})
	}
	wg.Wait()
	return mergeStatuses(responses), joinFailures(failures)
}

// mergeStatuses returns the most recent of the nodes' cluster statuses. If that status lists a
// member as unreachable but the member responded, the member's own report is used for it.
func mergeStatuses(responses []native.ClusterStatus) native.ClusterStatus {
	all := slices.MaxFunc(responses, func(a, b native.ClusterStatus) int {
		// Compare feature levels first: the cluster rejects a node with a lower level, whatever its
		// term.
		return cmp.Or(cmp.Compare(a.FeatureLevel, b.FeatureLevel), cmp.Compare(a.Term, b.Term),
			cmp.Compare(a.NodeID, b.NodeID))
	})
	for _, a := range responses {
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
	Node  string `arg:"" help:"Node ID."`
	Force bool   `help:"Remove the node even if it is running. It can rejoin only with an empty data directory."`
}

// Run asks the leader over HTTP to remove a node.
func (r *clusterRemove) Run(ctx context.Context, std Streams) error {
	return r.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		status, err := conn.ClusterStatus(ctx)
		if err != nil {
			return err
		}
		if !r.Force && slices.ContainsFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == r.Node && m.State != native.StateUnreachable }) {
			return fmt.Errorf("node %s is running: stop it first, or use --force", r.Node)
		}
		leader, err := r.leaderHTTP(ctx, status)
		if err != nil {
			return err
		}
		if err := r.remove(ctx, leader); err != nil {
			return err
		}
		return printLine(std.Out, "removed node %s", r.Node)
	})
}

// remove sends the request to the leader's HTTP address.
func (r *clusterRemove) remove(ctx context.Context, leader string) error {
	path := "/v1/cluster/members/" + url.PathEscape(r.Node)
	if r.Force {
		path += "?force=true"
	}
	return r.changeCluster(ctx, leader, http.MethodDelete, path, nil, io.Discard)
}

// leaderHTTP returns the HTTP address of the leader, or of the node that must forward a request to it.
func (t *target) leaderHTTP(ctx context.Context, status native.ClusterStatus) (string, error) {
	if own := t.login.ownNodeHTTP(ctx, status); own != "" {
		return own, nil
	}
	i := slices.IndexFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == status.Leader })
	if i < 0 || status.Members[i].HTTP == "" {
		return "", errors.New("the leader's HTTP address is unknown: start the leader with --http-addr")
	}
	return status.Members[i].HTTP, nil
}

// maxChangeResponse limits the response that changeCluster reads, in bytes.
const maxChangeResponse = 4 << 10

// changeCluster sends one request to a route under /v1, and copies a successful response to result.
func (t *target) changeCluster(ctx context.Context, address, method, path string, body io.Reader, result io.Writer) error {
	login, err := t.credentials()
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, httpURL(login.tls, address, path), body)
	if err != nil {
		return err
	}
	login.authorize(request)
	response, err := doDirect(request, login.tls)
	if err != nil {
		return fmt.Errorf("no response from the leader at %s: %w", address, err)
	}
	defer response.Body.Close()
	switch status := response.StatusCode; {
	case status == http.StatusOK || status == http.StatusNoContent:
		_, err := io.Copy(result, io.LimitReader(response.Body, maxChangeResponse))
		return err
	case status == http.StatusUnauthorized && request.Header.Get("Authorization") == "":
		return fmt.Errorf("%s: log in as an administrator with --user or a token", refusalText(response))
	case status == http.StatusNotFound:
		return fmt.Errorf("the leader at %s does not support this command: upgrade it", address)
	}
	return errors.New(refusalText(response))
}
