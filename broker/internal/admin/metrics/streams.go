package metrics

import (
	"fmt"
	"iter"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/census"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// streamSums summarizes all streams.
type streamSums struct {
	storedBytes uint64
	cursors     census.CursorSummary
}

var streamTotals = []figure[streamSums]{
	{"warren_stream_stored_bytes", "", "Size of all streams as retention counts it; 0 on a follower.",
		func(s *streamSums) float64 { return float64(s.storedBytes) }},
	{"warren_cursors", "", "Named cursors of all streams; 0 on a follower.",
		func(s *streamSums) float64 { return float64(s.cursors.Count) }},
	{"warren_cursor_max_lag_messages", "", "Most retained messages that any cursor has not passed; 0 on a follower.",
		func(s *streamSums) float64 { return float64(s.cursors.MaxLag) }},
	{"warren_cursor_max_lag_seconds", "", "Age of the oldest message that any cursor has not passed; 0 on a follower.",
		func(s *streamSums) float64 { return s.cursors.MaxAge.Seconds() }},
	{"warren_cursor_missed_messages", "",
		"Messages that retention has removed ahead of cursors, summed over all cursors; 0 on a follower.",
		func(s *streamSums) float64 { return float64(s.cursors.Missed) }},
}

// The series of single streams. They take the place of warren_per_queue_*, because retained messages
// are not a backlog.
var (
	perStreamFigures = []figure[queue]{
		{"warren_per_stream_messages", "", "Messages that the stream retains.",
			func(q *queue) float64 { return float64(q.Stream.NextOffset - q.Stream.FirstOffset) }},
		{"warren_per_stream_stored_bytes", "", "Size of the retained messages, which max-length-bytes limits.",
			func(q *queue) float64 { return float64(q.Stream.StoredBytes) }},
		{"warren_per_stream_first_offset", "", "Offset of the oldest retained message; retention has removed all before it.",
			func(q *queue) float64 { return float64(q.Stream.FirstOffset) }},
		{"warren_per_stream_next_offset", "", "Offset that the next message will get.",
			func(q *queue) float64 { return float64(q.Stream.NextOffset) }},
		{"warren_per_stream_age_seconds", "", "Age of the oldest retained message; 0 if there is none.",
			func(q *queue) float64 { return q.Stream.Age.Seconds() }},
		{"warren_per_stream_consumers", "", "Consumers of the stream.", queueConsumers},
		{"warren_per_stream_cursors", "", "Named cursors of the stream.",
			func(q *queue) float64 { return float64(q.Stream.Cursors.Count) }},
		{"warren_per_stream_missed_total", "", "Messages that retention removed before a consumer read them, once per consumer.",
			func(q *queue) float64 { return float64(q.Stream.Missed) }},
	}
	perStreamCounters = counters{
		{"warren_per_stream_published_total", "", "Messages added to the stream.", sumOf(traffic.Publish)},
		{"warren_per_stream_delivered_total", "", "Deliveries to all consumers.", allDeliveries},
		{"warren_per_stream_acked_total", "", "Deliveries acknowledged by clients.", sumOf(traffic.Ack)},
	}
)

// cursor is a cursor with the label values of its stream.
type cursor struct {
	census.Cursor
	vhost, stream string
}

var perCursorGauges = []figure[cursor]{
	{"warren_per_cursor_offset", "", "Offset of the first message that the cursor has not passed.",
		func(c *cursor) float64 { return float64(c.Offset) }},
	{"warren_per_cursor_lag_messages", "", "Retained messages that the cursor has not passed.",
		func(c *cursor) float64 { return float64(c.Lag) }},
	{"warren_per_cursor_lag_seconds", "", "Age of the oldest retained message that the cursor has not passed; 0 if there is none.",
		func(c *cursor) float64 { return c.Age.Seconds() }},
	{"warren_per_cursor_missed_messages", "", "Messages that retention removed before the cursor passed them; 0 once it resumes.",
		func(c *cursor) float64 { return float64(c.Missed) }},
	{"warren_per_cursor_consumers", "", "Consumers of the cursor, of which one is active.",
		func(c *cursor) float64 { return float64(c.Consumers) }},
}

// splitStreams separates the streams from the other queues.
func splitStreams(list []labelled[queue]) (others, streams []labelled[queue]) {
	for _, q := range list {
		if q.object.Stream == nil {
			others = append(others, q)
		} else {
			streams = append(streams, q)
		}
	}
	return others, streams
}

// streams writes the totals of all streams, the series of the listed ones, and those of at most limit
// of their cursors.
func (s *scrape) streams(c *census.Broker, sums *streamSums, list []labelled[queue], r *ranking, limit int) {
	writeOne(s, streamTotals, sums)
	writeEach(s, perStreamFigures, list, "vhost", "queue")
	writeEach(s, perStreamCounters, trafficOf(list, queueTraffic), "vhost", "queue")
	chosen, _ := highest(r, time.Now(), cursorsOf(c, list), limit, func(c *cursor) rank {
		return rank{number: c.Number, size: c.Lag + c.Missed + uint64(c.Consumers), wanted: true}
	})
	s.omitted("cursor", max(sums.cursors.Count-len(chosen), 0))
	cursors, taken := make([]labelled[cursor], len(chosen)), map[[3]string]bool{}
	for i, c := range chosen {
		key := [3]string{c.vhost, c.stream, labelValue(c.Name)}
		for taken[key] { // an escaped name may equal another
			key[2] += fmt.Sprintf("#%d", c.Number)
		}
		cursors[i], taken[key] = labelled[cursor]{c, key[:]}, true
	}
	writeEach(s, perCursorGauges, cursors, "vhost", "queue", "cursor")
}

// cursorsOf yields the cursors of streams; each is valid until the next. It reads one stream at a
// time, so that a scrape's memory does not grow with all their cursors.
func cursorsOf(c *census.Broker, streams []labelled[queue]) iter.Seq[*cursor] {
	return func(yield func(*cursor) bool) {
		var current cursor // declared once, because it escapes to the heap
		for _, q := range streams {
			for _, found := range c.Cursors(q.object) {
				if current = (cursor{found, q.values[0], q.values[1]}); !yield(&current) {
					return
				}
			}
		}
	}
}
