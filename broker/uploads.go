package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/fsm"
)

// operatorUpload is set in the numbers of the broker's uploads, which keeps them from a client's.
const operatorUpload = 1 << 63

// BodyPart submits one part of a large body and passes the result to done. The first part
// waits until the nodes have memory for the whole body. It fails with fsm.ContentTooLarge, as do
// the later parts and the publish, if the body exceeds what their memory budgets allow.
func (s *Session) BodyPart(ctx context.Context, upload, offset, total uint64, bytes []byte,
	token uint64, done Completer) error {
	if err := s.permit.Upload(); err != nil {
		return err
	}
	if offset == 0 {
		s.begunUploads.Add(1)
	}
	if err := s.uploads.Admit(ctx, upload, total, largebody.FromClient); err != nil {
		return err
	}
	if err := s.admission.WaitForCapacity(ctx); err != nil {
		return err
	}
	s.markOwner()
	c := &fsm.BodyPart{Session: s.ID, Upload: upload, Offset: offset, Total: total, Bytes: bytes}
	return s.submissions.Submit(ctx, true, s.uploads.Part(c, token, done))
}

// DropUpload discards a large body that will not be published. Because it is not subject to
// backpressure, it ignores calls beyond the number of uploads that the session has started.
func (s *Session) DropUpload(upload uint64) {
	defer s.uploads.Finish(upload)
	if s.begunUploads.Add(-1) < 0 {
		s.begunUploads.Add(1)
		return
	}
	c := &fsm.DropUpload{Session: s.ID, Upload: upload}
	s.submissions.Post(c)
}

// Upload writes m's body to the log in parts if it is larger than fsm.MaxInlineBody, and changes m
// to refer to them. The parts are kept until m is published or the session is closed. Upload
// waits for memory, but accepts any size, because the caller holds the body already.
func (s *Session) Upload(ctx context.Context, m *Publication) error {
	if len(m.Body) <= fsm.MaxInlineBody {
		return nil
	}
	if err := s.permit.Upload(); err != nil {
		return err
	}
	if err := s.admission.WaitForCapacity(ctx); err != nil {
		return err
	}
	p := fsm.Publish{Body: m.Body}
	err := s.uploadStored(ctx, &p)
	m.Upload, m.Body = p.Upload, nil
	return err
}

// uploadStored writes p's body to the log in parts, and changes p to refer to them. Unless it
// fails, the caller passes p.Upload to uploads.Finish after submitting p.
func (s *Session) uploadStored(ctx context.Context, p *fsm.Publish) error {
	upload := operatorUpload | s.moveUploads.Add(1)
	if err := s.uploads.Admit(ctx, upload, uint64(len(p.Body)), largebody.FromStorage); err != nil {
		return err
	}
	s.markOwner()
	err := s.submissions.SendParts(ctx, p, s.ID, upload)
	if err != nil {
		s.discardUpload(upload)
	}
	return err
}

// discardUpload removes an upload without waiting.
func (s *Session) discardUpload(upload uint64) {
	s.submissions.Post(&fsm.DropUpload{Session: s.ID, Upload: upload})
	s.uploads.Finish(upload)
}

// Unfinished adds bytes, which may be negative, to the memory that the front end uses for the
// session's partly received messages and open transactions.
func (s *Session) Unfinished(bytes int64) { s.uploads.Buffered.Add(bytes) }

// evict ends a session whose incomplete messages use memory that other clients need.
func (s *Session) evict(reason string) {
	s.log.Warn("closing connection", "connection", s.Name(), "peer", s.Client.Peer, "reason", reason)
	s.terminate(reason, false)
}
