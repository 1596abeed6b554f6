package management

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/protocol/native"
)

// Times that other nodes get to send their reports. The overview is polled often, and takes only
// the listeners from them.
const (
	nodesReportTimeout    = 2 * time.Second
	overviewReportTimeout = time.Second
)

// Node describes the node that runs the API. Package server sets all fields. For the zero value,
// the API reports only what the broker and the process know.
type Node struct {
	Listeners    []nodeinfo.Listener
	Report       func() nodeinfo.Report
	Others       func(context.Context) map[string]nodeinfo.Report // reports of running members, by node ID
	Ready        func(context.Context) error                      // nil if the node can serve clients
	Certificates func() []nodeinfo.Certificate
	Drain        func(context.Context) error
	Revive       func() error
	MaxMessage   uint64 // limit on the bytes of a published body, besides the request's; 0 for none
	// Summaries returns the samples that this node has from any leader, oldest first. It may be nil.
	Summaries func(from, to time.Time) []broker.TrafficSummary
	// Sessions asks a node for the sessions of a user's AMQP 1.0 connection. The answer is a JSON array,
	// or null if the node has no such connection. The function may be nil.
	Sessions func(ctx context.Context, nodeID, connection, user string) ([]byte, error)
}

// bareNode returns the replacement for the zero Node.
func bareNode(b *broker.Broker) Node {
	meter := nodeinfo.NewMeter()
	return Node{
		Report: func() nodeinfo.Report {
			self, _ := b.Self()
			return meter.Report(nodeinfo.Advertised(self), nil)
		},
		Others:       func(context.Context) map[string]nodeinfo.Report { return map[string]nodeinfo.Report{} },
		Ready:        func(context.Context) error { return leaderKnown(b) },
		Certificates: func() []nodeinfo.Certificate { return nil },
		Drain:        func(context.Context) error { return errors.ErrUnsupported },
		Revive:       func() error { return errors.ErrUnsupported },
	}
}

func (a *api) nodeID() string {
	self, _ := a.Broker.Self()
	return self.NodeID
}

// nodeName returns this node's name in RabbitMQ's format.
func (a *api) nodeName() string { return a.Broker.NodeName(a.nodeID()) }

// isNameOf reports whether a name in a route refers to a node. A node's default name always does.
func (a *api) isNameOf(id, name string) bool {
	return name == a.Broker.NodeName(id) || name == nodeinfo.NamePrefix+id
}

// askedNode returns the name of the node that the client sent the request to.
func (c *call) askedNode() string {
	return c.Broker.NodeName(cmp.Or(netio.RelayFrom(c.r.Context()), c.nodeID()))
}

// reports returns the reports of this node and of those that answer within timeout, by node ID.
func (c *call) reports(timeout time.Duration) map[string]nodeinfo.Report {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	reports := c.Node.Others(ctx)
	reports[c.nodeID()] = c.Node.Report()
	return reports
}

// endpoints returns the listeners and the HTTP contexts of all running nodes.
func (c *call) endpoints() (listeners, contexts []object) {
	listeners, contexts = []object{}, []object{}
	reports := c.reports(overviewReportTimeout)
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		name := c.Broker.NodeName(id)
		listeners = append(listeners, listenersOf(name, reports[id].Listeners)...)
		contexts = append(contexts, contextsOf(name, reports[id].Listeners)...)
	}
	return listeners, contexts
}

func listenersOf(name string, listeners []nodeinfo.Listener) []object {
	list := []object{}
	for _, l := range listeners {
		host, port := splitHostPort(l.Address)
		list = append(list, object{"node": name, "protocol": l.Protocol, "ip_address": host,
			"port": port, "socket_opts": object{}, "tls": l.TLS})
	}
	return list
}

// contextsOf describes the HTTP applications of a node. RabbitMQ gives their ports as strings.
func contextsOf(name string, listeners []nodeinfo.Listener) []object {
	contexts := []object{}
	for _, l := range listeners {
		if l.Protocol == nodeinfo.HTTP || l.Protocol == nodeinfo.HTTPS {
			host, port := splitHostPort(l.Address)
			contexts = append(contexts, object{"node": name, "description": "Warren Management", "path": "/",
				"ip": host, "port": strconv.Itoa(port), "ssl": l.TLS})
		}
	}
	return contexts
}

// member is what is known about a node. report is zero for a stopped node, and has no figures for
// one of an older release.
type member struct {
	native.MemberStatus
	name   string
	report nodeinfo.Report
}

func (m *member) running() bool { return m.State != native.StateUnreachable }

func (c *call) members() ([]member, error) {
	var reports map[string]nodeinfo.Report
	var work sync.WaitGroup
	work.Go(func() { reports = c.reports(nodesReportTimeout) })
	status, err := c.Status(c.ctx)
	work.Wait()
	if self, _ := c.Broker.Self(); !slices.ContainsFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == self.NodeID }) {
		joining := native.MemberStatus{ID: self.NodeID, State: native.StateNonvoter, Version: self.Version}
		joining.Alarm, joining.Short = c.Broker.Alarm()
		status.Members = append(status.Members, joining)
	}
	members := make([]member, len(status.Members))
	for i, m := range status.Members {
		members[i] = member{m, c.Broker.NodeName(m.ID), reports[m.ID]}
	}
	return members, err
}

// lookupMember returns the node with the given name. While a node is being replaced, two members
// have its name, and the running one is returned.
func (c *call) lookupMember(name string) (*member, error) {
	members, err := c.members()
	var found *member
	for i := range members {
		if m := &members[i]; c.isNameOf(m.ID, name) && (found == nil || m.running()) {
			found = m
		}
	}
	if found == nil {
		return nil, cmp.Or[error](err, errNotFound)
	}
	return found, nil
}

var authMechanisms = []object{
	{"name": "PLAIN", "description": "SASL PLAIN authentication mechanism", "enabled": true},
	{"name": "AMQPLAIN", "description": "AMQPLAIN mechanism", "enabled": true},
}

func (m *member) object() object {
	o := object{"name": m.name, "type": "disc", "running": m.running(), "node_id": m.ID}
	if !m.running() {
		return o
	}
	maps.Copy(o, object{
		"partitions":   []string{}, // Raft never lets the sides of a network partition diverge
		"applications": []object{{"name": "warren", "description": "Warren", "version": m.Version}},
		"contexts":     contextsOf(m.name, m.report.Listeners), "enabled_plugins": []string{}, "cluster_links": []object{},
		"rates_mode": "basic", "exchange_types": exchangeTypes, "auth_mechanisms": authMechanisms, "being_drained": m.report.Drained,
		"rabbitmq_version": compatibleVersion, "erlang_version": runtime.Version(), "erlang_full_version": runtime.Version(),
		"mem_alarm": lowMemory(m.Short), "disk_free_alarm": lowDisk(m.Short),
		"listeners": listenersOf(m.name, m.report.Listeners), "disk_free": m.DiskFree, "disk_free_limit": m.MinDiskFree,
	})
	if m.report.Figures == nil {
		return o
	}
	o["os_pid"], o["uptime"] = strconv.Itoa(m.report.PID), m.report.Uptime.Milliseconds()
	for name, value := range m.report.Figures {
		o[name] = value
	}
	for name, rate := range m.report.Rates {
		o[name+"_details"] = object{"rate": float64(rate)}
	}
	return o
}

// memory returns the node's memory by use, or RabbitMQ's text for a node that cannot be asked.
func (m *member) memory() any {
	if m.report.Memory == nil {
		return "not_available"
	}
	used := m.report.Figures["mem_used"]
	o := object{"strategy": "allocated", "total": object{"allocated": used,
		"erlang": used - m.report.Memory["allocated_unused"]}}
	for name, bytes := range m.report.Memory {
		o[name] = bytes
	}
	return o
}

func (c *call) nodes() error {
	members, err := c.members()
	if err != nil {
		return err
	}
	items := make([]object, len(members))
	for i := range members {
		items[i] = members[i].object()
	}
	return c.list(items)
}

func (c *call) node() error {
	m, err := c.lookupMember(c.args[0])
	if err != nil {
		return err
	}
	o := m.object()
	if m.running() && queryFlag(c.r.URL.Query(), "memory") {
		o["memory"] = m.memory()
	}
	return c.one(o)
}

func (c *call) nodeMemory() error {
	m, err := c.lookupMember(c.args[0])
	if err != nil {
		return err
	}
	return c.one(object{"memory": m.memory()})
}
