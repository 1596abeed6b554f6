package management_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// expectBurst checks the messages that a history counts as published, and its highest backlog.
func (o observed) expectBurst(path string, want float64) {
	o.t.Helper()
	f := o.get(path)
	var published, peak float64
	for i := range int(f.number("samples.length")) {
		field := func(name string) float64 {
			n, _ := f.values[fmt.Sprintf("samples.%d.%s", i, name)].(float64)
			return n
		}
		published, peak = published+field("published")*field("seconds"), max(peak, field("backlog"))
	}
	if published < want-1 || published > want+1 || peak != want {
		o.t.Errorf("%s: got %v published and a peak of %v, want %v: %v", path, published, peak, want, f.values["samples"])
	}
}

func TestHistoryOutlivesEveryNodeOfARollingRestart(t *testing.T) {
	observeForMinutes(t, func(t *testing.T, o observed) {
		publisher := o.amqp("/")
		o.backlog(publisher.Channel(1), "q", 200, nil)
		publisher.Close() // or it would delay its node's shutdown
		advance(traffic.Interval)
		o.api.Must(http.MethodDelete, "/api/queues/%2F/q/contents", "")
		advance(traffic.Interval) // the period is still open
		o.leader.Kill()
		advance(3 * time.Second)
		o.expectBurst("queues/%2F/q/history", 200)

		for _, n := range append(o.followers[:0:0], o.leader, o.followers[1], o.followers[0]) {
			n.Restart()
			o.Leader()
			advance(500 * time.Millisecond) // as when a script continues once the node is ready
		}
		o.api = o.Client("192.0.2.4", o.leader).As(webtest.Root)
		advance(traffic.PeriodLength)
		o.expectBurst("queues/%2F/q/history", 200)
		o.expectBurst("history", 200)
		o.expectBurst("history?age=30", 0)
		o.api.Expect(http.MethodGet, "/api/history?age=soon", "", http.StatusBadRequest, "age must be")

		o.api.Must(http.MethodDelete, "/api/queues/%2F/q", "")
		o.api.Must(http.MethodPut, "/api/queues/%2F/q", "{}")
		o.expectBurst("queues/%2F/q/history", 0)
	})
}

func TestUsersSeeOnlyTheHistoryOfTheirVhosts(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.root.Must(http.MethodPut, "/api/vhosts/own", "")
		o.root.PutUser("tenant", "management")
		o.root.Permit("own", "tenant", ".*", ".*", ".*")
		o.root.PutUser("nobody", "management")
		o.backlog(o.amqp("/").Channel(1), "q", 100, nil)
		o.backlog(o.amqp("own").Channel(1), "q", 7, nil)
		advance(2 * traffic.Interval)
		o.expectBurst("history", 107)
		tenant := observed{o.world, o.relayed.As("tenant")}
		tenant.expectBurst("history", 7)
		tenant.expectBurst("queues/own/q/history", 7)
		tenant.api.Expect(http.MethodGet, "/api/queues/%2F/q/history", "", http.StatusUnauthorized, "")
		observed{o.world, o.relayed.As("nobody")}.expectBurst("history", 0)
	})
}
