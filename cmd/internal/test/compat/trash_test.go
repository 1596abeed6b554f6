package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

const trashVhost = "trash"

// writeTrash leaves entries of a queue that remains and of a deleted one, and an entry that a restore
// has emptied. With snapshots, they are all in the first.
func writeTrash(t *testing.T, w *writer) {
	root := w.endpoint.connect(t, "/")
	defer root.close()
	root.request("PUT", "vhosts/"+trashVhost, `{"trash_ms": 172800000}`)
	root.request("PUT", "policies/trash/jobs", `{"pattern": ".", "definition": {"deliver-at-header": "eta"}}`)
	s := w.endpoint.connect(t, trashVhost)
	defer s.close()
	s.queue("purged", table{"x-delivery-limit": 0}, "restored")
	s.request("DELETE", "queues/trash/purged/contents", "")
	s.request("POST", "trash/trash/1/restore", "{}")
	check(t, s.get("purged").Nack(s.ctx, true))
	s.queue("purged", table{"x-delivery-limit": 0}, "a", "b")
	s.request("DELETE", "queues/trash/purged/contents", "")
	s.publish("", "purged", message("live", nil))
	s.queue("deleted", nil, "c")
	s.publish("", "deleted", message("job", dueIn(10*time.Minute, "job", "")))
	s.request("DELETE", "queues/trash/deleted", "")
}

func checkTrash(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelTrash {
		return
	}
	vhost, _ := n.Machine().Vhost(trashVhost)
	if emptied, _ := n.Machine().TrashEntry(vhost.Number, 1); emptied.Restored != 1 {
		t.Errorf("the emptied entry is %+v", emptied)
	}
	got := restoreAll(t, n, trashVhost, "purged", func(e fsm.TrashEntry) string {
		return fmt.Sprint(e.Name, " ", e.Reason, " ", (time.Duration(e.Ends-e.Changed) * time.Millisecond).Round(time.Minute))
	})
	if want := []string{"purged delivery_limit 48h0m0s", "purged purged 48h0m0s", "deleted deleted 48h0m0s"}; !slices.Equal(got, want) {
		t.Errorf("the trash has %q, want %q", got, want)
	}
	s := n.endpoint.connect(t, trashVhost)
	defer s.close()
	s.awaitIDs("purged", "live restored a b c job")
}

const automaticVhost = "automatic"

// writeAutomaticTrash leaves entries of a dead letter, an exchange, a selection and a stream.
func writeAutomaticTrash(t *testing.T, w *writer) {
	root := w.endpoint.connect(t, "/")
	defer root.close()
	root.request("PUT", "vhosts/"+automaticVhost, "")
	s := w.endpoint.connect(t, automaticVhost)
	defer s.close()
	s.queue("q", table{"x-dead-letter-exchange": "missing"}, "dead", "selected")
	check(t, s.get("q").Reject(s.ctx))
	await(t, "the dead letter's entry", func() bool { return strings.Contains(s.request("GET", "trash/automatic", ""), "dead_letter") })
	s.request("POST", "queues/automatic/q/move", `{"target": "nowhere", "trash": true}`)
	s.exchange("later", "x-delayed-message", table{"x-delayed-type": "direct"})
	s.publish("later", "", message("held", table{"x-delay": 10 * time.Minute}))
	s.request("DELETE", "exchanges/automatic/later", "")
	s.queue("stream", table{"x-queue-type": "stream"}, "event")
	s.request("DELETE", "queues/automatic/stream", "")
}

func checkAutomaticTrash(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelFullTrash {
		return
	}
	got := restoreAll(t, n, automaticVhost, "q", func(e fsm.TrashEntry) string { return fmt.Sprint(e.Source, " ", e.Name, " ", e.Reason) })
	want := []string{"queue q dead_letter_unroutable", "queue q selected", "exchange later exchange_deleted", "queue stream deleted"}
	if !slices.Equal(got, want) {
		t.Errorf("the trash has %q, want %q", got, want)
	}
	s := n.endpoint.connect(t, automaticVhost)
	defer s.close()
	await(t, "the restored messages", func() bool {
		return slices.Equal(slices.Sorted(strings.FieldsSeq(s.ids("q"))), []string{"dead", "event", "held", "selected"})
	})
}

// restoreAll restores the trash of a vhost to a queue, and describes its entries, oldest first.
func restoreAll(t *testing.T, n *node, vhost, to string, describe func(fsm.TrashEntry) string) (entries []string) {
	operator, err := n.Broker().Operate(broker.Client{}, vhost)
	check(t, err)
	defer operator.Close()
	for _, e := range slices.Backward(n.Machine().Trash()) {
		if e.Vhost != vhost {
			continue
		}
		entries = append(entries, describe(e))
		for step := (broker.Move{Trash: e.ID, To: to, From: 1}); step.From != 0; {
			moved, err := operator.Move(t.Context(), step)
			check(t, err)
			step.From, step.Upto = moved.Next, moved.Upto
		}
	}
	return entries
}
