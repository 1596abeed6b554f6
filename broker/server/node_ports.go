package server

import (
	"cmp"
	"errors"
	"strings"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// NodePorts describes the Raft and gossip ports, through which nodes reach each other.
type NodePorts struct {
	Raft, Gossip string          // listen addresses; both are "" if the node opens neither port
	Mode         cluster.TLSMode // never ""; only cluster.TLSRequire keeps strangers out
}

// Open reports whether the node listens on these ports.
func (p NodePorts) Open() bool { return p.Raft != "" }

// NodePorts returns the ports that the node has opened for other nodes.
func (s *Server) NodePorts() NodePorts { return s.nodePorts }

// NodePorts returns the ports that a node with this configuration would open for other nodes. It
// reads the data directory, and changes nothing. If [New] would refuse to open the ports without
// credentials, NodePorts returns them with that error.
func (c Config) NodePorts() (NodePorts, error) {
	return c.chooseNodePorts(cmp.Or[vfs.FS](c.Cluster.Files, vfs.OS{}))
}

func (c *Config) chooseNodePorts(files vfs.FS) (NodePorts, error) {
	n := &c.Cluster
	chosen := cmp.Or(c.NodeTLS.mode(), n.TLS.Mode)
	if chosen == cluster.TLSOff { // it leaves Cluster.TLS in effect
		chosen = cmp.Or(n.TLS.Mode, chosen)
	}
	p := NodePorts{Mode: cmp.Or(chosen, cluster.TLSOff)}
	stored, err := cluster.ReadStored(files, n.DataDir)
	if err != nil || n.Alone || !c.asksForNodePorts() && !stored.HasOtherMembers() {
		return p, err
	}
	p.Raft, p.Gossip = cmp.Or(n.RaftAddr, cluster.DefaultRaftAddr), cmp.Or(n.GossipAddr, cluster.DefaultGossipAddr)
	if chosen != "" {
		return p, nil
	}
	var remote []string // a custom network or discovery interprets the addresses itself
	if n.Network == nil && isRemote(p.Raft) {
		remote = append(remote, "the Raft port "+p.Raft)
	}
	if n.Discovery == nil && isRemote(p.Gossip) {
		remote = append(remote, "the gossip port "+p.Gossip)
	}
	exposed := "any host could join the cluster and copy its data through " + strings.Join(remote, " and ") + ". "
	switch {
	case stored.Secured():
		return p, refuseNodePorts(adviceForSecuredNode)
	case remote == nil:
		return p, nil
	case stored.HasOtherMembers():
		return p, refuseNodePorts(exposed + adviceForMember)
	case n.BootstrapExpect <= 1 && len(n.Join) == 0:
		return p, refuseNodePorts(exposed + adviceForNewNode + adviceForSingleNode)
	}
	return p, refuseNodePorts(exposed + adviceForNewNode)
}

// asksForNodePorts reports whether the settings prepare the node for other nodes.
func (c *Config) asksForNodePorts() bool {
	n := &c.Cluster
	return n.BootstrapExpect > 1 || len(n.Join) > 0 ||
		!c.NodePortsIfNeeded && n.RaftAddr+n.GossipAddr+n.RaftAdvertise+n.GossipAdvertise != ""
}

func refuseNodePorts(advice string) error {
	return &exitError{exitSettings, errors.New(advice + `

The data directory is unchanged. A service takes these settings in its file, as in
cluster-secret-file = "FILE". See docs/secure/tls-nodes.md.`)}
}

// The advice uses variables, because they can be pasted whatever command starts the node.
const (
	useSecret = `
    [ -e cluster.secret ] || ` + generateSecret + `
    export WARREN_CLUSTER_SECRET_FILE="$PWD/cluster.secret"`
	useCertificates = `
    export WARREN_TLS_DIR=DIRECTORY`
	usePlainText = `

  No protection (--cluster-tls off), if only the nodes can reach these ports:
    export WARREN_CLUSTER_TLS=off`

	adviceForNewNode = `Choose one, and start the node again:

  A secret (--cluster-secret-file). Copy it from another node, or generate it on the first:` + useSecret + `

  Certificates (--tls-dir), with this node's directory from warren tls init:` + useCertificates + usePlainText

	adviceForSingleNode = `

A single node opens neither port, and needs none of these, without --advertise, --raft-addr,
--gossip-addr, --advertise-raft and --advertise-gossip.`

	adviceForMember = `The other members may use plain text, and a secret alone would cut this node off from them. ` +
		`Choose one, and start the node again:

  A secret (--cluster-secret-file), in three passes. Generate it on one node, and copy it to the
  others. Restart every node, one at a time, with --cluster-tls accept:` + useSecret + `
    export WARREN_CLUSTER_TLS=accept
  Then restart every node with --cluster-tls prefer, and then without --cluster-tls.

  The certificates (--tls-dir), if the other members already use them:` + useCertificates + usePlainText + `

Clients on other hosts now need a login too. Until they all have one, also set (--anonymous any):
    export WARREN_ANONYMOUS=any
CHANGELOG.md has all steps, under "Upgrading from 0.6.0".`

	adviceForSecuredNode = `this node last ran with credentials for other nodes. Without them, a stranger could join ` +
		`it and copy its data. Choose one, and start the node again:

  The secret that the nodes share (--cluster-secret-file):
    export WARREN_CLUSTER_SECRET_FILE=FILE

  The node's certificates (--tls-dir):` + useCertificates + usePlainText
)
