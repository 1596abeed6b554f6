package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/broker/server"
	raft "github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

// Nodes join by their list, not by join_cluster. Scripts often ignore that command's status, so a node
// that gets it without a list must not serve alone afterwards. Two files beside the socket decide that:
//
//   - join holds the name of the node to join. While it exists, the node starts only with a list.
//   - origin exists if the data is newer than release 0.5.0. Earlier data may have served alone
//     under such a script, and must keep starting.
func joinMarker(dataDir string) string   { return filepath.Join(adminsocket.Dir(dataDir), "join") }
func originMarker(dataDir string) string { return filepath.Join(adminsocket.Dir(dataDir), "origin") }

var errSeparate = errors.New("this node holds a cluster of its own, and clusters never merge; " + rejoinAdvice)

// unlistedError is the refusal of join_cluster for a node that the settings do not list.
type unlistedError struct{ error }

func isMissing(file string) bool {
	_, err := os.Lstat(file)
	return errors.Is(err, fs.ErrNotExist)
}

func isEmptyNode(dataDir string) bool { return isMissing(filepath.Join(dataDir, "identity")) }

func (l *localNode) listsPeers() bool { return l.cluster != nil && len(l.cluster.Nodes) > 1 }

// isSeparate reports whether a node has a cluster that is not that of its listed nodes.
func (l *localNode) isSeparate(node *raft.Node) bool {
	return !l.listsPeers() && len(node.Members()) == 1 || node.IsMinorityOfList()
}

// checkJoin fails if a node would serve alone although it was told to join another.
func checkJoin(local *localNode, dataDir string) error {
	target, err := os.ReadFile(joinMarker(dataDir))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
	case err == nil && local.listsPeers():
		err = os.Remove(joinMarker(dataDir))
	case err == nil:
		err = exitError{exitConfig, joinRefusal(local.info.Name, string(target), dataDir)}
	}
	if err == nil && isEmptyNode(dataDir) {
		err = atomicfile.Replace(originMarker(dataDir), nil, 0o600)
	}
	return err
}

func joinRefusal(self, target, dataDir string) error {
	return fmt.Errorf("join_cluster told this node to join %s, so it does not run alone unless you delete %s; %s",
		target, joinMarker(dataDir), rabbitconf.JoinAdvice(self, target))
}

// join succeeds if the settings make the node a member of target's cluster.
func (a *appRunner) join(ctx context.Context, target string) error {
	node, info := a.local.Load().current()
	local, err := newLocalNode(a.site)
	if err != nil && info.Clustered {
		return err
	} else if err != nil {
		local = &localNode{info: info} // the node cannot start with these settings either
	}
	switch self := local.info.Name; {
	case local.listsPeers() && node != nil && !info.Clustered: // it started before the list was written
		return errors.Join(errSeparate, a.stop())
	case local.listsPeers() && !local.cluster.Lists(rabbitconf.NodeName(target)):
		return unlistedError{fmt.Errorf("the settings list the nodes %s; name one of them, or add a line to each rabbitmq.conf:\n"+
			"cluster_formation.classic_config.nodes.%d = %s", local.cluster.Nodes, len(local.cluster.Nodes)+1, target)}
	case local.listsPeers():
		return a.joinListed(ctx)
	case !isEmptyNode(a.dataDir) && isMissing(originMarker(a.dataDir)):
		err = errors.New("this node has not joined, and keeps the data with which it has run alone; to form a cluster, " +
			rabbitconf.JoinAdvice(self, target))
		a.log.Warn("ignored join_cluster", "detail", err.Error())
		return unlistedError{err}
	}
	refusal := joinRefusal(local.info.Name, target, a.dataDir)
	a.log.Error("this node cannot join a cluster with its settings, and accepts no clients", "detail", refusal.Error())
	err = atomicfile.Replace(joinMarker(a.dataDir), []byte(target), 0o600)
	if node != nil {
		err = errors.Join(err, a.stop())
	}
	if err != nil {
		a.exit(errors.Join(err, refusal))
	}
	return unlistedError{errors.Join(refusal, err)}
}

// joinListed succeeds unless the node's data keeps it out of the listed nodes' cluster.
func (a *appRunner) joinListed(ctx context.Context) error {
	checkMember := func(ctx context.Context, node *server.Server) error {
		if wasRemoved(ctx, node.Node()) {
			return errors.New(removedNode)
		}
		return nil
	}
	local := a.local.Load()
	switch node, _ := local.current(); {
	case node == nil && a.separate, node != nil && local.isSeparate(node.Node()):
		return errSeparate
	case node == nil && a.member != nil && a.member.hadPeers:
		return a.whileReopened(ctx, checkMember)
	case node != nil && len(node.Node().Members()) > 0:
		return checkMember(ctx, node)
	}
	return nil
}
