package shovel

import (
	"context"
	"io"
	"testing"
)

// unansweredSource loses its connection during an acknowledgement, which may have taken effect.
type unansweredSource struct{ source }

func (unansweredSource) ack(context.Context, []uint64) error { return io.ErrUnexpectedEOF }

func TestFailedAcknowledgementSuppressesNoIdenticalMessage(t *testing.T) {
	identical := &message{body: []byte("tick"), original: Delivery{Redelivered: true, Properties: []byte{0, 0}}}
	b := &backlog{requeued: requeuedPartials{}, unacked: map[uint64]*partial{1: {tag: 1, fingerprint: fingerprintOf(identical)}}}
	tr := &transfer{source: unansweredSource{}, stream: new(streamReader), backlog: b, withheld: []uint64{1}}
	if tr.ack(1) == nil {
		t.Fatal("the acknowledgement succeeded")
	}
	b.disconnected()
	if b.recognize([]*message{identical}); identical.confirmed {
		t.Error("another message with the same contents is acknowledged without being forwarded")
	}
}
