package shovel

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func withHeaders(t *testing.T, headers amqp091.Map) amqp091.PropertyBytes {
	table, err := amqp091.AppendMap(nil, headers)
	if err != nil {
		t.Fatal(err)
	}
	return amqp091.PropertyBytes{0, 0}.AppendWith(nil, amqp091.PropertyHeaders, table)
}

func TestFlightFindsTheReturnedMessage(t *testing.T) {
	a, ab := amqp091.Map{"a": "1"}, amqp091.Map{"a": "1", "b": "2"}
	for name, c := range map[string]struct {
		sent    []amqp091.Map
		key     string // of the return; the messages have "k"
		headers amqp091.Map
		nack    uint64 // the tag that is refused, or 0
		want    []answer
	}{
		"unchanged":              {[]amqp091.Map{a, ab, a}, "k", ab, 0, []answer{accepted, returned, accepted}},
		"added header":           {[]amqp091.Map{ab, a}, "k", amqp091.Map{"a": "1", "time": "9"}, 0, []answer{accepted, returned}},
		"added to more headers":  {[]amqp091.Map{a, ab}, "k", amqp091.Map{"a": "1", "b": "2", "time": "9"}, 0, []answer{accepted, returned}},
		"equal messages":         {[]amqp091.Map{a, a}, "k", a, 0, []answer{returned, accepted}},
		"equal to a refused one": {[]amqp091.Map{a, a}, "k", a, 1, []answer{rejected, returned}},
		"unknown":                {[]amqp091.Map{a, ab}, "other", a, 0, []answer{rejected, rejected}},
		"unknown, but alone":     {[]amqp091.Map{a}, "other", a, 0, []answer{returned}},
	} {
		t.Run(name, func(t *testing.T) {
			var batch []*message
			for _, headers := range c.sent {
				batch = append(batch, &message{routingKey: "k", properties: withHeaders(t, headers), body: []byte("body")})
			}
			f := new(flight).next(batch)
			if f.admitReturn(len("body")) {
				f.matchReturn(&amqp091.BasicReturn{RoutingKey: c.key}, withHeaders(t, c.headers), []byte("body"))
			}
			f.settle(c.nack, false, rejected)
			f.settle(uint64(len(batch)), true, accepted)
			if !slices.Equal(f.answers, c.want) {
				t.Errorf("got the answers %v, want %v", f.answers, c.want)
			}
		})
	}
}
