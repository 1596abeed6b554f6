package migrate

import (
	"slices"
	"strings"
)

// RabbitMQ counts the offsets of a stream, not its messages, and AMQP does not show why an offset has no
// delivery. RabbitMQ uses at most one offset of each segment for itself. With the stream plugin, a gap
// may also be a consumer's stored position, or a compressed sub-batch, which only the plugin delivers.
const (
	batchesHidden = "The source has the stream plugin. RabbitMQ does not deliver compressed sub-batches over AMQP, so their " +
		"messages cannot be copied. If any offset is skipped, the command ends with status 1."
	sequencesNotCopied = "The sequences of publishers, with which the stream plugin drops duplicates, are not copied."
	offsetsSkipped     = "RabbitMQ skipped these offsets. They may hold compressed sub-batches, which only a client of the " +
		"stream protocol can read, or no messages: stored consumer positions and new segments use offsets too, " +
		"and retention may have removed some"
	notRetained = "the source still has them, but the stream in Warren has not retained them; raise its limits, " +
		"delete it, and run the command again"
	removedFirst = "the source's retention removed them before they were copied"
)

// hasStreamPlugin reports whether clients can use RabbitMQ's stream protocol.
func (o overview) hasStreamPlugin() bool {
	return !o.isWarren() && slices.ContainsFunc(o.Listeners, func(l listener) bool {
		return strings.HasPrefix(l.Protocol, "stream")
	})
}

// dropped returns how many of the messages that this run has copied the stream in Warren has lost.
func (k *task) dropped() int64 {
	return max(min(k.arrived(), k.depth.retained-k.depth.ready)-k.inWarren(), 0)
}

// uncopied returns the offsets of a stream that are neither left to copy nor in Warren, and are not known
// to be empty. It is the largest of several lower bounds. Those that compare the two brokers also hold for
// what an earlier run has copied.
func (k *task) uncopied() int64 {
	d := k.depth
	readable := d.end - d.first
	inThisRun := k.dropped() + max(k.overtaken, k.seen-d.ready-k.arrived()-d.empty)
	// Messages that only Warren has make this bound too low.
	byCounts := max(d.retained, readable) - d.ready - d.empty - k.inWarren()
	var byGaps int64
	if d.hidesBatches && k.to != nil && k.to.isStream() {
		byGaps = max(d.retained-readable, 0) + k.to.Stream.Next - k.to.Stream.First - k.to.messages()
	}
	var byComparison int64
	if d.lastDropped {
		byComparison = 1
	}
	return max(inThisRun, byCounts, byGaps, byComparison)
}

// whyUncopied names the likeliest cause of the offsets that uncopied counts.
func (k *task) whyUncopied(fromRabbitMQ bool) string {
	switch d := k.depth; {
	case d.missing || !k.listed:
		return "the stream was deleted at the source before they were copied"
	case k.dropped() > 0:
		return notRetained
	case k.overtaken > 0:
		return removedFirst
	case k.to != nil && k.to.Stream.First > d.first:
		return notRetained
	case fromRabbitMQ:
		return offsetsSkipped
	}
	return removedFirst
}
