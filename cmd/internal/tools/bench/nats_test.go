package bench

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// fakeJetStream answers each publish with the next outcome: nil confirms the message, and errNever
// leaves it unanswered.
type fakeJetStream struct {
	jetstream.JetStream
	outcomes []error
	sent     []string
}

var errNever = errors.New("no answer")

func (f *fakeJetStream) PublishMsgAsync(m *nats.Msg, _ ...jetstream.PublishOpt) (jetstream.PubAckFuture, error) {
	answer := &fakeFuture{m, make(chan *jetstream.PubAck, 1), make(chan error, 1)}
	switch outcome := f.outcomes[len(f.sent)]; outcome {
	case nil:
		answer.ok <- nil
	case errNever:
	default:
		answer.err <- outcome
	}
	f.sent = append(f.sent, string(m.Data))
	return answer, nil
}

type fakeFuture struct {
	message *nats.Msg
	ok      chan *jetstream.PubAck
	err     chan error
}

func (f *fakeFuture) Ok() <-chan *jetstream.PubAck { return f.ok }
func (f *fakeFuture) Err() <-chan error            { return f.err }
func (f *fakeFuture) Msg() *nats.Msg               { return f.message }

// The publisher resends messages that failed, and unconfirmed messages that are older than a
// confirmed one. It does not resend confirmed messages.
func TestNATSPublisher(t *testing.T) {
	js := &fakeJetStream{outcomes: []error{errNever, nats.ErrDisconnected, nil, nil, nil}}
	p := &natsPublisher{js: js, inFlight: make(chan natsPublish, 3), retryTimer: time.NewTimer(0)}
	for _, body := range []string{"lost", "failed", "taken"} {
		if err := p.Publish(t.Context(), []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		if err := p.Confirmed(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(js.sent, []string{"lost", "failed", "taken", "lost", "failed"}) {
		t.Errorf("sent %q", js.sent)
	}
}
