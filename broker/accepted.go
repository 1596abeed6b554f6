package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
)

// HoldPublish tells the broker that the front end has queued a publish behind earlier requests of
// its channel, so that a get on another connection waits briefly for it. No get waits for a publish
// that is blocked or throttled. The front end must call release once, after it has submitted or
// abandoned the publish.
func (s *Session) HoldPublish() (release func()) {
	if s.HeldUp() {
		return func() {}
	}
	return s.submissions.Hold()
}

// getAccepted is getOnce, but before it reports that there is no message, it waits for those that
// the leader has accepted from other connections and tries again.
func (ch *Channel) getAccepted(ctx context.Context, d *dispatch.Dispatcher, autoAck bool,
	answer func(*Delivery, uint64)) (dispatch.GetResult, error) {
	r, err := ch.getOnce(ctx, d, autoAck, answer)
	if err != nil || r.ReadErr != nil || r.Sequence != 0 {
		return r, err
	}
	if err := ch.session.submissions.AwaitOthers(ctx); err != nil {
		return r, err
	}
	if err := d.BeginGet(ctx); err != nil {
		return r, err
	}
	return ch.getOnce(ctx, d, autoAck, answer)
}
