package shovel

import (
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func refusedWith(reason string) error {
	return &amqpclient.ServerError{Code: amqp091.PreconditionFailed, Text: "PRECONDITION_FAILED - " + reason}
}

func TestRefusalOfAnArgumentIsRecognizedWhateverTheQueueIsNamed(t *testing.T) {
	for reason, want := range map[string]bool{
		"invalid arg 'x-priority' for queue 'q' in vhost '/' of queue type rabbit_stream_queue": true,
		"x-priority not supported on streams":                                                   true,
		"invalid arg 'x-consumer-timeout' for queue 'invalid arg 'x-priority'' in vhost '/'":    false,
		"consumer prefetch count is not set for stream queue 'x-priority not supported'":        false,
	} {
		if got := refuses(refusedWith(reason), priorityName); got != want {
			t.Errorf("%q: got %t, want %t", reason, got, want)
		}
	}
}

// remoteOf is a remote source of a given kind.
type remoteOf struct {
	source
	kind sourceKind
}

func (s remoteOf) inspect(string) (kind sourceKind, end, number uint64) { return s.kind, 0, 0 }

func newReaderOf(from spec.Source) *streamReader {
	from.Queue = "in"
	return &streamReader{store: new(positionStore), from: &from, now: time.Now}
}

func TestSourceThatRefusesBothTypesIsRetriedAtOnceOnlyOnce(t *testing.T) {
	r := newReaderOf(spec.Source{})
	for attempt := range 4 {
		if err := r.open(remoteOf{kind: unknownKind}, false); err != nil {
			t.Fatal(err)
		}
		argument := priorityName
		if r.isStream {
			argument = streamarg.OffsetName
		}
		err := r.checkRefusal(refusedWith("invalid arg '" + argument + "'"))
		if got, want := errors.Is(err, errStartOver), attempt == 0; got != want {
			t.Errorf("attempt %d ends with %q", attempt, err)
		}
	}
}

func TestUncheckedSourceIsReadFromItsStartOnceItWasAQueue(t *testing.T) {
	r := newReaderOf(spec.Source{})
	r.becomePlain()
	if err := r.open(remoteOf{kind: uncheckedKind}, false); err != nil {
		t.Fatal(err)
	}
	if !r.isStream || r.Next == nil || *r.Next != 0 {
		t.Errorf("got stream %t at %+v, want a stream at offset 0", r.isStream, r.position)
	}
}
