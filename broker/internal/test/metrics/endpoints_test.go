package metrics_test

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestNodeIsIdentifiedWithoutALeader(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		leader, followers := m.Roles()
		m.Client("192.0.2.1", leader).As(webtest.Root).Must(http.MethodPut, "/api/cluster-name", `{"name":"shop"}`)
		m.amqp().Channel(1).Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true})
		followers[0].Stop()
		followers[1].Stop()
		m.Await("the leader to step down", func() bool { return !leader.Broker().Where().Serving })
		m.Await("gossip", func() bool { return leader.Node().Presence().AbsentMembers == 2 })
		_, id := leader.Broker().Self()
		m.scrape(leader, "/metrics").expect(t, samples{
			`identity_info{rabbitmq_cluster="shop",rabbitmq_cluster_permanent_id="` + id +
				`",rabbitmq_endpoint="aggregated",rabbitmq_node="warren@` + leader.ID + `"}`: 1,
			"warren_ready": 0, "warren_raft_voters": 3, "warren_raft_voters_reachable": 1,
			"unreachable_cluster_peers_count": 2, "queues": 0, "queues_created_total": 1})
	})
}

func TestAlarmIsReportedByItsNode(t *testing.T) {
	monitor(t, 0, func(t *testing.T, m monitored) {
		m.Await("the alarm", func() bool { return m.sum("/metrics")["warren_publishers_blocked"] > 0 })
		m.sum("/metrics").expect(t, samples{"alarms_free_disk_space_watermark": 1, "alarms_memory_used_watermark": 0,
			"alarms_file_descriptor_limit": 0})
	}, func(c *server.Config) {
		if w := &c.Broker.Watermarks; c.Cluster.NodeID == "n2" {
			w.MemoryUsed, w.MinDiskFree = func() uint64 { return 0 }, 2
			w.DiskFree = func() (uint64, error) { return 1, nil }
		}
	})
}

func TestDetailedSelectsFamiliesAndVhosts(t *testing.T) {
	monitor(t, 2, func(t *testing.T, m monitored) {
		leader, _ := m.Roles()
		api := m.Client("192.0.2.1", leader).As(webtest.Root)
		api.Must(http.MethodPut, "/api/vhosts/other", "")
		for _, queue := range []string{"%2F/a", "%2F/b", "%2F/deep", "other/c"} {
			api.Must(http.MethodPut, "/api/queues/"+queue, `{"durable":true}`)
		}
		m.amqp().Fill("deep", "x")
		const omitted = `warren_metrics_omitted_objects{kind="queue"}`
		m.sum("/metrics").expect(t, samples{"queues": 4, omitted: 2})
		for query, want := range map[string][]string{
			"": nil, "family=unknown": nil, "family=queue_coarse_metrics&vhost=unknown": nil,
			"family=queue_consumer_count": {`queue_consumers{queue="a",vhost="/"}`, `queue_consumers{queue="deep",vhost="/"}`},
			"family=queue_consumer_count&family=queue_coarse_metrics&vhost=other": {
				`queue_consumers{queue="c",vhost="other"}`, `queue_messages_ready{queue="c",vhost="other"}`,
				`queue_messages_unacked{queue="c",vhost="other"}`, `queue_messages{queue="c",vhost="other"}`},
			"family=channel_metrics&vhost=other": nil,
		} {
			var got []string
			all := m.scrape(leader, "/metrics/detailed?"+query)
			for series := range all {
				if name, ok := strings.CutPrefix(series, "detailed_"); ok {
					got = append(got, name)
				}
			}
			slices.Sort(got)
			if !slices.Equal(got, want) || all.count(`rabbitmq_endpoint="detailed"`) != 1 ||
				all.count("go_goroutines") != 0 {
				t.Errorf("?%s: got %v, want the identity and %q", query, all, want)
			}
		}
		if all := m.scrape(leader, "/metrics/detailed?family=queue_metrics,queue_consumer_count"); all.count("queue_consumers{") != 2 {
			t.Errorf("a metric of two families: got %v, want it once per queue", all)
		}
	})
}

func TestLimitOfZeroRevealsNoNames(t *testing.T) {
	monitor(t, 0, func(t *testing.T, m monitored) {
		m.amqp().Channel(1).Declare(&amqp091.QueueDeclare{Queue: "secret", Durable: true})
		for _, path := range []string{"/metrics", "/metrics/per-object", "/metrics/detailed?family=queue_metrics"} {
			all := m.sum(path)
			all.expect(t, samples{`warren_metrics_omitted_objects{kind="queue"}`: 1})
			if all.count("secret")+all.count("vhost=") > 0 {
				t.Errorf("%s has names: %v", path, all)
			}
		}
	})
}

func TestMetricsPortServesOnlyMetricsUnderTheSameRule(t *testing.T) {
	monitor(t, 0, func(t *testing.T, m monitored) {
		web := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return m.Dialer("192.0.2.1")(ctx, address)
		}}}
		defer web.CloseIdleConnections()
		login := webtest.Root + ":" + webtest.Password + "@"
		for _, c := range []struct {
			login, path string
			status      int
		}{
			{login, "/metrics", 200}, {login, "/metrics/per-object", 200}, {login, "/metrics/detailed?family=ra_metrics", 200},
			{"", "/metrics", 401}, {"", "/metrics/per-object", 401}, {"", "/metrics/detailed", 401},
			{login, "/", 404}, {login, "/api/overview", 404}, {login, "/v1/cluster", 404}, {login, "/metrics/../v1/cluster", 404},
		} {
			r, err := web.Get("http://" + c.login + m.Nodes[0].MetricsAddr() + c.path)
			m.check(err)
			m.check(r.Body.Close())
			if r.StatusCode != c.status {
				t.Errorf("%s%s: got status %d, want %d", c.login, c.path, r.StatusCode, c.status)
			}
		}
	}, func(c *server.Config) { c.Metrics.Addr, c.Broker.StatusLogin = c.Cluster.NodeID+":15692", true })
}

func TestCapOfZeroRevealsNothingAboutAVhost(t *testing.T) {
	monitor(t, 0, func(t *testing.T, m monitored) {
		leader, _ := m.Roles()
		m.amqp().Channel(1).Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true})
		for _, vhost := range []string{"%2F", "unknown"} {
			m.scrape(leader, "/metrics/detailed?vhost="+vhost).expect(t, samples{
				`warren_metrics_omitted_objects{kind="queue"}`: 1, `warren_metrics_omitted_objects{kind="connection"}`: 1})
		}
	})
}
