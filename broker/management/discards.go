package management

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// The list of discarding queues has this many, and considers the reasons that occurred within the period.
const (
	maxDiscardingQueues = 10
	discardPeriod       = time.Hour
)

func discardObjects(counts []fsm.DiscardCount) []object {
	list := make([]object, len(counts))
	for i, d := range counts {
		list[i] = object{"reason": d.Reason, "messages": d.Messages, "first": timeText(d.First), "last": timeText(d.Last)}
	}
	return list
}

func (c *call) addDiscards(o object, q *broker.QueueRow) {
	if counts := c.inspection.DiscardsOf(q); len(counts) > 0 {
		o["discarded"] = discardObjects(counts)
	}
}

// discards responds with the cluster's counts, and with the queues that have recently discarded the most.
func (c *call) discards() error {
	type row struct {
		fsm.QueueDiscards
		vhost    string
		messages uint64
	}
	var top []row
	since, queues := time.Now().Add(-discardPeriod).UnixMilli(), 0
	vhosts := c.inspection.Vhosts()
	if len(c.args) > 0 {
		v, err := c.lookupVhost(c.args[0])
		if err != nil {
			return err
		}
		vhosts = []fsm.VhostInfo{v}
	}
	for _, v := range vhosts {
		c.inspection.ScanDiscards(v, func(q fsm.QueueDiscards) {
			q.Discards = slices.DeleteFunc(q.Discards, func(d fsm.DiscardCount) bool {
				return d.Last < since || d.Reason == "retention" // every stream would be listed
			})
			r := row{QueueDiscards: q, vhost: v.Name}
			for _, d := range q.Discards {
				r.messages += d.Messages
			}
			if r.messages == 0 {
				return
			}
			queues++
			at, _ := slices.BinarySearchFunc(top, r, func(a, b row) int {
				return cmp.Or(cmp.Compare(b.messages, a.messages), cmp.Compare(a.vhost, b.vhost), cmp.Compare(a.Name, b.Name))
			})
			top = slices.Insert(top, at, r)[:min(len(top)+1, maxDiscardingQueues)]
		})
	}
	items := make([]object, len(top))
	for i, r := range top {
		items[i] = object{"vhost": r.vhost, "name": r.Name, "messages": r.messages, "discarded": discardObjects(r.Discards)}
	}
	return c.ok(object{"discarded": discardObjects(c.inspection.Discards()), "queues": items, "queue_count": queues})
}
