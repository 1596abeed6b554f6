package rabbitctl

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

const (
	running  = "RabbitMQ on node {node} is fully booted and running" // scripts search for these words
	noAlarms = "Node {node} reported no alarms, local or clusterwide"
	alone    = "Node {node} is a single node, so no other node depends on it"
)

func healthCommands() []command {
	const banner = "Checking the Warren node {node} ..."
	ready := func(usage, result string) command {
		return command{usage, banner, settledNode, func(c *call) error {
			if c.node.Stopped {
				return c.notReady()
			}
			return c.passed(result)
		}}
	}
	check := func(usage, name, result string) command {
		return command{usage, banner, readyNode, func(c *call) error { return c.checkHealth(result, append([]string{name}, c.args...)...) }}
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
		check("check_if_node_is_quorum_critical", "node-is-quorum-critical", alone),
		check("check_if_node_is_mirror_sync_critical", "node-is-quorum-critical", alone),
		check("await_online_quorum_plus_one", "node-is-quorum-critical", alone),
		check("await_online_synchronized_mirror", "node-is-quorum-critical", alone),
		state("is_running", true),
		state("is_booting", false),
		check("check_alarms", "alarms", noAlarms),
		check("check_local_alarms", "local-alarms", "Node {node} reported no local alarms"),
		check("check_virtual_hosts", "virtual-hosts", "Node {node} reported all vhosts as running"),
		check("check_port_listener PORT", "port-listener", "A listener for port {0} is running on node {node}."),
		check("check_protocol_listener PROTOCOL", "protocol-listener", "A listener for protocol {0} is running on node {node}."),
		{"check_certificate_expiration [--within=N] [--unit=UNIT]", banner, readyNode, func(c *call) error {
			return c.checkHealth("No certificate of node {node} expires within that time", "certificate-expiration",
				cmp.Or(c.flags["within"], "4"), cmp.Or(c.flags["unit"], "weeks"))
		}},
		{"check_port_connectivity [--address=IP]", banner, readyNode, (*call).checkPorts},
		{"alarms", banner, readyNode, (*call).alarms},
		{"listeners", banner, readyNode, (*call).listeners},
	}
}

// passed reports the success of a check. As in RabbitMQ, -s omits that there are no alarms or peers.
func (c *call) passed(result string) error {
	if c.has("silent") && !c.isJSON() && (strings.HasSuffix(c.command, "alarms") || result == alone) {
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

func (c *call) checkPorts() error {
	s, err := c.survey()
	if err != nil {
		return err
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
