package rabbitctl

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

type listener struct {
	Node      string `json:"node"`
	Interface string `json:"interface"`
	Port      int    `json:"port"`
	Protocol  string `json:"protocol"`
	Purpose   string `json:"purpose"`
}

func (l listener) String() string {
	return fmt.Sprintf("Interface: %s, port: %d, protocol: %s, purpose: %s", l.Interface, l.Port, l.Protocol, l.Purpose)
}

var purposes = map[string]string{"amqp": "AMQP 0-9-1 and AMQP 1.0", "amqp/ssl": "AMQP 0-9-1 and AMQP 1.0 over TLS",
	"http": "HTTP API", "https": "HTTP API over TLS (HTTPS)", "mqtt": "MQTT", "mqtt/ssl": "MQTT over TLS",
	"stomp": "STOMP", "stomp/ssl": "STOMP over TLS", "stream": "stream", "stream/ssl": "stream over TLS",
	"http/prometheus": "Prometheus exporter API over HTTP", "https/prometheus": "Prometheus exporter API over TLS (HTTPS)"}

type alarm struct {
	Node     string `json:"node"`
	Type     string `json:"type"`
	Resource string `json:"resource"`
}

func (a alarm) String() string {
	return map[string]string{"memory": "Memory", "disk": "Free disk space"}[a.Resource] + " alarm on node " + a.Node
}

var errNoState = errors.New("the node does not report its state")

// survey is the state of one member.
type survey struct {
	name      string
	node      object
	listeners []listener
	alarms    []alarm
}

func (s survey) running() bool { return s.node.text("running") == "true" }
func (s survey) drained() bool { return s.node.text("being_drained") == "true" }

// members returns the state of all members, which needs no leader.
func (c *call) members() (list []survey, err error) {
	nodes, err := get[[]object](c, "nodes")
	if len(nodes) > 0 && c.node.State == nil {
		err = c.completeOlderNode(nodes[0])
	}
	for _, node := range nodes {
		list = append(list, surveyOf(node))
	}
	return list, err
}

// completeOlderNode adds what a node of 0.4.0 does not report. Such a node keeps running
// after an upgrade of its package.
func (c *call) completeOlderNode(node object) error {
	overview, err := get[object](c, "overview")
	vhosts, failed := get[[]object](c, "vhosts")
	totals := overview.child("object_totals")
	node["name"], node["listeners"] = encode(c.node.Name), overview["listeners"]
	c.node.State = &adminsocket.NodeState{ID: node.text("node_id"), ClusterName: overview.text("cluster_name"),
		Connections: int(totals.number("connections")), Queues: int(totals.number("queues")), Vhosts: len(vhosts)}
	return cmp.Or(err, failed)
}

// survey returns the state of this node.
func (c *call) survey() (survey, error) {
	members, err := c.members()
	isSelf := func(s survey) bool { return s.running() && s.node.text("node_id") == c.node.State.ID }
	if i := slices.IndexFunc(members, isSelf); i >= 0 && err == nil {
		return members[i], nil
	}
	return survey{}, cmp.Or(err, errNoState)
}

func surveyOf(node object) survey {
	s := survey{name: node.text("name"), node: node, alarms: []alarm{}, listeners: []listener{}}
	for _, a := range [][2]string{{"mem_alarm", "memory"}, {"disk_free_alarm", "disk"}} {
		if node.text(a[0]) == "true" {
			s.alarms = append(s.alarms, alarm{s.name, "resource_limit", a[1]})
		}
	}
	rows, _ := parseJSON[[]object](node.text("listeners")) // a stopped node has none
	for _, row := range rows {
		l := listener{Node: s.name, Interface: row.text("ip_address"), Port: int(row.number("port")), Protocol: row.text("protocol")}
		if strings.Contains(l.Interface, ":") {
			l.Interface = "[" + l.Interface + "]"
		}
		samePort := func(other listener) bool { return other.Port == l.Port && other.Interface == l.Interface }
		if l.Purpose = purposes[l.Protocol]; l.Purpose != "" && !slices.ContainsFunc(s.listeners, samePort) {
			s.listeners = append(s.listeners, l)
		}
	}
	return s
}

func (o object) number(key string) int64 {
	n, _ := parseJSON[int64](o.text(key)) // a missing figure is 0
	return n
}

// lines formats one item on each line.
func lines[T any](prefix string, items []T) string {
	list := make([]string, len(items))
	for i, item := range items {
		list[i] = prefix + clean(fmt.Sprint(item))
	}
	return cmp.Or(strings.Join(list, "\n"), "(none)")
}

func (c *call) status() error {
	unit := strings.ToLower(cmp.Or(c.flags["unit"], "gb"))
	scale := map[string]float64{"bytes": 1, "kb": 1e3, "kilobytes": 1e3, "mb": 1e6, "megabytes": 1e6, "gb": 1e9, "gigabytes": 1e9}[unit]
	if scale == 0 {
		return failure{exitUsage, "--unit must be bytes, kb, mb or gb"}
	}
	s, err := c.survey()
	if err != nil {
		return err
	}
	n, totals, plugins := s.node, c.node.State, rabbitconf.ActivePlugins(c.node.Plugins)
	uptime := n.number("uptime") / 1000
	if c.isJSON() {
		c.printJSON(object{"product_name": encode("Warren"), "product_version": encode(c.Version),
			"rabbitmq_version": n["rabbitmq_version"], "erlang_version": n["erlang_version"], "os": encode("Linux"),
			"pid": encode(c.node.PID), "uptime": encode(uptime), "is_under_maintenance": encode(s.drained()),
			"active_plugins": encode(plugins), "enabled_plugin_file": encode(c.node.PluginsFile),
			"data_directory": encode(c.site.DataDir()), "config_files": encode(append([]string{}, c.node.ConfigFiles...)),
			"log_files": encode([]string{"<stdout>"}), "alarms": encode(s.alarms), "listeners": encode(s.listeners),
			"memory": encode(object{"total": encode(object{"rss": n["mem_used"]})}), "vm_memory_high_watermark_limit": n["mem_limit"],
			"disk_free": n["disk_free"], "disk_free_limit": n["disk_free_limit"],
			"file_descriptors": encode(object{"total_used": n["fd_used"], "total_limit": n["fd_total"],
				"sockets_used": n["sockets_used"], "sockets_limit": n["sockets_total"]}),
			"totals": encode(object{"connection_count": encode(totals.Connections), "queue_count": encode(totals.Queues),
				"virtual_host_count": encode(totals.Vhosts)})})
		return nil
	}
	size := func(key string) string {
		return strconv.FormatFloat(math.Round(float64(n.number(key))/scale*1e4)/1e4, 'f', -1, 64) + " " + unit
	}
	c.printSections("Runtime", fmt.Sprintf("OS PID: %d\nOS: Linux\nUptime (seconds): %d\nIs under maintenance?: %t\n"+
		"Product name: Warren\nProduct version: %s\nRabbitMQ version: %s\nNode name: %s",
		c.node.PID, uptime, s.drained(), c.Version, n.text("rabbitmq_version"), clean(c.node.Name)),
		"Plugins", "Enabled plugin file: "+clean(c.node.PluginsFile)+"\nEnabled plugins:", lines(" * ", plugins),
		"Data directory", "Node data directory: "+clean(c.site.DataDir()),
		"Config files", lines(" * ", c.node.ConfigFiles),
		"Alarms", lines("", s.alarms),
		"Memory", "Total memory used: "+size("mem_used")+"\nMemory high watermark setting: "+size("mem_limit"),
		"File Descriptors", "Total: "+n.text("fd_used")+", limit: "+n.text("fd_total"),
		"Free Disk Space", "Low free disk space watermark: "+size("disk_free_limit")+"\nFree disk space: "+size("disk_free"),
		"Totals", fmt.Sprintf("Connection count: %d\nQueue count: %d\nVirtual host count: %d", totals.Connections, totals.Queues, totals.Vhosts),
		"Listeners", lines("", s.listeners))
	return nil
}

func (c *call) printSections(paragraphs ...string) { c.line(strings.Join(paragraphs, "\n\n")) }

// alarms lists those of all nodes, because each can block this node's publishers.
func (c *call) alarms() error {
	members, err := c.members()
	all := []alarm{}
	for _, m := range members {
		all = append(all, m.alarms...)
	}
	switch {
	case err != nil:
		return err
	case c.isJSON():
		c.printJSON(object{"result": encode("ok"), "node": encode(c.node.Name), "alarms": encode(all)})
	case len(all) == 0:
		return c.report(noAlarms)
	default:
		c.line(lines("", all))
	}
	return nil
}

func (c *call) listeners() error {
	switch s, err := c.survey(); {
	case err != nil:
		return err
	case c.isJSON():
		c.printJSON(object{"result": encode("ok"), "node": encode(c.node.Name), "listeners": encode(s.listeners)})
	default:
		c.line(lines("", s.listeners))
	}
	return nil
}
