package federation

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Whatever a publisher puts into the headers, they stay valid, and the message stops within max-hops.
func FuzzHeaders(f *testing.F) {
	for _, v := range []any{"text", []any{}, []any{1, amqp091.Map{"uri": "u", "queue": "q", "visit-count": "many"}}} {
		f.Add([]byte(encode(amqp091.Map{receivedFrom: v, "CC": v})))
	}
	l := &link{identity: identity{cluster: "here"}, settings: spec.LinkSettings{MaxHops: 3}}
	hop := l.hopRecorder("there", spec.URI{})
	f.Fuzz(func(t *testing.T, headers []byte) {
		d := shovel.Delivery{Properties: amqp091.PropertyBytes{0, 0}.AppendWith(nil, amqp091.PropertyHeaders, headers)}
		if d.Properties.Check() != nil {
			return
		}
		once := withVisit(&d, "u", "q")
		if twice := withVisit(&shovel.Delivery{Properties: once}, "u", "q"); twice.Check() != nil || len(twice) > len(once) {
			t.Errorf("a second visit turns %q into %q", once, twice)
		}
		for n := int64(1); hop(&d); n++ {
			if err := d.Properties.Check(); err != nil || n > l.settings.MaxHops {
				t.Fatalf("hop %d: %v", n, err)
			}
		}
	})
}

func TestDifferenceIsReadWhateverTheQueueIsNamed(t *testing.T) {
	const start = "PRECONDITION_FAILED - inequivalent arg 'x-delivery-limit' for queue "
	for rest, want := range map[string]string{
		"'q' in vhost '/': received '9' but current is '-1'":                                              "-1",
		"'q' in vhost '/': received none but current is the value '3' of type 'long'":                     "3",
		"'q' in vhost '/': received the value '9' of type 'long' but current is none":                     "none",
		"'q but current is '-1'' in vhost '/': received the value '9' of type 'long' but current is none": "none",
		"'q' in vhost '/': received '9' but current is '...":                                              "",
		"'a long na...": "",
	} {
		argument, current := difference(&amqpclient.ServerError{Code: amqp091.PreconditionFailed, Text: start + rest})
		if argument != shovel.DeliveryLimitArgument || current != want {
			t.Errorf("%s: got %q of %q, want %q", rest, current, argument, want)
		}
	}
}
