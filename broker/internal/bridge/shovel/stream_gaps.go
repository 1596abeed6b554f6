package shovel

import "log/slog"

// gapWarner reports offsets that a stream does not deliver, as when its retention has passed the shovel.
// Some gaps hold no message, so it reports only those that exceed the connection's earlier ones.
type gapWarner struct {
	log      *slog.Logger
	queue    string
	expected uint64 // the next offset; 0 if any is in order
	largest  uint64
}

// reset prepares for a new connection.
func (g *gapWarner) reset(local bool) {
	g.largest = 0
	if !local {
		g.largest = 1 // RabbitMQ may use an offset of each segment for itself
	}
}

func (g *gapWarner) observe(offset uint64) {
	if g.expected > 0 && offset > g.expected+g.largest {
		g.largest = offset - g.expected
		g.log.Warn("source stream skipped offsets, whose messages its retention may have removed",
			"queue", g.queue, "offset", g.expected, "skipped", g.largest)
	}
	g.expected = offset + 1
}
