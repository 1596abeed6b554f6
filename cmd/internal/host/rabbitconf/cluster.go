package rabbitconf

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	backendKey = "cluster_formation.peer_discovery_backend"
	nodesKeys  = "cluster_formation.classic_config.nodes.*"
	hintKey    = "cluster_formation.target_cluster_size_hint"
	ordinalKey = "cluster_formation.k8s.ordinal_start"
	bindKey    = "distribution.listener.interface"

	classicBackends = "classic_config classic config rabbit_peer_discovery_classic_config"
	k8sBackends     = "k8s kubernetes rabbit_peer_discovery_k8s"

	listNodes = "list the nodes in cluster_formation.classic_config.nodes"
	maxNodes  = 9
)

func clusterRules() []rule {
	return []rule{
		{nodesKeys, "`--join`, `--bootstrap-expect`; see [clusters](../start/replacing-rabbitmq-cluster.md)", nil},
		{backendKey, "Only `classic_config`, or `k8s` with `rabbitmq-server`", nil},
		{hintKey + " " + ordinalKey, "The number of pods and the first pod's number, with `k8s`", nil},
		refused("cluster_formation.k8s.seed_node", "remove the line; a cluster forms when all its pods run"),
		{"cluster_formation.k8s.* cluster_formation.node_type cluster_formation.node_cleanup.* cluster_formation.registration* " +
			"cluster_formation.*_retry_* cluster_formation.*lock_* cluster_formation.randomized_startup_delay_range.*",
			"No effect: Warren finds the listed nodes itself, and removes none", nil},
		refused("cluster_formation.*", listNodes),
		{bindKey, "The address of the ports between the nodes of `rabbitmq-server`", nil},
	}
}

// Cluster is the list of nodes with which rabbitmq-server forms a cluster.
type Cluster struct {
	Self  NodeName
	Nodes []NodeName // including Self
	// Domain is what follows the pod's name in the hosts of a StatefulSet. It is "" for a fixed list.
	Domain     string
	GossipPort string
}

// NodeName is RabbitMQ's name of a node, NAME@HOST.
type NodeName string

// Host returns the part after the @.
func (n NodeName) Host() string {
	_, host, _ := strings.Cut(string(n), "@")
	return host
}

// ID returns the node ID of a new node: the first label of its host, or its whole IP address.
func (n NodeName) ID() string {
	host := strings.ToLower(n.Host())
	if _, err := netip.ParseAddr(host); err == nil {
		return strings.TrimLeft(strings.ReplaceAll(host, ":", "-"), "-")
	}
	label, _, _ := strings.Cut(host, ".")
	return label
}

// IsLoopback reports whether the host is written as a loopback address.
func (n NodeName) IsLoopback() bool { return net.ParseIP(n.Host()).IsLoopback() }

func (n NodeName) isValid() bool {
	name, host, _ := strings.Cut(string(n), "@")
	return name != "" && n.ID() != "" && (isWord(host, ".-") || net.ParseIP(host) != nil)
}

// Listed returns the listed name of a member, or "". host is where its peers reach it, or "" if that is
// unknown.
func (c *Cluster) Listed(id, host string) NodeName {
	if i := slices.IndexFunc(c.Nodes, func(n NodeName) bool { return n.ID() == id || strings.EqualFold(n.Host(), host) }); i >= 0 {
		return c.Nodes[i]
	}
	return ""
}

// NameOf is like Listed, but also names a member that is not listed.
func (c *Cluster) NameOf(id, host string) NodeName {
	if name := c.Listed(id, host); name != "" {
		return name
	}
	name, _, _ := strings.Cut(string(c.Self), "@") // the list has grown since this node started
	return NodeName(name + "@" + cmp.Or(host, strings.TrimSuffix(id+"."+c.Domain, ".")))
}

// Peers returns the gossip addresses of the other nodes.
func (c *Cluster) Peers() (addresses []string) {
	for _, n := range c.Nodes {
		if n != c.Self {
			addresses = append(addresses, net.JoinHostPort(n.Host(), c.GossipPort))
		}
	}
	return addresses
}

// Lists reports whether a node is on the list, whatever the domain of its host. c may be nil.
func (c *Cluster) Lists(name NodeName) bool {
	return c != nil && slices.ContainsFunc(c.Nodes, func(n NodeName) bool { return n.ID() == name.ID() })
}

// JoinAdvice returns the settings with which a node would form a cluster with another.
func JoinAdvice(self, other string) string {
	return "give all nodes the same RABBITMQ_ERLANG_COOKIE, and list all of them in each rabbitmq.conf:\n" +
		"cluster_formation.classic_config.nodes.1 = " + other + "\n" +
		"cluster_formation.classic_config.nodes.2 = " + self + "\n" +
		"cluster_formation.classic_config.nodes.3 = rabbit@THIRD-HOST"
}

// joinVariable keeps a new node from starting a cluster of its own if Bitnami's variable tells it to join
// another node.
func (t *translator) joinVariable() {
	e := entry{where: variablePrefix + "CLUSTER_NODE_NAME", value: t.site.variable("CLUSTER_NODE_NAME")}
	if file := t.site.variable("CLUSTER_NODE_NAME_FILE"); file != "" {
		text, _ := readText(file) // the node should join, whatever the name
		e.where, e.value = e.where+"_FILE", cmp.Or(strings.TrimSpace(text), "rabbit@HOST")
	}
	self := cmp.Or(t.site.variable("NODE_NAME"), t.site.NodeName())
	if e.value == "" || IsNode(e.value, self) || t.Cluster.Lists(NodeName(e.value)) || t.target != RabbitMQServer {
		return
	}
	reason := "joins no cluster; name each node in RABBITMQ_NODENAME, " + JoinAdvice(self, e.value)
	if holdsWarren(t.site.DataDir()) {
		t.note(e, reason)
	} else {
		t.refuse(e, reason)
	}
}

// cluster translates the list of nodes.
func (t *translator) cluster() {
	defer t.joinVariable()
	backend, nodes := t.entries[backendKey], t.all(nodesKeys)
	switch name := strings.ToLower(t.text(backendKey, "classic")); {
	case matches(k8sBackends, name) && t.target == RabbitMQServer:
		t.openPeerPorts(t.pods(backend), backend)
	case matches(k8sBackends, name):
		t.refuse(backend, "only rabbitmq-server supports this backend; use it, or Warren's Helm chart")
	case !matches(classicBackends, name):
		t.refuse(backend, "only classic_config and k8s are supported; "+listNodes)
	case len(nodes) == 0, len(nodes) == 1 && IsNode(nodes[0].value, t.site.NodeName()):
	case t.target == RabbitMQServer:
		t.openPeerPorts(t.listedNodes(nodes), nodes[0])
	default:
		for _, e := range nodes {
			t.add("join", e.value[strings.IndexByte(e.value, '@')+1:], e)
		}
		t.set("bootstrap-expect", fmt.Sprint(len(nodes)), nodes[0])
		t.note(nodes[0], "each node also needs bind, advertise and tls-dir; see docs/start/production.md")
	}
}

// listedNodes returns the cluster of classic_config. It is nil after a refusal, and for this node alone.
func (t *translator) listedNodes(entries []entry) *Cluster {
	c := &Cluster{Self: NodeName(t.site.NodeName())}
	// RabbitMQ may complete a name without a host with the host's domain.
	hasHost := NodeName(t.site.GivenNodeName()).Host() != ""
	self := entry{where: "RABBITMQ_NODENAME", value: string(c.Self)}
	for _, e := range entries {
		if strings.EqualFold(e.value, self.value) || !hasHost && strings.HasPrefix(strings.ToLower(e.value), strings.ToLower(self.value)+".") {
			c.Self = NodeName(e.value)
		}
	}
	self.value = string(c.Self)
	for _, e := range append([]entry{self}, entries...) {
		name := NodeName(e.value)
		switch same := slices.IndexFunc(c.Nodes, func(n NodeName) bool { return n.ID() == name.ID() }); {
		case !name.isValid():
			t.refuse(e, "must be a node's name, such as rabbit@mq1")
			return nil
		case same >= 0 && !strings.EqualFold(string(c.Nodes[same]), e.value):
			t.refuse(e, fmt.Sprintf("%s and %s would both have the node ID %s; give each node a host whose name differs before "+
				"the first dot, and list this node exactly as in RABBITMQ_NODENAME", c.Nodes[same], name, name.ID()))
			return nil
		case same < 0 && len(c.Nodes) == maxNodes:
			t.refuse(e, fmt.Sprintf("a cluster has at most %d nodes; three or five are usual", maxNodes))
			return nil
		case same < 0:
			c.Nodes = append(c.Nodes, name)
		}
	}
	if len(c.Nodes) == 1 {
		return nil
	}
	return c
}

var podName = regexp.MustCompile(`^([^@]+@[\w-]+-)(0|[1-9][0-9]{0,8})\.([\w.-]+)$`)

// pods returns the cluster of a StatefulSet, or nil after a refusal.
func (t *translator) pods(backend entry) *Cluster {
	hint, given := t.entries[hintKey]
	if !given {
		t.refuse(backend, "needs the number of replicas in "+hintKey)
		return nil
	}
	count, first := t.number(hint), uint64(0)
	if e, ok := t.entries[ordinalKey]; ok {
		first = t.number(e)
	}
	c := &Cluster{Self: NodeName(t.site.NodeName())}
	match := podName.FindStringSubmatch(string(c.Self))
	switch {
	case count < 1 || count > maxNodes:
		t.refuse(hint, fmt.Sprintf("must be from 1 to %d; three or five are usual", maxNodes))
		return nil
	case match == nil:
		t.refuse(backend, fmt.Sprintf("the node is called %s; set RABBITMQ_NODENAME to the pod's name in its headless service, "+
			"such as rabbit@mq-0.mq-nodes.default", c.Self))
		return nil
	}
	for i := range count {
		c.Nodes = append(c.Nodes, NodeName(match[1]+strconv.FormatUint(first+i, 10)+"."+match[3]))
	}
	if c.Domain = strings.ToLower(match[3]); !slices.Contains(c.Nodes, c.Self) {
		t.refuse(hint, fmt.Sprintf("lists the pods %d to %d, but this is pod %s; set it to the number of replicas, and %s to "+
			"the number of the first pod", first, first+count-1, match[2], ordinalKey))
		return nil
	}
	return c
}

// openPeerPorts puts Raft and gossip on RabbitMQ's two ports, unless c is nil.
func (t *translator) openPeerPorts(c *Cluster, from entry) {
	if t.Cluster = c; c == nil {
		return
	}
	bind := entry{value: "0.0.0.0"}
	if c.Self.IsLoopback() { // the host runs several nodes
		bind.value = c.Self.Host()
	}
	bind = cmp.Or(t.entries[bindKey], bind)
	listen := func(name, variable, port string) string {
		e := entry{where: variable, value: cmp.Or(t.site.env[variable], port)}
		if n, err := strconv.ParseUint(e.value, 10, 16); err != nil || n == 0 {
			t.refuse(e, "must be a port number")
		}
		t.set(name+"-addr", net.JoinHostPort(strings.Trim(bind.value, "[]"), e.value), bind)
		t.set("advertise-"+name, net.JoinHostPort(c.Self.Host(), e.value), from)
		return e.value
	}
	listen("raft", variablePrefix+"DIST_PORT", "25672")
	c.GossipPort = listen("gossip", "ERL_EPMD_PORT", "4369")
	if !holdsWarren(t.site.DataDir()) { // an existing data directory keeps its ID
		t.set("node-id", c.Self.ID(), entry{where: "RABBITMQ_NODENAME"})
	}
	if len(c.Nodes) == 2 {
		t.note(from, "a cluster of two nodes survives no failure; add a third")
	}
}
