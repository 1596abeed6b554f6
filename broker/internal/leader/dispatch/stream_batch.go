package dispatch

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/limit/replay"
	"github.com/warrenmq/warren/fsm"
)

// streamBatch holds the messages that a StreamReader has read and not yet delivered.
type streamBatch struct {
	messages []fsm.Message // those that match the filter, with their offset headers
	end      uint64        // sequence after the last message read; 0 if none was
	behind   uint64        // see fsm.StreamRead
	cost     int64         // of the last read; see replay.RatePerCPU
	count    int           // messages to read next time

	buffer *messageList // backing array of messages; nil while there is no batch
	bytes  int64        // memory that the batch refers to
	kept   bool         // bytes counts towards Env.keptBatches
}

// read reads the next batch of a stream, from a sequence on.
func (b *streamBatch) read(env *Env, stream *fsm.QueueInfo, from uint64, plan replay.Plan, filter *streamarg.Filter) (fsm.StreamRead, error) {
	buffer, passes := messageLists.Get().(*messageList), 1+filter.Compiled.Passes
	plan.Bytes = max(plan.Bytes/(1+passes/16), 1) // a costly filter must not prolong the reader's turn
	read, err := env.Machine.ReadStream(stream.Number, from, min(b.count, plan.Count), plan.Bytes, *buffer)
	b.end, b.behind, b.cost = 0, 0, 0
	if corrupt := env.Unrepairable.Skippable(err); corrupt != nil {
		b.end, b.behind, err = slices.Max(corrupt.Sequences)+1, read.Behind, nil
	}
	if err != nil || len(read.Messages) == 0 {
		clear(read.Messages)
		messageLists.Put(buffer)
		return read, err
	}
	all := read.Messages
	*buffer, b.buffer, b.end = all, buffer, max(b.end, all[len(all)-1].Sequence+1)
	b.messages, b.behind, b.bytes = all[:0], read.Behind, 0
	size := 0
	for i := range all {
		convert.Expand(&all[i], stream.Name)
		b.bytes += int64(messageBytes + 2*len(all[i].Properties) + len(all[i].Body))
		b.cost += int64(skippedCost + passes*len(all[i].Properties) + len(all[i].Body))
		if filter.Matches(all[i].Properties) {
			b.cost += deliveredCost - skippedCost
			b.messages = append(b.messages, all[i])
			size += len(all[i].Properties) + streamarg.OffsetBytes
		}
	}
	properties := make([]byte, 0, size) // not reused, because a Sink may retain it
	for i := range b.messages {
		m, at := &b.messages[i], len(properties)
		properties = streamarg.AppendWithOffset(properties, m.Properties, m.Sequence)
		m.Properties = properties[at:len(properties):len(properties)]
	}
	return read, nil
}

// keep is called when the consumer has to wait. It drops the batch if the waiting consumers of all
// streams already keep too much. Otherwise it returns how long the batch may stay.
func (b *streamBatch) keep(env *Env) time.Duration {
	if b.buffer == nil {
		return 0
	}
	if !b.kept {
		if b.kept = true; env.keptBatches.Add(b.bytes) > maxKeptBatchBytes {
			b.drop(env)
			return 0
		}
	}
	return keptBatchTime
}

// drop discards undelivered messages. The next batch is smaller, so that fewer are read twice.
func (b *streamBatch) drop(env *Env) {
	if b.buffer != nil {
		b.count = max(b.count/2, 1)
		b.release(env)
	}
}

// finish releases a batch that was delivered completely.
func (b *streamBatch) finish(env *Env) {
	if b.buffer != nil {
		b.count = min(b.count+b.count/2+1, ReadAheadCount)
		b.release(env)
	}
}

func (b *streamBatch) release(env *Env) {
	if b.kept {
		env.keptBatches.Add(-b.bytes)
	}
	clear(*b.buffer)
	*b.buffer = (*b.buffer)[:0]
	messageLists.Put(b.buffer)
	b.messages, b.buffer, b.end, b.kept = nil, nil, 0, false
}
