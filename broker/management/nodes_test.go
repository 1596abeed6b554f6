package management_test

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func fetch[T any](w *world, c webtest.Client, path string) (v T) {
	w.t.Helper()
	w.check(json.Unmarshal([]byte(c.Must("GET", "/api/"+path, "").Body), &v))
	return v
}

// withAMQP gives every node an AMQP port of its own: 1001 for n1, and so on.
func withAMQP(c *server.Config) { c.AMQPAddr = c.Cluster.NodeID + ":100" + c.Cluster.NodeID[1:] }

// Field report 22.
func TestEveryRunningNodeHasItsFigures(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c, stopped := w.relayed.As(webtest.Root), w.followers[1]
		positive := []string{"mem_used", "uptime", "proc_used", "proc_total", "processors", "sockets_total"}
		if runtime.GOOS == "linux" {
			positive = append(positive, "fd_used", "fd_total")
		}
		w.followers[0].Broker().Enter(7)
		nodes := fetch[[]map[string]any](w, c, "nodes")
		for i, n := range nodes {
			for _, field := range positive {
				if value, _ := n[field].(float64); value <= 0 {
					t.Errorf("%s has %s %v", n["name"], field, n[field])
				}
			}
			sockets := 0.0
			if w.Nodes[i] == w.followers[0] {
				sockets = 7
			}
			if n["mem_limit"] != float64((i+1)<<36) || n["sockets_used"] != sockets || n["os_pid"] != strconv.Itoa(os.Getpid()) {
				t.Errorf("wrong mem_limit, sockets_used or os_pid: %v", n)
			}
		}
		if len(nodes) != 3 {
			t.Errorf("got %d nodes", len(nodes))
		}
		w.followers[0].Broker().Leave(5)
		advance(5 * time.Second)
		c.Expect("GET", "/api/nodes/warren@"+w.followers[0].ID, "", 200, `"sockets_used_details":{"rate":-0.9`)

		stopped.Stop()
		name := "warren@" + stopped.ID
		c.Expect("GET", "/api/nodes", "", 200, `{"name":"`+name+`","node_id":"`+stopped.ID+`","running":false,"type":"disc"}`)
		c.Expect("GET", "/api/nodes/"+name+"/memory", "", 200, "not_available")
		c.Expect("GET", "/api/healthchecks/node/"+name, "", 200, "unreachable")
		c.Expect("GET", "/api/nodes/warren@n4/memory", "", 404, "")
	}, func(c *server.Config) { c.Memory.Live = server.Divide(uint64(c.Cluster.NodeID[1]-'0') << 36).Live })
}

// Field report 28.
func TestOverviewNamesAskedNodeAndAllListeners(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		type listener struct {
			Node, Protocol string
			Port           int
		}
		type overview struct {
			Node      string
			Listeners []listener
			Contexts  []struct{ Node, Port string }
		}
		for _, asked := range w.Nodes {
			got := fetch[overview](w, w.Client("192.0.2.3", asked).As(webtest.Root), "overview")
			if got.Node != "warren@"+asked.ID || len(got.Contexts) != 3 {
				t.Errorf("%s answered as %s with the contexts %v", asked.ID, got.Node, got.Contexts)
			}
			for i, n := range w.Nodes {
				for protocol, port := range map[string]int{"amqp": 1001 + i, "warren": 5670, "http": 15672, "clustering": 5680} {
					if want := (listener{"warren@" + n.ID, protocol, port}); !slices.Contains(got.Listeners, want) {
						t.Errorf("%v lacks %v", got.Listeners, want)
					}
				}
			}
		}
	}, withAMQP)
}

// Field report 24.
func TestAskedNodeAnswersHealthChecks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.relayed.As(webtest.Root)
		expect := func(check string, status int, part string) {
			t.Helper()
			began := time.Now()
			c.Expect("GET", "/api/health/checks/"+check, "", status, part)
			if took := time.Since(began); took >= time.Second {
				t.Errorf("%s took %v", check, took)
			}
		}
		own, leaders := "100"+w.followers[0].ID[1:], "100"+w.leader.ID[1:]
		for _, status := range []int{200, 503} { // with and without a leader
			expect("port-listener/"+own, 200, `"port":`+own)
			expect("port-listener/"+leaders, 503, `"missing":`+leaders)
			expect("port-listener/x", 400, "must be a number")
			expect("protocol-listener/AMQP091", 200, `"protocol":"amqp"`)
			expect("protocol-listener/http%2Fprometheus,clustering", 200, "ok")
			expect("protocol-listener/amqp,mqtt", 503, `"missing":"mqtt"`)
			expect("protocol-listener/amqp10,AMQP1.0,amqp1_0", 200, `"protocol":"amqp,amqp,amqp"`)
			expect("protocol-listener/amqps", 503, `"missing":"amqp/ssl"`)
			expect("certificate-expiration/1/years", 200, "ok")
			expect("certificate-expiration/1/eons", 400, "weeks")
			expect("node-is-mirror-sync-critical", 200, "ok")
			for _, check := range []string{"alarms", "virtual-hosts", "is-in-service", "ready-to-serve-clients",
				"node-is-quorum-critical"} {
				expect(check, status, `"status"`)
			}
			w.followers[1].Stop()
			w.leader.Stop()
			advance(5 * time.Second)
		}
		expect("below-node-connection-limit", 200, "ok")
		_, limit := w.followers[0].Broker().Sockets()
		w.followers[0].Broker().Enter(limit)
		expect("below-node-connection-limit", 503, fmt.Sprint(limit))
	}, withAMQP)
}

// Field report 10.
func TestProbesOfFrameworksSucceed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		type flag struct{ Name, State string }
		c := w.relayed.As(webtest.Root)
		flags := fetch[[]flag](w, c, "feature-flags")
		for _, name := range []string{"stream_queue", "quorum_queue", "maintenance_mode_status", "khepri_db", "mqtt_v5"} {
			if !slices.Contains(flags, flag{name, "enabled"}) {
				t.Errorf("%s is not enabled in %v", name, flags)
			}
			c.Expect("PUT", "/api/feature-flags/"+name+"/enable", "", 204, "")
		}
		c.Expect("PUT", "/api/feature-flags/rabbitmq_4.0.0/enable", "", 400, "unsupported")
		c.Must("PUT", "/api/queues/%2F/q", "")
		c.Expect("GET", "/api/queues/detailed?columns=name", "", 200, `[{"name":"q"}]`)
		c.Must("PUT", "/api/vhosts/detailed", "")
		c.Expect("GET", "/api/queues/detailed", "", 200, "[]")
		w.relayed.Expect("GET", "/cli/rabbitmqadmin", "", 200, "Warren does not include")
	})
}
