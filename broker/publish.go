package broker

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Publication is one message to publish.
type Publication struct {
	Exchange, RoutingKey string
	Properties, Body     []byte
	Upload               uint64
	Producer             []byte
	Sequence             uint64
	Token                uint64 // passed to the Completer

	allowedByService bool // set by Session.PermitPublish
}

// submissionPool holds scratch slices for Submit. The submission queue copies their elements.
var submissionPool = sync.Pool{New: func() any { return new([]proposer.Submission) }}

// Publish submits messages in order and passes each result to done. It blocks while the session is
// blocked, throttled or has too much in flight. The slices of a message must not be modified until
// its result has arrived. If Publish returns an error, nothing was submitted and done is not
// called.
//
// A direct reply (see IsReply) bypasses the log, and done is called for it on the caller's
// goroutine before Publish returns. Its Routed is 1, or 0 if the reply consumer does not exist.
// Publish blocks while that consumer has too many unread replies, and done gets QueueFull if it has
// stopped reading.
func (s *Session) Publish(ctx context.Context, messages []Publication, done Completer) error {
	if err := s.admission.Wait(ctx, len(messages)); err != nil {
		return err
	}
	return s.Submit(ctx, messages, done)
}

// Submit is Publish for messages that LetIn has already admitted. It does not wait for alarms or
// rate limits.
func (s *Session) Submit(ctx context.Context, messages []Publication, done Completer) error {
	var uploads []uint64
	for i := range messages {
		// An answer of the web service stands while its message waits, as it does on a holder.
		if m := &messages[i]; !m.allowedByService || !s.permit.UsesService() {
			if err := s.traceRefusal(m, s.permitPublish(m.Exchange, m.RoutingKey, m.Properties)); err != nil {
				return err
			}
		}
		if upload := messages[i].Upload; upload != 0 {
			if err := s.uploads.Refusal(upload); err != nil {
				return err
			}
			uploads = append(uploads, upload)
		}
	}
	scratch := submissionPool.Get().(*[]proposer.Submission)
	subs := append((*scratch)[:0], make([]proposer.Submission, len(messages))...)
	defer func() {
		clear(subs)
		*scratch = subs
		submissionPool.Put(scratch)
	}()
	unconfirmed := !s.Client.protocol().AlwaysConfirms()
	n, completer := 0, proposer.Completer(done) // convert once, not per message
	for i := range messages {
		m := &messages[i]
		if m.isReply() {
			continue
		}
		sub := &subs[n]
		n++
		sub.Publish = fsm.Publish{Vhost: s.Vhost.Number, Exchange: m.Exchange, RoutingKey: m.RoutingKey,
			Properties: m.Properties,
			Body:       m.Body, Upload: m.Upload, Session: s.ID, Producer: m.Producer, Sequence: m.Sequence}
		sub.Size = fsm.Size(&sub.Publish)
		sub.Done, sub.Token, sub.Unconfirmed = completer, m.Token, unconfirmed
	}
	s.countPublishes(len(messages))
	if err := s.submissions.Submit(ctx, true, subs[:n]...); err != nil {
		return err
	}
	if len(uploads) > 0 {
		s.uploads.Finish(uploads...)
	}
	if n == len(messages) {
		return nil
	}
	for i := range messages {
		if m := &messages[i]; m.isReply() {
			done.Complete(m.Token, s.reply(ctx, m))
		}
	}
	return nil
}

// FullQueue returns the name of the queue whose length limit has refused a publish with the result r.
// It returns "" if the result identifies no queue, or if that queue has been deleted.
func (ch *Channel) FullQueue(r fsm.Result) string {
	if r.Code != fsm.QueueFull {
		return ""
	}
	q, _ := ch.session.machine.QueueByNumber(r.Queue)
	return q.Name
}
