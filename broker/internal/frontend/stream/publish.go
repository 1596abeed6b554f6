package stream

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// A command takes entries up to these limits, or one larger entry.
const (
	maxBatchBytes    = fsm.MaxInlineBody
	maxBatchMessages = 4096

	entryOverhead = 20 // bounds what fsm.AppendStreamEntry adds besides the filter value
)

// publish queues the entries of a Publish.
func (n *connection) publish(r *frame.Request) {
	n.mu.Lock()
	p := n.publishers[r.ID]
	n.mu.Unlock()
	if p == nil {
		n.refuseEntries(&publisher{id: r.ID}, r.Entries, frame.NoPublisher)
		return
	}
	buffer := bodypool.Get(r.Entries.Size())
	entries := r.Entries.CopyTo(buffer)
	n.channel.Do(cap(buffer), func() (err error) {
		defer bodypool.Put(buffer)
		for entries.Size() > 0 && err == nil {
			switch {
			case p.dropped.Load():
				n.refuseEntries(p, entries, frame.NoPublisher)
				return nil
			case p.failed.Load():
				n.refuseEntries(p, entries, frame.PreconditionFailed)
				return nil
			}
			err = n.appendBatch(p, &entries)
		}
		return err
	})
}

// batch is the part of a publisher's entries that one command stores.
type batch struct {
	connection *connection
	publisher  *publisher
	maxMessage int
	ids        []uint64
	command    fsm.AppendToStream
	release    func() // see connection.reserve
}

// extent is the size of a command.
type extent struct {
	entries, messages int
	encoded, stored   int // bytes; the latter has a filter value for each message
}

// measure returns the size of the next command, or the error of its first entry.
func (n *connection) measure(entries frame.Entries, maxMessage int) (x extent, err error) {
	for e := new(frame.Entry); entries.Next(e); x.entries++ {
		size := entryOverhead + e.StoredSize()
		err := e.Check(maxMessage)
		if err == nil && e.StoredSize() > maxBatchBytes { // it becomes one log entry, as a transaction does
			err = n.server.config.Frontend.Broker.CheckTransactionSize(uint64(e.StoredSize()))
		}
		if x.entries == 0 && err != nil {
			return x, err
		}
		if err != nil || x.entries > 0 && (x.stored+size > maxBatchBytes || x.messages+e.Messages > maxBatchMessages) {
			break
		}
		x.messages, x.encoded, x.stored = x.messages+e.Messages, x.encoded+entryOverhead+len(e.Filter)+e.Size, x.stored+size
	}
	return x, nil
}

// maxMessage returns the size limit of a message.
func (s *Server) maxMessage() int {
	if s.config.FeatureLevel() < fsm.LevelStreamEntries {
		return int(min(s.config.MaxMessage, fsm.MaxInlineBody))
	}
	return int(s.config.MaxMessage)
}

// appendBatch submits or refuses the next entries. An error ends the connection.
func (n *connection) appendBatch(p *publisher, entries *frame.Entries) error {
	var e frame.Entry
	maxMessage := n.server.maxMessage()
	size, refused := n.measure(*entries, maxMessage)
	if refused != nil {
		entries.Next(&e)
		n.refuseEntry(p, e.ID, refused)
		return nil
	}
	if err := n.channel.AdmitAppend(size.messages); err != nil {
		return err
	}
	b := &batch{connection: n, publisher: p, maxMessage: maxMessage, ids: make([]uint64, 0, size.entries),
		command: fsm.AppendToStream{Queue: p.stream.number, Publisher: p.name, Continues: p.continues, Previous: p.previous}}
	var err error
	if b.release, err = n.reserve(n.channel.Context(), size); err != nil {
		return err
	}
	b.command.Entries = bodypool.Get(size.encoded)
	for count := size.entries; count > 0 && err == nil && !p.failed.Load(); count-- {
		entries.Next(&e)
		err = b.add(&e)
	}
	if err == nil && len(b.ids) > 0 {
		if err = n.channel.Append(p.stream.name, &b.command, b); err == nil {
			return nil
		}
	}
	b.release()
	return err
}

// add unpacks an entry into the command, or refuses it. An error ends the connection.
func (b *batch) add(e *frame.Entry) error {
	n, p, c := b.connection, b.publisher, &b.command
	if e.IsBatch {
		if err := n.server.unpacking.Take(n.channel.Context(), n.session.Vhost()); err != nil {
			return err
		}
		defer n.server.unpacking.Release(n.session.Vhost())
	}
	if e.Filter != nil && len(e.Filter) == 0 && n.server.config.FeatureLevel() < fsm.LevelStreamEntries {
		e.Filter = nil
	}
	extended, err := e.AppendMessages(fsm.AppendStreamEntry(c.Entries, e.ID, e.Messages, e.Filter), b.maxMessage)
	if err != nil {
		n.refuseEntry(p, e.ID, err)
		return nil
	}
	c.Entries, c.Messages, b.ids = extended, c.Messages+uint32(e.Messages), append(b.ids, e.ID)
	p.continues, p.previous = true, max(p.previous, e.ID)
	return nil
}

// reserve waits for the memory of a command. The holder bounds the small ones by their encoded size.
func (n *connection) reserve(ctx context.Context, size extent) (release func(), err error) {
	if size.stored <= maxBatchBytes && size.stored == size.encoded {
		return func() {}, nil
	}
	for waiter := n.server.lastWaiter.Add(1); ; {
		if release, ok := n.server.large.TryLend(waiter, n.session.Vhost(), int64(size.stored), nil); ok {
			return release, nil
		}
		select {
		case <-time.After(connio.ReserveRetry):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Complete implements broker.Completer. Without an outcome the client gets no answer, and its connection
// is about to close.
func (b *batch) Complete(_ uint64, r fsm.Result) {
	n, p := b.connection, b.publisher
	b.release()
	if r.Code == fsm.OK {
		bodypool.Put(b.command.Entries)
		n.channel.CountConfirms(int(b.command.Messages), 0)
		n.confirm(p, b.ids)
		return
	}
	switch refused := refusalOf(outcomeError(frontend.OutcomeOf(&r))); {
	case refused == nil:
		return
	case refused.code == frame.NoStream:
		n.sendErrors(p, b.ids, frame.NoPublisher)
		n.dropPublisherLater(p)
	case refused.code == frame.AccessRefused:
		n.sendErrors(p, b.ids, frame.AccessRefused)
		n.dropPublisherLater(p)
	default:
		n.sendErrors(p, b.ids, frame.PreconditionFailed)
		n.noteRefusal(p, refused)
	}
	n.channel.CountConfirms(0, int(b.command.Messages))
}

// refuseEntry refuses an entry that the leader has not seen.
func (n *connection) refuseEntry(p *publisher, id uint64, cause error) {
	n.session.ReportDiscard(fsm.MessageRefused, cause.Error(), "", p.stream.name)
	n.sendErrors(p, []uint64{id}, frame.PreconditionFailed)
	n.noteRefusal(p, &refusal{frame.PreconditionFailed, cause.Error()})
}

// noteRefusal ends the connection of a named publisher, once the frames so far are handled. Any later
// entry would make the retry of the refused one a duplicate. It does not block.
func (n *connection) noteRefusal(p *publisher, r *refusal) {
	if p.name == "" {
		n.warn("refused a publish of a stream client", r)
	} else if !p.failed.Swap(true) {
		n.channel.DoLater(func() error { return refuse(r.code, "publisher %q was refused: %s", p.name, r.reason) })
	}
}

func (n *connection) refuseEntries(p *publisher, entries frame.Entries, code frame.Code) {
	var ids []uint64
	for e := new(frame.Entry); entries.Next(e); {
		ids = append(ids, e.ID)
	}
	n.session.ReportDiscard(fsm.MessageRefused, "its publisher does not exist, or has been refused", "", p.stream.name)
	for part := range slices.Chunk(ids, maxBatchMessages) {
		n.sendErrors(p, part, code)
	}
}

func (n *connection) confirm(p *publisher, ids []uint64) {
	if p.deleted.Load() {
		return
	}
	n.Out.Append(func(b []byte) []byte {
		f := frame.Begin(b, frame.PublishConfirm).Uint8(p.id).Count(len(ids))
		for _, id := range ids {
			f = f.Uint64(id)
		}
		return f.End()
	})
}

func (n *connection) sendErrors(p *publisher, ids []uint64, code frame.Code) {
	if p.deleted.Load() {
		return
	}
	n.Out.Append(func(b []byte) []byte {
		f := frame.Begin(b, frame.PublishError).Uint8(p.id).Count(len(ids))
		for _, id := range ids {
			f = f.Uint64(id).Code(code)
		}
		return f.End()
	})
}
