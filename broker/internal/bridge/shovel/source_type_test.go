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

func TestSourceThatRefusesBothTypesIsRetriedAtOnceOnlyOnce(t *testing.T) {
	r := &streamReader{store: new(positionStore), from: &spec.Source{End: spec.End{Queue: "in"}}, now: time.Now}
	for attempt := range 4 {
		if err := r.open(&remoteSource{remoteLink: remoteLink{new(amqpclient.Conn)}}, false); err != nil {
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
