package management_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

// purge publishes that many messages to the queue q of the vhost v, and purges them.
func (w *world) purge(messages int) {
	w.root.Must("PUT", "/api/vhosts/v", "")
	w.root.Must("PUT", "/api/queues/v/q", `{"durable":true}`)
	for range messages {
		w.publish("v", "q")
	}
	w.root.Must("DELETE", "/api/queues/v/q/contents", "")
}

func TestTrashRefusesBadRequestsAndKeepsItsMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.purge(3)
		const entry, restore = "/api/trash/v/1", "/api/trash/v/1/restore"
		w.stepsThroughFollower([]step{
			{"GET", "/api/trash/none", "", 404, ""},
			{"GET", "/api/trash/v/one", "", 400, "is a number"},
			{"POST", "/api/trash/v/2/restore", "{}", 404, "no entry 2"},
			{"DELETE", "/api/trash/%2F/1", "", 404, "no entry 1"},
			{"POST", restore, `{"to":"missing"}`, 404, "missing"},
			{"POST", restore, `{"to":""}`, 400, "must not be empty"},
			{"POST", restore, `{"evict":true}`, 400, "evict"},
			{"POST", restore, `{"limit":-1}`, 400, "limit"},
			{"GET", entry, "", 200, `"messages":3`},

			{"PUT", "/api/queues/v/short", `{"durable":true,"arguments":{"x-max-length":1}}`, 201, ""},
			{"POST", restore, `{"to":"short"}`, 200, "QUEUE_FULL"},
			{"GET", entry, "", 200, `"messages":2`},
			{"POST", restore, `{"limit":1}`, 200, `"restored":1`},
			{"DELETE", entry, "", 200, `{"deleted":1}`},
			{"GET", "/api/trash", "", 200, "[]"},
			{"GET", "/api/queues/v/q", "", 200, `"messages":1`},
			{"GET", "/api/discards", "", 200, `"messages":3,"reason":"purged"`},
		})
		if w.log.Count("trash.delete", "user="+webtest.Root, "name=q", "messages=1") != 1 || w.log.Count("trash.restore", "name=q") < 2 {
			t.Errorf("the audit log lacks a record:\n%s", w.log.String())
		}
	})
}

func TestEntryOfAnExchangeNeedsADestination(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const restore = "/api/trash/%2F/1/restore"
		w.stepsThroughFollower([]step{
			{"PUT", "/api/queues/%2F/later", `{"durable":true}`, 201, ""},
			{"PUT", "/api/exchanges/%2F/later", `{"type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}`, 201, ""},
			{"POST", "/api/exchanges/%2F/later/publish", message("k", `{"headers":{"x-delay":60000}}`), 200, "routed"},
			{"DELETE", "/api/exchanges/%2F/later", "", 204, ""},
			{"GET", "/api/trash/%2F/1", "", 200, `"source":"exchange"`},
			{"POST", restore, `{}`, 400, "from exchange 'later', so the key to must name a queue"},
			{"POST", restore, `{"to":"later"}`, 200, `"restored":1`},
			{"GET", "/api/queues/%2F/later", "", 200, `"messages_scheduled":1`},
		})
	})
}

func TestSelectedMessagesCanGoToTheTrash(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.purge(0)
		for range 3 {
			w.publish("v", "q")
		}
		const move = "/api/queues/v/q/move"
		w.stepsThroughFollower([]step{
			{"POST", move, `{"target":"first_queue","trash":true}`, 400, "trash does not apply"},
			{"POST", move, `{"target":"nowhere","limit":1}`, 200, `"moved":1`},
			{"GET", "/api/trash", "", 200, "[]"},
			{"POST", move, `{"target":"nowhere","limit":1,"trash":true}`, 200, `"moved":1`},
			{"POST", move, `{"target":"nowhere","trash":true}`, 200, `"moved":1`},
			{"GET", "/api/trash/v/1", "", 200, `"reason":"selected","received":2`},
		})
		w.root.Expect("GET", "/metrics", "", 200, `warren_trash_reason_messages{reason="selected"} 2`)
	})
}

func TestDeletedQueueIsRestoredWithItsWaitingDeadLetters(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.root.Must("PUT", "/api/vhosts/v", "")
		w.root.Must("PUT", "/api/queues/v/q", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"typo",
			"x-dead-letter-strategy":"at-least-once","x-overflow":"reject-publish"}}`)
		for range 10 {
			w.publish("v", "q")
		}
		w.root.Must("POST", "/api/queues/v/q/get", `{"count":6,"ackmode":"reject_requeue_false","encoding":"auto"}`)
		advance(5*time.Minute + 700*time.Millisecond) // the retries have become rare
		w.root.Must("DELETE", "/api/queues/v/q", "")
		w.root.Must("PUT", "/api/queues/v/q", `{"durable":true}`)
		advance(100 * time.Millisecond)
		w.root.Expect("POST", "/api/trash/v/1/restore", `{}`, 200, `"restored":10`)
	})
}

func TestTrashTime(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.purge(1)
		w.stepsThroughFollower([]step{
			{"GET", "/api/vhosts/v", "", 200, `"trash_ms":86400000`},
			{"PUT", "/api/vhosts/v", `{"trash_ms":-5}`, 400, "trash_ms"},
			{"POST", "/api/definitions", `{"vhosts":[{"name":"v","trash_ms":"soon"}]}`, 400, "trash_ms"},
			{"POST", "/api/definitions", `{"vhosts":[{"name":"v","trash_ms":60000}]}`, 204, ""},
			{"POST", "/api/definitions", `{"vhosts":[{"name":"v"}]}`, 204, ""},
			{"PUT", "/api/vhosts/v", "", 204, ""},
			{"GET", "/api/definitions", "", 200, `"trash_ms":60000`},
		})
		advance(55 * time.Second)
		w.root.Expect("GET", "/api/trash/v/1", "", 200, `"messages":1`)
		advance(7 * time.Second)
		w.root.Expect("GET", "/api/trash/v/1", "", 404, "it may have ended")
		w.root.Expect("GET", "/metrics", "", 200, `warren_trash_deleted_messages_total{cause="ended"} 1`)
	})
}

func TestNothingIsKeptBelowTheLevelOfTheTrash(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.purge(2)
		w.stepsThroughFollower([]step{
			{"GET", "/api/trash", "", 200, "[]"},
			{"PUT", "/api/vhosts/v", `{"trash_ms":0}`, 400, "needs feature level"},
			{"GET", "/api/queues/v/q", "", 200, `"messages":2,"reason":"purged"`},
		})
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelTrash - 1)) })
}
