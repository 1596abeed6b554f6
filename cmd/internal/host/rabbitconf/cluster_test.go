package rabbitconf

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func listing(names ...string) (text string) {
	for i, name := range names {
		text += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s\n", i+1, name)
	}
	return text
}

const (
	inK8s = "cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s\n"
	pod1  = "RABBITMQ_NODENAME=rabbit@mq-server-1.mq-nodes.shop"
	mq2   = "RABBITMQ_NODENAME=rabbit@mq2"
)

var threeNodes = listing("rabbit@mq1", "rabbit@mq2", "rabbit@mq3")

var clusterExamples = []struct{ settings, env, want string }{
	{threeNodes, mq2, `rabbit@mq2 in "" joins [mq1:4369 mq3:4369]`},
	{threeNodes, mq2, "raft-addr=0.0.0.0:25672\n"},
	{threeNodes, mq2 + " RABBITMQ_DIST_PORT=7", "advertise-raft=mq2:7\n"},
	{threeNodes, mq2 + " ERL_EPMD_PORT=8", "joins [mq1:8 mq3:8]"},
	{threeNodes, mq2 + " ERL_EPMD_PORT=0", "error: ERL_EPMD_PORT: must be a port"},
	{threeNodes + "distribution.listener.interface = ::1", mq2, "gossip-addr=[::1]:4369\n"},
	{threeNodes + "cluster_formation.peer_discovery_backend = Classic", "RABBITMQ_NODENAME=rabbit@MQ2", "node-id=mq2\n"},
	{threeNodes + "cluster_formation.node_type = ram\ncluster_formation.discovery_retry_limit = 1\ncluster_formation.lock_retry_limit = 1\n" +
		"cluster_formation.internal_lock_retries = 1\ncluster_formation.randomized_startup_delay_range.min = 0\n" +
		"cluster_formation.node_cleanup.interval = 1\ncluster_formation.registration.enabled = true", mq2, "joins [mq1:4369 mq3:4369]"},
	{threeNodes, mq2 + " RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-setcookie\thunter2-cluster", "joins"},
	{listing("rabbit@mq1", "rabbit@mq3", "rabbit@mq1"), mq2, "joins [mq1:4369 mq3:4369]"},
	{listing("rabbit@mq1"), mq2, "note: rabbitmq.conf:1: cluster_formation.classic_config.nodes.1: a cluster of two"},
	{listing("r@10.0.0.1", "r@10.0.0.2", "r@fd00::3"), "RABBITMQ_NODENAME=r@10.0.0.2", "node-id=10.0.0.2\n"},
	{listing("a@mq2", "rabbit@mq2"), mq2, "error: rabbitmq.conf:1: cluster_formation.classic_config.nodes.1: rabbit@mq2 and a@mq2 would both"},
	{listing("r@a.east", "r@a.west"), mq2, "error: rabbitmq.conf:2: cluster_formation.classic_config.nodes.2: r@a.east and r@a.west"},
	{listing("mq1", "mq2"), mq2, "error: rabbitmq.conf:1: cluster_formation.classic_config.nodes.1: must be a node's name"},
	{listing(strings.Fields("r@a r@b r@c r@d r@e r@f r@g r@h r@i")...), mq2, "error: rabbitmq.conf:9: cluster_formation.classic_config.nodes.9: a cluster has at most"},

	{inK8s + hintKey + " = 3\ncluster_formation.k8s.host = kubernetes.default", pod1,
		`in "mq-nodes.shop" joins [mq-server-0.mq-nodes.shop:4369 mq-server-2.mq-nodes.shop:4369]`},
	{inK8s + hintKey + " = 1\n" + ordinalKey + " = 1", pod1, `in "mq-nodes.shop" joins []`},
	{inK8s + hintKey + " = 1", pod1, "error: rabbitmq.conf:2: " + hintKey + ": lists the pods 0 to 0, but this is pod 1"},
	{inK8s + hintKey + " = 99999999999", pod1, "error: rabbitmq.conf:2: " + hintKey + ": must be from 1 to 9"},
	{inK8s, pod1, "error: rabbitmq.conf:1: " + backendKey + ": needs the number of replicas"},
	{inK8s + hintKey + " = 3", "RABBITMQ_NODENAME=rabbit@10.0.0.1", "error: rabbitmq.conf:1: " + backendKey + ": the node is called"},
	{inK8s + hintKey + " = 3\ncluster_formation.k8s.seed_node = a@b", pod1, "error: rabbitmq.conf:3: cluster_formation.k8s.seed_node"},
}

func TestListsOfNodes(t *testing.T) {
	for _, c := range clusterExamples {
		env := append(strings.Split(c.env, " "), "RABBITMQ_MNESIA_BASE="+t.TempDir())
		expect(t, c.settings, files{"rabbitmq.conf": c.settings}.translate(t, RabbitMQServer, env...), c.want)
	}
}

func TestSingleNodeGetsNoPortsForPeers(t *testing.T) {
	for _, settings := range []string{"", listing("rabbit@mq2"), listing("rabbit@mq2", "rabbit@MQ2"), hintKey + " = 3"} {
		if got := (files{"rabbitmq.conf": settings}).translate(t, RabbitMQServer, mq2); strings.Contains(got, "raft") || strings.Contains(got, "error") {
			t.Errorf("%q gives:\n%s", settings, got)
		}
	}
}

func TestLongHostNameInTheListIsThisNode(t *testing.T) {
	self := "rabbit@" + shortHostName() + ".example"
	settings := listing("rabbit@first.example", self)
	expect(t, settings, files{"rabbitmq.conf": settings}.translate(t, RabbitMQServer), self+` in "" joins [first.example:4369]`)
}

func TestMembersAreNamedByIDOrHost(t *testing.T) {
	c := Cluster{Self: "rabbit@mq-0.mq", Nodes: []NodeName{"rabbit@mq-0.mq", "hare@mq-1.mq"}, Domain: "mq"}
	for given, want := range map[[2]string]NodeName{{"mq-1", ""}: "hare@mq-1.mq", {"generated", "mq-1.mq"}: "hare@mq-1.mq",
		{"mq-2", ""}: "rabbit@mq-2.mq", {"other", "other.example"}: "rabbit@other.example"} {
		if got := c.NameOf(given[0], given[1]); got != want {
			t.Errorf("%q: got %s, want %s", given, got, want)
		}
	}
}

func TestCookieSources(t *testing.T) {
	const arguments = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS="
	dir := files{"home/.erlang.cookie": "\ufefffile \r\n\r\n", "usual/.erlang.cookie": "usual", "empty/.erlang.cookie": "\n"}.write(t)
	for _, c := range []struct {
		home, usual, want string
		env               []string
	}{
		{"home", "usual", "variable", []string{"RABBITMQ_ERLANG_COOKIE=variable\n", arguments + "-setcookie argument"}},
		{"home", "usual", "argument", []string{arguments + "+S 2 -setcookie argument -x"}},
		{"home", "usual", "a b", []string{arguments + "-setcookie 'a b'"}},
		{"home", "usual", "file", nil},
		{"none", "usual", "usual", nil},
		{"empty", "none", "", nil},
		{"none", "none", "", nil},
	} {
		site, err := locate(append(c.env, "HOME="+filepath.Join(dir, c.home)), dir)
		must(t, err)
		site.home = filepath.Join(dir, c.usual)
		if got, err := site.Cookie(); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
