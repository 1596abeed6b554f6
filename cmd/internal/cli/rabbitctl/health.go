package rabbitctl

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

const (
	running     = "RabbitMQ on node {node} is fully booted and running" // scripts search for these words
	noAlarms    = "Node {node} reported no alarms, local or clusterwide"
	notCritical = "Node {node} can stop: no majority depends on it"
	alone       = "Node {node} is a single node, so no other node depends on it"
)

func healthCommands() []command {
	const banner = "Checking the Warren node {node} ..."
	ready := func(usage, result string) command {
		return command{usage, banner, settledNode, func(c *call) error {
			if c.node.NotReady != "" {
				return c.passIfPeersAreMissing()
			}
			return c.passed(result)
		}}
	}
	check := func(usage, name, result string) command {
		return command{usage, banner, loadedNode, func(c *call) error { return c.checkHealth(result, append([]string{name}, c.args...)...) }}
	}
	state := func(usage string, ifReady bool) command {
		return command{usage, banner, anyNode, func(c *call) error {
			if c.isJSON() {
				c.printJSON(object{"result": encode(!c.node.Stopped && ifReady == (c.node.NotReady == ""))})
				return nil
			} else if c.node.Stopped {
				return c.report("The Warren node {node} is stopped")
			} else if c.node.NotReady != "" {
				return c.report("The Warren node {node} is booting: " + clean(c.node.NotReady))
			}
			if !ifReady {
				return c.report("The Warren node {node} is fully booted")
			}
			return c.report(running)
		}}
	}
	return []command{
		{"ping", banner, settledNode, func(c *call) error { return c.passed("Ping succeeded") }},
		ready("check_running", running),
		ready("node_health_check", "Health check passed"),
		{"check_if_node_is_quorum_critical", banner, loadedNode, (*call).checkQuorum},
		{"await_online_quorum_plus_one", banner, settledNode, (*call).awaitQuorumPlusOne},
		{"check_if_node_is_mirror_sync_critical", banner, loadedNode, (*call).checkMirrors},
		{"await_online_synchronized_mirror", banner, loadedNode, (*call).checkMirrors},
		state("is_running", true),
		state("is_booting", false),
		check("check_alarms", "alarms", noAlarms),
		check("check_local_alarms", "local-alarms", "Node {node} reported no local alarms"),
		check("check_virtual_hosts", "virtual-hosts", "Node {node} reported all vhosts as running"),
		check("check_port_listener PORT", "port-listener", "A listener for port {0} is running on node {node}."),
		check("check_protocol_listener PROTOCOL", "protocol-listener", "A listener for protocol {0} is running on node {node}."),
		{"check_certificate_expiration [--within=N] [--unit=UNIT]", banner, loadedNode, func(c *call) error {
			return c.checkHealth("No certificate of node {node} expires within that time", "certificate-expiration",
				cmp.Or(c.flags["within"], "4"), cmp.Or(c.flags["unit"], "weeks"))
		}},
		{"check_port_connectivity [--address=IP]", banner, loadedNode, (*call).checkPorts},
		{"alarms", banner, loadedNode, (*call).alarms},
		{"listeners", banner, loadedNode, (*call).listeners},
	}
}

// passed reports the success of a check. As in RabbitMQ, -s omits that there are no alarms or peers.
func (c *call) passed(result string) error {
	if c.has("silent") && !c.isJSON() && (strings.HasSuffix(c.command, "alarms") || result == alone || result == notCritical) {
		return nil
	}
	return c.report(result)
}

func (c *call) checkHealth(result string, segments ...string) error {
	if _, err := get[object](c, append([]string{"health", "checks"}, segments...)...); err != nil {
		return err
	}
	return c.passed(result)
}

// passIfPeersAreMissing lets a node that is not ready pass if it waits for other nodes, which an ordered
// start would otherwise never reach.
func (c *call) passIfPeersAreMissing() error {
	if reason := MissingPeers(c.ctx, c.site); reason != "" {
		return c.report("The Warren node {node} is waiting for other nodes to start: " + reason)
	}
	return c.notReady()
}

func (c *call) checkMirrors() error {
	if c.node.Clustered {
		return c.passed("Node {node} has no mirrored queues")
	}
	return c.passed(alone)
}

func (c *call) checkQuorum() error {
	if c.node.Clustered {
		return c.checkHealth(notCritical, "node-is-quorum-critical")
	}
	return c.checkHealth(alone, "node-is-quorum-critical")
}

func (c *call) checkPorts() error {
	if c.node.NotReady != "" {
		return c.passIfPeersAreMissing()
	}
	s, err := c.survey()
	if err != nil {
		return err
	}
	if s.drained() {
		return errors.New("the node is drained, so its messaging ports are closed; run rabbitmq-upgrade revive")
	}
	var ports []int
	for _, l := range s.listeners {
		address := net.JoinHostPort(cmp.Or(c.flags["address"], strings.Trim(strings.TrimPrefix(l.Interface, "[::]"), "[]")), strconv.Itoa(l.Port))
		conn, err := new(net.Dialer).DialContext(c.ctx, "tcp", address)
		if err != nil {
			return err
		}
		_ = conn.Close()
		ports = append(ports, l.Port)
	}
	slices.Sort(ports)
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(slices.Compact(ports)), "[]"), " ", ", ")
	return c.report("Successfully connected to ports " + list + " on node {node}")
}
