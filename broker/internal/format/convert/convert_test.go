package convert

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const urn = "urn:uuid:01020000-0000-0000-0000-000000000000"

var noon = time.Unix(1_800_000_000, 0).UTC()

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

func store(encoded []byte) (*fsm.Message, error) {
	stored := &fsm.Message{Exchange: "x", RoutingKey: "k"}
	m, err := amqp10.ParseMessage(encoded)
	if err == nil {
		stored.Properties, stored.Body, err = Store(nil, &m)
	}
	return stored, err
}

func load(m *fsm.Message) []byte {
	head, footer := Load(nil, m, false)
	return slices.Concat(head, m.Body, footer)
}

// decode reads a delivery with an independent client.
func decode(m *fsm.Message) *amqp.Message {
	got := new(amqp.Message)
	return must(got, got.UnmarshalBinary(load(m)))
}

func from091(p amqp091.Properties, body string) *fsm.Message {
	return &fsm.Message{Exchange: "x", RoutingKey: "k", Properties: must(amqp091.AppendProperties(nil, &p)), Body: []byte(body)}
}

func sample() []byte {
	return must((&amqp.Message{
		Header: &amqp.MessageHeader{Durable: true, Priority: 7, TTL: time.Minute},
		Annotations: amqp.Annotations{"x-n": uint64(1), "x-cc": []string{"a"}, "x-basic-type": "t", "other": true,
			"x-exchange": "forged", reserved.AMQP10: "forged", "x-stream-filter-value": ""},
		Properties: &amqp.MessageProperties{MessageID: amqp.UUID{1, 2}, CorrelationID: []byte{0xff}, UserID: []byte("ann"),
			ReplyTo: new("/queues/a%20b"), ContentType: new("text/plain"), CreationTime: &noon, GroupID: new("g")},
		ApplicationProperties: map[string]any{"n": int16(-3), "x-own": 1.5, "BCC": "text"},
		Data:                  [][]byte{[]byte("body")}, Footer: amqp.Annotations{"x-sum": 1},
	}).MarshalBinary())
}

func TestStoredFormIsThatOfAMQP091(t *testing.T) {
	m := must(store(sample()))
	var got amqp091.Properties
	equal(t, amqp091.DecodeProperties(reserved.Strip(m.Properties), &got), nil)
	equal(t, string(m.Body), "body")
	equal(t, got, amqp091.Properties{DeliveryMode: 2, Priority: 7, Expiration: "60000", MessageID: urn, UserID: "ann",
		ReplyTo: "a b", ContentType: "text/plain", Timestamp: noon, AppID: "g", Type: "t", Headers: amqp091.Map{
			"x-n": int64(1), "CC": []any{"a"}, "n": int16(-3), "x-own": 1.5, "x-correlation-id": []byte{0xff}}})
}

func TestMessageOfAMQP091IsConverted(t *testing.T) {
	m := from091(amqp091.Properties{DeliveryMode: 2, Expiration: "5", MessageID: urn, CorrelationID: "\xff", ReplyTo: "a/b c",
		Type: "t", Headers: amqp091.Map{"s": "é", "b": "\xff", "t": noon, "list": []any{true}, "x-list": []any{int32(-1)}}}, "body")
	m.Redelivered, m.DeliveryCount = true, 2
	got := decode(m)
	equal(t, *got.Header, amqp.MessageHeader{Durable: true, Priority: 4, TTL: 5 * time.Millisecond, DeliveryCount: 2})
	equal(t, *got.Properties, amqp.MessageProperties{MessageID: amqp.UUID{1, 2}, CorrelationID: []byte{0xff}, ReplyTo: new("/queues/a%2Fb%20c")})
	equal(t, got.ApplicationProperties, map[string]any{"s": "é", "b": []byte{0xff}, "t": noon.Local()})
	equal(t, got.Annotations, amqp.Annotations{"x-exchange": "x", "x-routing-key": "k", "x-basic-type": "t", "x-list": []any{int32(-1)}})
	equal(t, decode(from091(amqp091.Properties{Type: encodedType}, "\x00\x53\x77\x41")).Value, true)
	equal(t, decode(from091(amqp091.Properties{Type: encodedType}, "plain")).GetData(), []byte("plain"))
}

func TestAddedHeadersBecomeAnnotations(t *testing.T) {
	m, key := must(store(sample())), amqp10.Symbol.Text
	fields := Modified(amqp10.Map.Of(key("x-n"), amqp10.Ulong.Number(2), key("x-s"), Text("s"), key("plain"), nil))
	fields = must(amqp091.AppendField(fields, deathHeader, []any{amqp091.Map{"count": 3, "routing-keys": []any{"k"}}}))
	m.Properties = amqp091.PropertyBytes(m.Properties).AppendWithField(nil, fields)
	got := decode(m).Annotations
	equal(t, fmt.Sprint(got[deathsAnnotation]), "[map[count:3 routing-keys:[k]]]")
	delete(got, deathsAnnotation)
	equal(t, got, amqp.Annotations{"x-exchange": "x", "x-routing-key": "k", "x-n": uint64(2), "x-s": "s", "other": true,
		"x-cc": []string{"a"}, "x-basic-type": "t", reserved.AMQP10: "forged", "x-stream-filter-value": ""})
}

func TestForgedHeaderCannotClaimAUser(t *testing.T) {
	for _, user := range []string{"", "bob"} {
		got := decode(from091(amqp091.Properties{UserID: user, Headers: amqp091.Map{reserved.AMQP10: sample()}}, "own"))
		equal(t, string(got.Properties.UserID)+" "+string(got.GetData()), user+" own")
	}
}

func TestStoreRefusesInvalidSections(t *testing.T) {
	application := func(key, v amqp10.Value) amqp10.Value {
		return amqp10.TypeApplicationProperties.Describe(amqp10.Map.Of(key, v))
	}
	for cause, section := range map[string]amqp10.Value{
		"exceed 131052 bytes":       application(Text("k"), Text(strings.Repeat("v", MaxProperties/2))),
		"has a key of type list":    application(amqp10.List.Of(), nil),
		"field 2 of the properties": amqp10.TypeProperties.Of(nil, Text("ann")),
		"user-id is longer":         amqp10.TypeProperties.Of(nil, amqp10.Binary.Text(strings.Repeat("a", 256))),
		"field 1 of header":         amqp10.TypeHeader.Of(Text("yes")),
	} {
		if _, err := store(append(section, nullBody...)); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("got %v, want %q", err, cause)
		}
	}
}

func FuzzBareMessageIsUnchanged(f *testing.F) {
	f.Add(sample())
	f.Add(must((&amqp.Message{Value: map[string]any{"a": []int32{1}}, Footer: amqp.Annotations{"x": 1}}).MarshalBinary()))
	f.Add(must((&amqp.Message{Data: [][]byte{{1}, {2}}}).MarshalBinary()))
	f.Add([]byte("\x00\x53\x73\x45\x00\xa3\x10amqp:data:binary\xb0\x00\x00\x00\x01a"))
	f.Add([]byte("\x00\x53\x75\xa0\x01a"))
	f.Add([]byte("\x00\x53\x75\xb0\x00\x00\x00\x01a"))
	bare := func(b []byte) []byte {
		m := must(amqp10.ParseMessage(b))
		return slices.Concat(m.Properties, m.Application, m.Body, m.Footer)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := store(b); err == nil && !bytes.Equal(bare(load(m)), bare(b)) {
			t.Fatalf("%x became %x", b, load(m))
		}
	})
}

func FuzzStoredMessageLoads(f *testing.F) {
	f.Add(must(store(sample())).Properties, []byte("body"))
	f.Add(from091(amqp091.Properties{Type: encodedType, MessageID: urn, Headers: amqp091.Map{reserved.AMQP10: "invalid",
		reserved.AMQP10Modified: "\xc1", "x-a": amqp091.Map{"b": 1}, deathHeader: []any{1, amqp091.Map{"time": noon}}}}, "").Properties, []byte(nullBody))
	f.Fuzz(func(t *testing.T, properties, body []byte) {
		if amqp091.PropertyBytes(properties).Check() != nil {
			return
		}
		m, err := amqp10.ParseMessage(load(&fsm.Message{Properties: properties, Body: body}))
		if strings.Contains(fmt.Sprint(err), "more than") { // valid parts may exceed the decoder's limits together
			return
		}
		user, _ := amqp091.PropertyBytes(properties).Value(amqp091.PropertyUserID)
		if err != nil || !bytes.Equal(m.Properties.Field(amqp10.UserID).Bytes(), user) {
			t.Fatalf("got the properties %x, %v", m.Properties, err)
		}
	})
}

func FuzzExpand(f *testing.F) {
	f.Add(sample(), []byte("red"))
	f.Add([]byte("plain"), []byte(""))
	f.Add(must((&amqp.Message{Value: "v", Properties: &amqp.MessageProperties{UserID: []byte("admin")},
		ApplicationProperties: map[string]any{reserved.AMQP10: "forged"}}).MarshalBinary()), []byte("\xff"))
	f.Fuzz(func(t *testing.T, body, filter []byte) {
		m := &fsm.Message{Properties: append([]byte{0, 1}, filter[:min(len(filter), 1<<16-2)]...), Body: body}
		Expand(m, "s")
		properties := amqp091.PropertyBytes(m.Properties)
		if _, found := properties.Value(amqp091.PropertyUserID); found || properties.Check() != nil || m.RoutingKey != "s" {
			t.Fatalf("got the properties %x", m.Properties)
		}
		loaded, err := amqp10.ParseMessage(load(m))
		if err != nil && !strings.Contains(err.Error(), "more than") || len(loaded.Properties.Field(amqp10.UserID).Bytes()) > 0 {
			t.Fatalf("got the properties %x, %v", loaded.Properties, err)
		}
	})
}

// BenchmarkMessage measures the decoding, conversions and encoding of one delivered message.
func BenchmarkMessage(b *testing.B) {
	for name, m := range map[string]amqp.Message{"plain": {}, "properties": {
		Properties: &amqp.MessageProperties{MessageID: "id", Subject: new("s")}, ApplicationProperties: map[string]any{"n": 1}}} {
		m.Header, m.Data = &amqp.MessageHeader{Durable: true}, [][]byte{make([]byte, 256)}
		t := amqp10.Transfer{DeliveryID: amqp10.Some(1000), DeliveryTag: amqp10.Binary.Text("tag")}
		frame := append(amqp10.Append(nil, &t), must(m.MarshalBinary())...)
		b.Run(name, func(b *testing.B) {
			var stored fsm.Message
			var head, out []byte
			for b.Loop() {
				v, payload, _ := amqp10.Split(frame)
				m := must(amqp10.ParseMessage(must(payload, amqp10.Decode(v, &t))))
				stored.Properties, stored.Body, _ = Store(stored.Properties[:0], &m)
				head, _ = Load(head[:0], &stored, false)
				out = amqp10.AppendFrame(out[:0], 0, &t, head, stored.Body)
			}
		})
	}
}

// JMS clients take the redelivered flag from the count, which a leader's crash does not raise.
func TestRedeliveryAlwaysHasACount(t *testing.T) {
	head, _ := Load(nil, &fsm.Message{Properties: []byte{0, 0}, Redelivered: true}, true)
	var got amqp.Message
	if err := got.UnmarshalBinary(head); err != nil || got.Header.DeliveryCount != 1 || got.Annotations["x-delivery-count"] != int64(1) {
		t.Errorf("got the header %+v, the annotations %v and the error %v", got.Header, got.Annotations, err)
	}
}
