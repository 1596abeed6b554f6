package federation_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// takeOver restarts the site's only link with take-over.
func (s *site) takeOver() { s.restartLink("?take-over=true") }

func (s *site) restartLeader() {
	leader := s.Leader()
	leader.Kill()
	s.Leader()
	leader.Restart()
	s.connect()
}

// twins returns a site that is bound to "a", and a refused one with the same name that is bound to "b".
func twins(w *world) (up, down, twin *site) {
	up, down, twin = w.site("up"), w.site("down"), w.site("twin")
	down.subscribe("a")
	down.federate(up)
	twin.api.Must("PUT", "/api/cluster-name", `{"name": "down"}`)
	twin.subscribe("b")
	twin.setPolicy("-set", "all")
	twin.setUpstream("up", up)
	twin.awaitLinks("same cluster name")
	return up, down, twin
}

// disconnect ends a site's link, which keeps its queue.
func (s *site) disconnect(up *site) {
	s.api.Must("PUT", s.upstreamPath(up.name), `{"value": {"uri": "amqp://root:wrong@n3.`+up.name+`"}}`)
	up.ch.ExpectConsumers(linkQueue, 0)
}

func TestSiteWithTheSameNameStaysRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down, twin := twins(w)
		twin.restartLeader()
		advance(10 * time.Second)
		up.publish("fed", "a", "after a leader change")
		down.expect("after a leader change")

		down.disconnect(up)
		advance(10 * time.Second)
		up.publish("fed", "a", "during an outage")
		twin.api.Must("DELETE", twin.upstreamPath("up"), "")
		advance(10 * time.Second)
		up.publish("fed", "a", "after a removal")
		down.federate(up)
		down.expect("during an outage", "after a removal")
	})
}

func TestTakeOver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down, twin := twins(w)
		twin.subscribe("a")
		twin.takeOver()
		advance(10 * time.Second) // the request ends with its attempt, which finds a consumer
		down.disconnect(up)
		up.publish("fed", "a", "backlog")
		advance(10 * time.Second)
		twin.expect()

		twin.takeOver()
		twin.expect("backlog")
		twin.disconnect(up)
		down.setUpstream("up", up)
		down.awaitLinks("take-over")
		up.awaitBindings("a", "b")

		twin.federate(up)
		twin.api.Must("DELETE", "/api/policies/v/f", "")
		down.awaitLinks(`"status":"running"`)
	})
}

// RabbitMQ's links do not mark their queues.
func TestQueueOfAnUnmarkedLinkIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		up.ch.Bind(up.ch.Queue(linkQueue), up.ch.Exchange(linkQueue+" B", "fanout"), "", nil)
		up.ch.BindExchange(linkQueue+" B", up.ch.Exchange("fed", "topic"), "theirs")
		down.subscribe("ours")
		down.setPolicy("-set", "all")
		down.setUpstream("up", up)
		down.awaitLinks("take-over")
		up.awaitBindings("theirs")
		down.takeOver()
		up.awaitBindings("ours")

		up.ch.Call(&amqp091.QueueDelete{Queue: linkQueue})
		advance(5 * time.Second)
		up.publish("fed", "ours", "new queue")
		down.expect("new queue")
	})
}

func TestRestoredClusterWithTheDefaultNameTakesOver(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down, restored := w.site("up"), w.site("down"), w.site("restored")
		down.api.Must("DELETE", "/api/global-parameters/cluster_name", "")
		down.subscribe("a")
		down.federate(up)
		restored.api.Must("DELETE", "/api/global-parameters/cluster_name", "")
		restored.api.Must("DELETE", "/api/vhosts/v", "")
		restored.api.Must("POST", "/api/restore", down.api.Do("GET", "/api/backup", "").Body)
		restored.api.Must("DELETE", "/api/link-hold", "")
		restored.connect()
		restored.awaitLinks("take-over")
		restored.awaitProblem("--take-over", true)
		up.publish("fed", "a", "for the original")
		down.expect("for the original")

		down.api.Must("PUT", down.upstreamPath("up"), `{"value": {"uri": "amqp://root:wrong@n3.up"}}`)
		down.awaitLinks(`"status":"error"`)
		up.publish("fed", "a", numbers(0, 100)...)
		restored.expect()
		restored.takeOver()
		restored.expect(numbers(0, 100)...)
		if queues := up.list("queues"); len(queues) != 1 {
			t.Errorf("the upstream has %d queues", len(queues))
		}
	})
}

func TestLimitOnTheUpstreamIsNotTakenForAnotherSite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		up.api.Must("PUT", "/api/vhost-limits/v/max-exchanges", `{"value": 0}`)
		down.api.Must("PUT", "/api/cluster-name", `{"name": "'alternate-exchange'"}`)
		down.subscribe("a")
		down.setPolicy("-set", "all")
		down.setUpstream("up", up)
		down.awaitLinks("max-exchanges")
	})
}
