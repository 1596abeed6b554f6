package compat

import (
	"fmt"
	"slices"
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
	operator, err := n.Broker().Operate(broker.Client{}, trashVhost)
	check(t, err)
	defer operator.Close()
	if emptied, _ := n.Machine().TrashEntry(operator.Vhost.Number, 1); emptied.Restored != 1 {
		t.Errorf("the emptied entry is %+v", emptied)
	}
	var got []string
	for _, e := range slices.Backward(n.Machine().Trash()) {
		if e.Vhost != trashVhost {
			continue
		}
		got = append(got, fmt.Sprint(e.Name, " ", e.Reason, " ", (time.Duration(e.Ends-e.Changed)*time.Millisecond).Round(time.Minute)))
		for step := (broker.Move{Trash: e.ID, To: "purged", From: 1}); step.From != 0; {
			moved, err := operator.Move(t.Context(), step)
			check(t, err)
			step.From, step.Upto = moved.Next, moved.Upto
		}
	}
	if want := []string{"purged delivery_limit 48h0m0s", "purged purged 48h0m0s", "deleted deleted 48h0m0s"}; !slices.Equal(got, want) {
		t.Errorf("the trash has %q, want %q", got, want)
	}
	s := n.endpoint.connect(t, trashVhost)
	defer s.close()
	s.awaitIDs("purged", "live restored a b c job")
}
