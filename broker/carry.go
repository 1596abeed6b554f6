package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// partBytes is the size of the parts in which a large body is written to the log.
const partBytes = 256 << 10

// SendParts submits p's body in parts and changes p to refer to the upload instead. The caller then
// submits the command that carries p. SendParts blocks while the queue is full.
func (l *lane) sendParts(ctx context.Context, p *fsm.Publish, session fsm.Session, upload uint64) error {
	body := p.Body
	p.Session, p.Upload, p.Body = session, upload, nil
	for at := 0; at < len(body); at += partBytes {
		part := fsm.BodyPart{Session: session, Upload: upload, Offset: uint64(at), Total: uint64(len(body)), Bytes: body[at:min(at+partBytes, len(body))]}
		if err := l.submit(ctx, true, submission{command: &part, size: fsm.Size(&part)}); err != nil {
			return err
		}
	}
	return nil
}

// submitMessage submits a command that carries a stored message, uploading a large body first.
func (l *leadership) submitMessage(ctx context.Context, m *fsm.Message, command func(fsm.Publish) fsm.Command, done CompleterFunc) error {
	if err := l.throttle(ctx, moveOverhead+len(m.Properties)+len(m.Body)); err != nil {
		return err
	}
	p := fsm.Publish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}
	if len(m.Body) > fsm.MaxInlineBody {
		if err := l.system.sendParts(ctx, &p, fsm.Session{Term: l.term}, l.uploads.Add(1)); err != nil { // session 0 is reserved for the leader
			return err
		}
	}
	c := command(p)
	return l.system.submit(ctx, true, submission{command: c, size: fsm.Size(c), done: done})
}

// throttle limits the rate of dead letters and delayed messages while publishes are blocked,
// because they use as much disk space as publishes. It does not block them entirely, since moving
// them may be what frees space.
func (l *leadership) throttle(ctx context.Context, bytes int) error {
	reason, changed := l.broker.flow.State()
	if reason == "" {
		return nil
	}
	wait := time.NewTimer(time.Duration(bytes) * time.Second / throttledRate)
	defer wait.Stop()
	select {
	case <-wait.C:
		return nil
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
