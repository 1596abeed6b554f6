package metrics

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/fsm"
)

var (
	perQueueDiscarded = definition{"warren_per_queue_discarded_total", "",
		"Messages that the queue removed without an acknowledgement and without passing them on, by reason."}
	discarded = definition{"warren_discarded_total", "",
		"Messages that the cluster removed without an acknowledgement and without passing them on, by reason. Only the leader reports it."}
	trashDeleted = definition{"warren_trash_deleted_messages_total", "",
		"Messages that were deleted from the trash. The cause is requested, ended or, for an early deletion, disk, memory or count. Only the leader reports it."}
	trashByReason = definition{"warren_trash_reason_messages", "",
		"Messages in the trash, by the reason for their removal. Only the leader reports it."}

	trashGauges = []figure[fsm.TrashTotals]{
		{"warren_trash_entries", "", "Entries in the trash. Only the leader reports it.",
			func(t *fsm.TrashTotals) float64 { return float64(t.Entries) }},
		{"warren_trash_messages", "", "Messages in the trash. Only the leader reports it.",
			func(t *fsm.TrashTotals) float64 { return float64(t.Messages) }},
		{"warren_trash_stored_bytes", "", "Size on disk of the messages in the trash. Only the leader reports it.",
			func(t *fsm.TrashTotals) float64 { return float64(t.StoredBytes) }},
	}
)

// discards writes the cluster's counts. Each reason has a series, so that its first increase is seen.
func (s *scrape) discards(c *census.Broker) {
	if c.Trash == nil {
		return
	}
	write, _ := s.metric(discarded, "reason")
	for _, reason := range fsm.DiscardReasons() {
		n := uint64(0)
		if at := slices.IndexFunc(c.Discards, func(d fsm.DiscardCount) bool { return d.Reason == reason }); at >= 0 {
			n = c.Discards[at].Messages
		}
		write(float64(n), reason)
	}
	write, _ = s.metric(trashDeleted, "cause")
	for cause, d := range c.Trash.Deleted {
		write(float64(d.Messages), fsm.TrashCause(cause).String())
	}
	write, _ = s.metric(trashByReason, "reason")
	for i, reason := range fsm.DiscardReasons()[:len(c.Trash.ByReason)] {
		write(float64(c.Trash.ByReason[i]), reason)
	}
	writeOne(s, trashGauges, c.Trash)
}

func discardsOf(q *census.Queue) []fsm.DiscardCount {
	if q.Discards == nil {
		return nil
	}
	return *q.Discards
}

func (s *scrape) queueDiscards(queues []labelled[queue]) {
	write, _ := s.metric(perQueueDiscarded, "vhost", "queue", "reason")
	for _, q := range queues {
		for _, d := range discardsOf(q.object) {
			write(float64(d.Messages), q.values[0], q.values[1], d.Reason)
		}
	}
}

// maxDiscardRank is how many of a queue's discarded messages count towards its rank.
const maxDiscardRank = 1000

// discardRank keeps a queue visible that is short because it discards its messages.
func discardRank(q *queue, now time.Time) (n uint64) {
	for _, d := range discardsOf(q) {
		if q.Stream == nil && now.Sub(time.UnixMilli(d.Last)) < rankRetention {
			n += d.Messages
		}
	}
	return min(n, maxDiscardRank)
}
