package management

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/protocol/native"
)

const noListener = "No active listener"

func (c *call) ownListeners() []nodeinfo.Listener {
	if c.Node.Listeners != nil {
		return c.Node.Listeners
	}
	return c.Node.Report().Listeners
}

// portListener succeeds if this node listens on the port, or advertises it for a listener.
func (c *call) portListener() error {
	want, err := strconv.Atoi(c.args[0])
	if err != nil || want < 0 {
		return badRequest("the port must be a number, not %.40q", c.args[0])
	}
	ports := []int{}
	for _, l := range c.ownListeners() {
		for _, address := range []string{l.Address, l.Bound} {
			if _, port := splitHostPort(address); port != 0 && !slices.Contains(ports, port) {
				ports = append(ports, port)
			}
		}
	}
	if !slices.Contains(ports, want) {
		return c.unhealthy(noListener, object{"missing": want, "ports": ports})
	}
	return c.ok(object{"status": "ok", "port": want})
}

// protocolAliases maps other names of a protocol to the one that listeners have. One listener serves
// all versions of a protocol, also over WebSocket.
var protocolAliases = map[string]string{
	"amqp091": nodeinfo.AMQP, "amqp0.9.1": nodeinfo.AMQP, "amqp0-9-1": nodeinfo.AMQP, "amqp0_9_1": nodeinfo.AMQP,
	"amqp10": nodeinfo.AMQP, "amqp1.0": nodeinfo.AMQP, "amqp1-0": nodeinfo.AMQP, "amqp1_0": nodeinfo.AMQP, "amqp1": nodeinfo.AMQP,
	"amqps": nodeinfo.AMQPS, "amqp+tls": nodeinfo.AMQPS, "amqp+ssl": nodeinfo.AMQPS, "amqp/tls": nodeinfo.AMQPS,
	"mqtt3.1": nodeinfo.MQTT, "mqtt311": nodeinfo.MQTT, "mqtt3.1.1": nodeinfo.MQTT, "mqtt50": nodeinfo.MQTT, "web-mqtt": nodeinfo.MQTT,
	"mqtts": nodeinfo.MQTTS, "mqtt+tls": nodeinfo.MQTTS, "mqtt+ssl": nodeinfo.MQTTS, "mqtt/tls": nodeinfo.MQTTS,
	"stomp1.0": nodeinfo.STOMP, "stomp1.1": nodeinfo.STOMP, "stomp1.2": nodeinfo.STOMP,
	"stomp10": nodeinfo.STOMP, "stomp11": nodeinfo.STOMP, "stomp12": nodeinfo.STOMP,
	"stomp1_0": nodeinfo.STOMP, "stomp1_1": nodeinfo.STOMP, "stomp1_2": nodeinfo.STOMP,
	"web-stomp": nodeinfo.STOMP, "web_stomp": nodeinfo.STOMP, "http/web-stomp": nodeinfo.STOMP,
	"stomps": nodeinfo.STOMPS, "stomp+tls": nodeinfo.STOMPS, "stomp+ssl": nodeinfo.STOMPS, "stomp/tls": nodeinfo.STOMPS,
	"webstomp": nodeinfo.STOMP, "https/web-stomp": nodeinfo.STOMPS, "web-stomp/tls": nodeinfo.STOMPS, "web-stomp/ssl": nodeinfo.STOMPS,
	"streams": nodeinfo.Streams, "stream+tls": nodeinfo.Streams, "stream+ssl": nodeinfo.Streams, "stream/tls": nodeinfo.Streams,
	"http1": nodeinfo.HTTP, "http1.1": nodeinfo.HTTP, "http_api": nodeinfo.HTTP, "management": nodeinfo.HTTP,
	"management_ui": nodeinfo.HTTP, "ui": nodeinfo.HTTP, "prometheus": nodeinfo.Metrics,
	"cli": nodeinfo.Clustering, "distribution": nodeinfo.Clustering, "native": nodeinfo.Native,
}

// protocolListener succeeds if this node serves all the comma-separated protocols.
func (c *call) protocolListener() error {
	var served, wanted, missing []string
	for _, l := range c.ownListeners() {
		served = append(served, l.Protocol)
	}
	for name := range strings.SplitSeq(strings.ToLower(strings.Join(c.args, "/")), ",") {
		name = strings.TrimSpace(name)
		if alias, ok := protocolAliases[name]; ok {
			name = alias
		}
		if wanted = append(wanted, name); !slices.Contains(served, name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return c.unhealthy(noListener, object{"missing": strings.Join(missing, ","), "protocols": served})
	}
	return c.ok(object{"status": "ok", "protocol": strings.Join(wanted, ","), "protocols": served})
}

var daysPerUnit = map[string]int{"days": 1, "weeks": 7, "months": 30, "years": 365}

// certificateExpiration fails if one of this node's certificates expires within the given time.
func (c *call) certificateExpiration() error {
	count, err := strconv.ParseUint(c.args[0], 10, 20)
	if err != nil {
		return badRequest("the time must be a whole number up to 1000000, not %.40q", c.args[0])
	}
	days, ok := daysPerUnit[strings.ToLower(c.args[1])]
	if !ok {
		return badRequest("the unit must be days, weeks, months or years, not %.40q", c.args[1])
	}
	horizon := time.Now().AddDate(0, 0, int(count)*days)
	var expiring []object
	for _, cert := range c.Node.Certificates() {
		if !cert.Expires.After(horizon) {
			expiring = append(expiring, object{"node": c.nodeName(), "use": cert.Use, "subject": cert.Subject,
				"certificate_expires_on": []string{cert.Expires.UTC().Format(time.DateTime)}})
		}
	}
	if len(expiring) > 0 {
		return c.unhealthy("Certificates expiring", object{"expired": expiring})
	}
	return c.healthy()
}

// check returns a health check that fails with the first error of its conditions.
func check(conditions ...func(*call) error) handler {
	return func(c *call) error {
		for _, condition := range conditions {
			if err := condition(c); err != nil {
				return c.unhealthy(err.Error(), object{})
			}
		}
		return c.healthy()
	}
}

func (c *call) isReady() error   { return c.Node.Ready(c.ctx) }
func (c *call) hasLeader() error { return leaderKnown(c.Broker) }

func (c *call) hasFreeSockets() error {
	if used, limit := c.Broker.Sockets(); used >= limit {
		return fmt.Errorf("clients use all %d sockets of this node; raise its open file limit", limit)
	}
	return nil
}

// awaitReady is like isReady, but waits out an election.
func (c *call) awaitReady() error {
	for deadline := time.Now().Add(catchUpTimeout); ; {
		err := c.isReady()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(catchUpPoll):
		case <-c.ctx.Done():
			return err
		}
	}
}

// legacyNodeCheck checks the named node, or else this one. Unlike the other checks, it reports an
// alarm and another node's failure with status 200. Load balancers read only the status, so it is
// 503 if this node cannot serve.
func (c *call) legacyNodeCheck() error {
	problem, _ := c.Broker.Alarm()
	if len(c.args) > 0 && !c.isNameOf(c.nodeID(), c.args[0]) {
		status, err := c.Status(c.ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(status.Members, func(m native.MemberStatus) bool { return c.isNameOf(m.ID, c.args[0]) })
		if i < 0 {
			return errNotFound
		}
		problem = problemOf(&status.Members[i])
	} else if err := c.awaitReady(); err != nil {
		return c.unhealthy(c.visibleAlarm(err.Error()), object{})
	}
	if problem != "" {
		return c.ok(object{"status": "failed", "reason": c.visibleAlarm(problem)})
	}
	return c.healthy()
}

func problemOf(m *native.MemberStatus) string {
	switch {
	case m.State == native.StateUnreachable:
		return "the node is unreachable"
	case m.DiskStall != "":
		return "the node's disk is stalled: " + m.DiskStall
	case m.LeftBehind():
		return leftBehind
	case m.Quarantine != "":
		return "the node is quarantined: " + m.Quarantine
	case m.Stop == native.StopDrained:
		return "the node is drained"
	}
	return m.Alarm
}
