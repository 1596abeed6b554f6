package migrate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// copyState compares a source stream with its copy in Warren. All offsets are the source's.
type copyState struct {
	extent
	copied int64 // where the copy continues; 0 if it has not begun
	// crowded is true if other messages in Warren have offsets that the copy has yet to reach.
	crowded  bool
	retained int64 // messages at the source; RabbitMQ counts their offsets, and does so late
	empty    int64 // offsets that are known to have no message, at most
	// hidesBatches is true if any offset may have a message that AMQP does not deliver.
	hidesBatches bool
	// compared is the first message from the offset compare on, if that offset is within the extent.
	compare  int64
	compared sample
	replaced bool // the copy belongs to an earlier stream of the same name
	// lastDropped is true if the source has the last copied offset, and Warren's retention has removed
	// it. Only the shovel can then tell whether the stream was declared again.
	lastDropped bool
}

// remaining returns the number of offsets to copy, which exceeds that of messages if there are gaps.
func (c copyState) remaining() int64 {
	if c.replaced {
		return c.end - c.first
	}
	return max(c.end-max(c.first, c.copied), 0)
}

// streams counts what is left to copy of the source's streams. The progress of each copy is a cursor
// of the stream in Warren, which the shovel moves together with the messages.
type streams struct {
	counter *counter
	from    *broker
	warren  *adminapi.Client
	cursor  string
	// witnesses has an entry for each stream that this run has measured.
	witnesses map[queueID]witness
}

// cursorFor returns the name of the cursors that record copies from a broker. Each source has its
// own, since the offsets of two are unrelated.
func cursorFor(ctx context.Context, from *broker) (name string, err error) {
	var id string
	if from.isWarren() {
		id, err = from.clusterID(ctx)
	} else {
		var parameter object
		err = from.api.Get(ctx, adminapi.Path("global-parameters", "internal_cluster_id"), &parameter)
		if id = parameter.text("value"); adminapi.Status(err) == http.StatusNotFound {
			err = nil
		}
	}
	sum := sha256.Sum256([]byte(cmp.Or(id, from.Cluster)))
	return fmt.Sprintf("%s%x", shovelPrefix, sum[:8]), err
}

// count replaces the depths of the source's streams with what is left to copy. warren holds
// Warren's queues, as listed before the call.
func (s *streams) count(ctx context.Context, source []*queue, warren map[queueID]*queue, depths map[queueID]depth) error {
	names, found := map[string][]string{}, map[string][]depth{} // by vhost
	for _, q := range source {
		if !q.isStream() {
			continue
		}
		d := depths[q.queueID]
		d.retained, d.hidesBatches = d.ready, s.from.hasStreamPlugin()
		if d.consumers = 0; !d.missing && d.refusal == "" { // a stream's consumers take nothing away
			if err := s.readCursor(ctx, warren[q.queueID], &d); err != nil {
				return err
			}
			d.compare = s.offsetToCompare(q.queueID, d.copied)
			names[q.Vhost], found[q.Vhost] = append(names[q.Vhost], q.Name), append(found[q.Vhost], d)
		}
		depths[q.queueID] = d
	}
	for vhost := range names {
		if err := s.counter.measure(ctx, vhost, names[vhost], found[vhost]); err != nil {
			if s.from.hasStreamPlugin() && strings.HasPrefix(s.from.RabbitMQVersion, "3.") {
				err = fmt.Errorf("%w (RabbitMQ 3 closes a connection that reads a compressed sub-batch; check the streams of vhost %q)", err, vhost)
			}
			return atSource(err)
		}
		for i, d := range found[vhost] {
			id := queueID{vhost, names[vhost][i]}
			if to := warren[id]; to != nil && d.copied == 0 {
				d.crowded = to.Stream.Next > d.first
			}
			if d.refusal == "" {
				var err error
				if d.refusal, err = s.checkRestart(ctx, id, &d.copyState); err != nil {
					return err
				}
			}
			d.ready = d.remaining()
			if err := s.countEmpty(ctx, id, &d.copyState); err != nil {
				return atSource(err)
			}
			depths[id] = d
		}
	}
	return nil
}

// countEmpty records how many offsets of a measured stream can be skipped without losing a message.
func (s *streams) countEmpty(ctx context.Context, id queueID, c *copyState) error {
	if s.from.isWarren() {
		c.empty = max(c.end-c.first-c.retained, 0)
		return nil
	}
	if c.hidesBatches || c.end == 0 {
		return nil
	}
	var stream struct{ Segments int64 } // 0 without statistics
	err := s.from.api.Get(ctx, adminapi.Path("queues", id.Vhost, id.Name), &stream)
	if c.empty = stream.Segments; adminapi.Status(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// recount returns a stream's depth with the current progress of its copy, and the extent as of the
// last count. now is the result of a passive declare.
func (s *streams) recount(ctx context.Context, to *queue, last, now depth) (depth, error) {
	d := depth{copyState: last.copyState, missing: now.missing, refusal: cmp.Or(now.refusal, last.refusal)}
	err := s.readCursor(ctx, to, &d)
	if !d.missing {
		d.ready = d.remaining()
	}
	return d, err
}

// readCursor records the progress of the copy into a queue in Warren, which may be nil.
func (s *streams) readCursor(ctx context.Context, to *queue, d *depth) error {
	if to == nil || !to.isStream() {
		return nil
	}
	var cursor struct{ Offset, Lag, Missed int64 }
	switch err := s.warren.Get(ctx, adminapi.Path("queues", to.Vhost, to.Name, "cursors", s.cursor), &cursor); {
	case err == nil:
		d.copied, d.crowded = cursor.Offset, cursor.Lag+cursor.Missed > 0
	case adminapi.Status(err) == http.StatusNotFound:
		d.copied = 0
	case adminapi.Temporary(err) || ctx.Err() != nil:
		return inWarren(err)
	default:
		d.refusal = "Warren does not show the progress of the stream's copy: " + err.Error()
	}
	return nil
}

// What a stream's copy may fail to preserve.
const (
	offsetsShifted = "Other messages have entered these streams in Warren. Nothing is skipped, but messages that " +
		"are copied after them can get higher offsets than at the source."
	copyOvertaken = "The source's retention has passed the point up to which these streams were copied. " +
		"Messages that it removed first are missing in Warren."
)

// overtaken reports whether the source no longer has the offset at which the copy continues.
func (c copyState) overtaken() bool { return c.copied > 0 && c.first > c.copied }

// noteStream reports what affects the copying of one stream.
func (r *remarks) noteStream(q *queue, d depth) {
	note := func(text string) { r.differences.add(text, q.String()) }
	note("Streams are copied with their offsets, and stay unchanged at the source. Arrival times start again, " +
		"which affects x-max-age and consumers that start at a time. " +
		"Warren's cursors are copied when the command ends, but the offsets of the stream protocol are not.")
	if d.hidesBatches {
		note(batchesHidden)
		note(sequencesNotCopied)
	}
	if d.ready == 0 {
		return
	}
	if q.has("max-length-bytes") {
		note("Size limits of streams are exact in Warren, which can therefore retain fewer messages than the source.")
	}
	if d.crowded {
		note(offsetsShifted)
	}
	if d.overtaken() {
		note(copyOvertaken)
	}
}

// setDepth records a count of the task's queue, and what it shows about a stream's copy.
func (k *task) setDepth(d depth) {
	advanced := k.turns > 0 && d.copied > k.depth.copied
	k.shifted = k.shifted || advanced && (d.crowded || k.depth.crowded)
	if d.overtaken() && d.ready > 0 {
		k.overtaken = max(k.overtaken, d.first-d.copied)
	}
	k.seen = max(k.seen, k.moved+d.ready) // moved is the older count, so no message is in both
	d.empty = max(d.empty, k.depth.empty) // seen includes them, also after retention has removed them
	k.depth = d
}
