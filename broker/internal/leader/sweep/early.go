package sweep

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// earlyBatch is the work of one ScheduleEarly.
type earlyBatch struct {
	queue   uint64
	runs    []fsm.Run // the messages that are not submitted yet
	claimed int
}

// ScheduleEarly is dispatch.Env.Schedule. The queues of a vhost take turns, which bounds the messages in
// memory. A message that cannot be read stays in its queue, whose dispatcher then reports it.
func (s *Sweeper) ScheduleEarly(ctx context.Context, queue uint64, runs []fsm.Run) (claimed int) {
	q, _ := s.env.Machine.QueueByNumber(queue)
	v, found := s.env.Machine.Vhost(q.Vhost)
	if !found {
		return 0
	}
	b, turn := earlyBatch{queue: queue, runs: runs}, s.earlyTurns.join(v.Number)
	defer s.earlyTurns.leave(v.Number)
	for len(b.runs) > 0 {
		select {
		case turn <- struct{}{}:
		case <-ctx.Done():
			return b.claimed
		}
		err := s.scheduleSome(ctx, v.Number, &b)
		<-turn
		if err != nil {
			select {
			case <-time.After(memoryRetry):
			case <-ctx.Done():
				return b.claimed
			}
		}
	}
	return b.claimed
}

// scheduleSome applies the commands for about dispatch.ReadAheadBytes of a batch.
func (s *Sweeper) scheduleSome(ctx context.Context, vhost uint64, b *earlyBatch) error {
	machine := s.env.Machine
	free, err := s.reserve(b.queue, machine.NextKeptSize(b.queue, b.runs[0].From))
	if err != nil {
		return err
	}
	defer free()
	messages := b.read(machine)
	results, submissions := make(chan fsm.Result, len(messages)), s.env.System.ForVhost(vhost)
	for i := range messages {
		if err := s.submitMessage(ctx, submissions, &messages[i].Message, func(p fsm.Publish) fsm.Command {
			return &fsm.Schedule{Queue: b.queue, Sequence: messages[i].Sequence, Message: p}
		}, func(r fsm.Result) { results <- r }); err != nil {
			return err
		}
	}
	for range messages {
		select {
		case r := <-results:
			b.claimed += int(r.Routed)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// read takes the next messages of the batch, with their BCC headers. Only the first may be large.
func (b *earlyBatch) read(m *fsm.Machine) (messages []fsm.Kept) {
	for bytes := dispatch.ReadAheadBytes; len(b.runs) > 0; {
		run := &b.runs[0]
		if len(messages) > 0 && m.NextKeptSize(b.queue, run.From) > bytes {
			break
		}
		kept, next, _ := m.ReadKept(b.queue, run.From, run.To, releaseStep, bytes)
		for i := range kept {
			bytes -= len(kept[i].Body) + len(kept[i].Properties)
		}
		messages = append(messages, kept...)
		if next > run.From && next <= run.To {
			run.From = next
		} else {
			b.runs = b.runs[1:]
		}
	}
	return messages
}

// vhostTurns holds a semaphore for each vhost that has a user. The zero value is empty.
type vhostTurns struct {
	mu    sync.Mutex
	turns map[uint64]*vhostTurn
}

type vhostTurn struct {
	semaphore chan struct{}
	users     int
}

// join returns the semaphore of a vhost, which has a capacity of 1. The caller must call leave.
func (t *vhostTurns) join(vhost uint64) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.turns == nil {
		t.turns = map[uint64]*vhostTurn{}
	}
	if t.turns[vhost] == nil {
		t.turns[vhost] = &vhostTurn{semaphore: make(chan struct{}, 1)}
	}
	t.turns[vhost].users++
	return t.turns[vhost].semaphore
}

func (t *vhostTurns) leave(vhost uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.turns[vhost].users--
	if t.turns[vhost].users == 0 {
		delete(t.turns, vhost)
	}
}
