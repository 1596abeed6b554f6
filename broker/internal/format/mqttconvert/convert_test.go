package mqttconvert

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
	"github.com/warrenmq/warren/protocol/mqtt"
)

var (
	none    mqtt.Properties
	long    = strings.Repeat("l", 600)
	request = slices.Clip(none.WithText(mqtt.ContentType, "text/plain").WithText(mqtt.ResponseTopic, "a/b.c").
		WithUser("k", "1").WithText(mqtt.CorrelationData, "id"))
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %#v\nwant %#v", got, want)
	}
}

func store(p mqtt.Properties) []byte {
	return must(Store(nil, &mqtt.Message{QoS: 1, Properties: p}, "c", 0))
}

func from091(p amqp091.Properties) []byte { return must(amqp091.AppendProperties(nil, &p)) }

func TestStoredFormatIsFrozen(t *testing.T) {
	m := &mqtt.Message{QoS: 2, Retain: true, Properties: none.WithUint(mqtt.TopicAlias, 1).WithUint(mqtt.PayloadFormat, 1)}
	stored := must(Store([]byte("."), m, "me", 258))[1:]
	equal(t, string(stored), "\x30\x00\x00\x00\x00\x1b\x0dx-warren-mqttx\x00\x00\x00\x08\x06\x01\x02\x02me\x01\x01\x02")
	equal(t, OriginOf(stored), Origin{2, true, 258, []byte("me")})
	equal(t, reserved.Strip(must(Store(nil, new(mqtt.Message), "me", 0))), from091(amqp091.Properties{DeliveryMode: amqp091.Transient}))
}

func TestToAMQP091AndBack(t *testing.T) {
	for _, c := range []struct {
		in   mqtt.Properties
		want amqp091.Properties
	}{
		{request.WithUser("k", "2").WithUser("x-reply-to-topic", "other").WithUser("x-delay", "50"), amqp091.Properties{
			ContentType: "text/plain", CorrelationID: "id", Headers: amqp091.Map{"k": "1", "x-reply-to-topic": "a.b/c", "x-delay": "50"}}},
		{none.WithText(mqtt.CorrelationData, "\xff"), amqp091.Properties{Headers: amqp091.Map{"x-correlation-id": []byte{0xff}}}},
		{none.WithText(mqtt.CorrelationData, long).WithText(mqtt.ContentType, long).WithUser(long, "").WithUser("a", "1").WithUser("a", "2"),
			amqp091.Properties{Headers: amqp091.Map{"x-correlation-id": []byte(long), "a": "1"}}},
		{none.WithUser("CC", "q").WithUser("BCC", "q").WithUser(reserved.MQTT, "x").WithUser(reserved.AMQP10, "x"), amqp091.Properties{}},
	} {
		stored := amqp091.PropertyBytes(store(c.in.WithUint(mqtt.MessageExpiry, math.MaxUint32).WithUint(mqtt.WillDelay, 1)))
		equal(t, Load(nil, stored, nil), c.in)
		c.want.DeliveryMode, c.want.Expiration = amqp091.Persistent, "315360000000"
		got, want := stored.AppendWithoutHeader(nil, reserved.MQTT), amqp091.PropertyBytes(from091(c.want))
		equal(t, len(got.Headers()), len(want.Headers()))
		equal(t, must(got.Headers().Map()), must(want.Headers().Map()))
		equal(t, got.AppendWith(nil, amqp091.PropertyHeaders, nil), want.AppendWith(nil, amqp091.PropertyHeaders, nil))
	}
	_, err := Store(nil, &mqtt.Message{Properties: none.WithUser("a", strings.Repeat("x", mqtt.MaxText))}, "c", 0)
	equal(t, err, error(errTooLarge))
}

func TestFromAMQP091(t *testing.T) {
	stored := from091(amqp091.Properties{DeliveryMode: amqp091.Persistent, ContentType: "text/plain", CorrelationID: "id",
		Headers: amqp091.Map{"k": 1, "x-reply-to-topic": "a.b/c", "CC": []any{"q"}, "table": amqp091.Map{}, "binary": "\xff",
			"lines": "a\nb", "\x00": "", reserved.MQTT: []byte{3, 0}}})
	equal(t, Load(nil, stored, nil), request)
	equal(t, OriginOf(stored), Origin{QoS: 1})
	equal(t, OriginOf(nil), Origin{})
	for text, v := range map[string]any{"true": true, "-3": int8(-3), "0.1": float32(0.1), "": nil, "9": time.Unix(9, 0),
		"1.25": amqp091.Decimal{Scale: 2, Value: 125}} {
		equal(t, Load(nil, from091(amqp091.Properties{Headers: amqp091.Map{"k": v, "x-reply-to-topic": "#"}}), nil), none.WithUser("k", text))
	}
	forged := append([]byte{0, 0}, none.WithUint(mqtt.TopicAlias, 1).WithUint(mqtt.SubscriptionID, 1)...)
	equal(t, Load(nil, from091(amqp091.Properties{Headers: amqp091.Map{reserved.MQTT: forged}}), nil), nil)
}

func TestToAMQP10(t *testing.T) {
	deliver := func(p mqtt.Properties) (m amqp.Message) {
		head, _ := convert.Load(nil, &fsm.Message{Properties: store(p), Body: []byte("hi")}, false)
		equal(t, m.UnmarshalBinary(append(head, "hi"...)), nil)
		return m
	}
	m := deliver(request.WithUser("x-a", "b").WithUint(mqtt.MessageExpiry, 2))
	equal(t, []any{m.Header.Durable, m.Header.TTL, m.Annotations["x-a"], m.Annotations[reserved.MQTT], string(m.GetData())},
		[]any{true, 2 * time.Second, "b", nil, "hi"})
	equal(t, m.ApplicationProperties, map[string]any{"k": "1"})
	equal(t, *m.Properties, amqp.MessageProperties{ContentType: new("text/plain"), CorrelationID: "id", ReplyTo: new("/exchanges/amq.topic/a.b%2Fc")})
	equal[any](t, deliver(none.WithText(mqtt.CorrelationData, "\xff")).Properties.CorrelationID, []byte{0xff})
}

func TestFromAMQP10(t *testing.T) {
	for _, c := range []struct {
		in      amqp.Message
		want    mqtt.Properties
		payload string
	}{
		{amqp.Message{Data: [][]byte{[]byte("hi")}, ApplicationProperties: map[string]any{"k": 1, reserved.MQTT: []byte{0, 0}},
			Properties: &amqp.MessageProperties{ContentType: new("text/plain"), CorrelationID: "id", ReplyTo: new("/exchanges/amq.topic/a.b%2Fc")}},
			request, "hi"},
		{amqp.Message{Value: "hi", Annotations: amqp.Annotations{"x-a": true}}, none.WithUint(mqtt.PayloadFormat, 1).WithUser("x-a", "true"), "hi"},
		{amqp.Message{Value: []byte("hi"), Properties: &amqp.MessageProperties{CorrelationID: []byte{0xff}, ReplyTo: new("/exchanges/amq.topic/" + long[:255])}},
			none.WithText(mqtt.ResponseTopic, long[:255]).WithText(mqtt.CorrelationData, "\xff"), "hi"},
		{amqp.Message{Value: true, Properties: &amqp.MessageProperties{ReplyTo: new("/queues/q")}},
			none.WithText(mqtt.ContentType, encodedType), "\x00\x53\x77\x41"},
	} {
		stored, body, err := convert.Store(nil, new(must(amqp10.ParseMessage(must(c.in.MarshalBinary())))))
		equal(t, err, nil)
		equal(t, Load(nil, stored, body), c.want)
		equal(t, string(Payload(stored, body)), c.payload)
	}
}

func TestCommonMessagesNeedNoAllocation(t *testing.T) {
	m := &mqtt.Message{QoS: 1, Properties: none.WithUser("a", "b").WithUint(mqtt.MessageExpiry, 1)}
	var stored, loaded []byte
	equal(t, testing.AllocsPerRun(10, func() {
		stored = must(Store(stored[:0], m, "c", 0))
		OriginOf(stored)
		loaded = Load(loaded[:0], stored, Payload(stored, nil))
	}), 0)
}

func FuzzStore(f *testing.F) {
	f.Add([]byte(request.WithUint(mqtt.MessageExpiry, 1).WithUser("CC", "q")))
	f.Fuzz(func(t *testing.T, p []byte) {
		if mqtt.Properties(p).Check(mqtt.Publish) != nil || len(p) > 50_000 {
			return
		}
		stored := store(p)
		equal(t, amqp091.PropertyBytes(stored).Check(), nil)
		equal(t, Load(nil, stored, nil), appendForwarded(nil, p))
		head, _ := convert.Load(nil, &fsm.Message{Properties: stored}, false)
		must(amqp10.ParseMessage(head))
	})
}

func FuzzLoad(f *testing.F) {
	f.Add(store(request), []byte("hi"))
	f.Add(from091(amqp091.Properties{Type: "amqp-1.0", ReplyTo: "/exchanges/amq.topic/a",
		Headers: amqp091.Map{"a": 1.5, "x-correlation-id": "c"}}), []byte("\x00\x53\x77\xa1\x01a"))
	f.Fuzz(func(t *testing.T, stored, body []byte) {
		equal(t, Load(nil, stored, body).Check(mqtt.Publish), nil)
		equal(t, OriginOf(stored).QoS <= 2 && bytes.HasSuffix(body, Payload(stored, body)), true)
	})
}
