package mqtt

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
)

// wire decodes hexadecimal digits, and text between apostrophes.
func wire(s string) (b []byte) {
	for i, part := range strings.Split(s, "'") {
		var err error
		if i%2 == 1 {
			b = append(b, part...)
		} else if b, err = hex.AppendDecode(b, []byte(strings.ReplaceAll(part, " ", ""))); err != nil {
			panic(err)
		}
	}
	return b
}

func readerOf(v Version, source io.Reader) *Reader {
	r := NewReader(source, 1<<24)
	r.Version = v
	return r
}

func reasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return Success
}

var none Properties

var samples = []struct {
	v    Version
	wire string
	p    Packet
}{
	{V31, "10 0f 0006'MQIsdp' 03 02 003c 0001'c'", Packet{Type: Connect, Login: &Login{ClientID: "c", CleanStart: true, KeepAlive: 60}}},
	{V311, "10 18 0004'MQTT' 04 f4 0000 0000 0001't' 0001'm' 0001'u' 0001ff", Packet{Type: Connect, Login: &Login{User: "u",
		Password: "\xff", HasUser: true, HasPassword: true, Will: &Message{Topic: "t", QoS: 2, Retain: true, Payload: []byte("m")}}}},
	{V5, "10 1d 0004'MQTT' 05 44 0000 03 210009 0000 05 1800000007 0001't' 0000 0000", Packet{Type: Connect,
		Message: Message{Properties: none.WithUint(ReceiveMaximum, 9)},
		Login:   &Login{HasPassword: true, Will: &Message{Topic: "t", Properties: none.WithUint(WillDelay, 7)}}}},
	{V311, "20 02 00 04", Packet{Type: Connack, Reason: BadCredentials}},
	{V5, "20 03 01 00 00", Packet{Type: Connack, SessionPresent: true}},
	{V311, "31 05 0001't' 'hi'", Packet{Type: Publish, Message: Message{Topic: "t", Retain: true, Payload: []byte("hi")}}},
	{V311, "30 8001 0001't" + strings.Repeat("x", 125), Packet{Type: Publish, Message: Message{Topic: "t", Payload: bytes.Repeat([]byte("x"), 125)}}},
	{V5, "3c 16 0000 0102 11 230001 0b01 0b8001 0101 260001'a'0001'b'", Packet{Type: Publish, ID: 258, Dup: true, Message: Message{QoS: 2,
		Properties: none.WithUint(TopicAlias, 1).WithUint(SubscriptionID, 1).WithUint(SubscriptionID, 128).WithUint(PayloadFormat, 1).WithUser("a", "b")}}},
	{V5, "40 02 0001", Packet{Type: Puback, ID: 1}},
	{V5, "50 04 0001 97 00", Packet{Type: Pubrec, ID: 1, Reason: QuotaExceeded}},
	{V311, "62 02 0001", Packet{Type: Pubrel, ID: 1}},
	{V311, "70 02 ffff", Packet{Type: Pubcomp, ID: 65535}},
	{V311, "82 0a 0001 0001'#' 02 0001'a' 00", Packet{Type: Subscribe, ID: 1, Filters: []Filter{{Text: "#", QoS: 2}, {Text: "a"}}}},
	{V5, "82 07 0001 00 0001'+' 2d", Packet{Type: Subscribe, ID: 1, Filters: []Filter{{"+", 1, true, true, 2}}}},
	{V311, "90 04 0001 02 80", Packet{Type: Suback, ID: 1, Reasons: []Reason{2, UnspecifiedError}}},
	{V5, "a2 06 0001 00 0001'a'", Packet{Type: Unsubscribe, ID: 1, Filters: []Filter{{Text: "a"}}}},
	{V311, "b0 02 0001", Packet{Type: Unsuback, ID: 1}},
	{V5, "b0 04 0001 00 11", Packet{Type: Unsuback, ID: 1, Reasons: []Reason{NoSubscriptionExisted}}},
	{V5, "c0 00", Packet{Type: Pingreq}},
	{V5, "d0 00", Packet{Type: Pingresp}},
	{V5, "e0 06 8e 04 1f0001'r'", Packet{Type: Disconnect, Reason: SessionTakenOver, Message: Message{Properties: none.WithText(ReasonString, "r")}}},
	{V5, "f0 00", Packet{Type: Auth}},
}

func TestEncodings(t *testing.T) {
	for _, s := range samples {
		b := Append([]byte{7}, s.v, &s.p)
		if !bytes.Equal(b, wire("07"+s.wire)) || Size(s.v, &s.p) != len(b)-1 {
			t.Errorf("%s is encoded as %x", s.wire, b[1:])
		}
		var got Packet
		if err := readerOf(s.v, bytes.NewReader(wire(s.wire))).Next(&got); err != nil || !reflect.DeepEqual(got, s.p) {
			t.Errorf("%s is decoded as %+v, %v", s.wire, got, err)
		}
		if testing.AllocsPerRun(10, func() { Append(b[:0], s.v, &s.p) }) > 0 {
			t.Errorf("encoding %s allocates", s.wire)
		}
	}
}

func TestOlderVersionsOmitWhatTheyLack(t *testing.T) {
	for kind, want := range map[Type]string{Connack: "20 02 00 03", Puback: "40 02 0001", Suback: "90 04 0001 01 80",
		Unsuback: "b0 02 0001", Disconnect: "e0 00", Publish: "30 08 0001't'"} {
		p := Packet{Type: kind, ID: 1, Reason: QuotaExceeded, Reasons: []Reason{1, NotAuthorized},
			Message: Message{Topic: "t", Properties: none.WithUser("a", "b")}, Pending: int(flag(kind == Publish, 5))}
		if got := Append(nil, V311, &p); !bytes.Equal(got, wire(want)) {
			t.Errorf("%s is %x, want %s", kind, got, want)
		}
	}
}

var inputs = []struct {
	name string
	v    Version
	wire string
	want Reason
}{
	{"HTTP", 0, "'G'", ProtocolError},
	{"another protocol", 0, "10 05 0002'hj' 04", MalformedPacket},
	{"level 6", 0, "10 07 0004'MQTT' 06", UnsupportedVersion},
	{"a reserved CONNECT flag", 0, "10 0c 0004'MQTT' 04 01 0000 0000", MalformedPacket},
	{"will QoS without a will", 0, "10 0c 0004'MQTT' 04 08 0000 0000", MalformedPacket},
	{"will QoS 3", 0, "10 11 0004'MQTT' 04 1c 0000 0000 0001't' 0000", MalformedPacket},
	{"a wildcard in a will", 0, "10 11 0004'MQTT' 04 04 0000 0000 0001'#' 0000", ProtocolError},
	{"only a password", 0, "10 0e 0004'MQTT' 04 40 0000 0000 0000", MalformedPacket},
	{"Receive Maximum 0", 0, "10 10 0004'MQTT' 05 00 0000 03 210000 0000", ProtocolError},
	{"only authentication data", 0, "10 10 0004'MQTT' 05 00 0000 03 160000 0000", ProtocolError},
	{"a change of version", V5, "10 0c 0004'MQTT' 04 00 0000 0000", ProtocolError},
	{"type 0", V5, "00", MalformedPacket},
	{"AUTH in 3.1.1", V311, "f0", MalformedPacket},
	{"a fifth length byte", V5, "30 80808080", MalformedPacket},
	{"a padded length", V5, "c0 8000", MalformedPacket},
	{"a padded length in 3.1.1", V311, "c0 8000", Success},
	{"256 MiB", V5, "30 ffffff7f", PacketTooLarge},
	{"QoS 3", V5, "36", MalformedPacket},
	{"DUP at QoS 0", V5, "38", MalformedPacket},
	{"DUP in PUBREL", V311, "6a", MalformedPacket},
	{"DUP in PUBREL of 3.1", V31, "6a 02 0001", Success},
	{"packet ID 0", V311, "32 05 0001't' 0000", ProtocolError},
	{"a wildcard", V311, "30 03 0001'+'", ProtocolError},
	{"no topic", V311, "30 02 0000", ProtocolError},
	{"no topic or alias", V5, "30 03 0000 00", ProtocolError},
	{"a surrogate", V311, "30 05 0003eda080", MalformedPacket},
	{"U+0000", V311, "30 03 000100", MalformedPacket},
	{"an overrun", V311, "30 03 0002't' c000", MalformedPacket},
	{"trailing bytes", V311, "40 03 0001 00", MalformedPacket},
	{"only a reason", V5, "40 03 0001 10", Success},
	{"another packet's reason", V5, "40 03 0001 04", ProtocolError},
	{"an unknown property", V5, "30 05 0001't' 01 7f", MalformedPacket},
	{"a misplaced property", V5, "30 09 0001't' 05 1800000001", MalformedPacket},
	{"a repeated property", V5, "30 08 0001't' 04 0100 0100", ProtocolError},
	{"payload format 2", V5, "30 06 0001't' 02 0102", ProtocolError},
	{"a wildcard in a response topic", V5, "30 08 0001't' 04 080001'#'", ProtocolError},
	{"no filters", V5, "a2 03 0001 00", ProtocolError},
	{"subscription ID 0", V5, "82 09 0001 02 0b00 0001'a' 00", ProtocolError},
	{"two subscription IDs", V5, "82 0b 0001 04 0b01 0b02 0001'a' 00", ProtocolError},
	{"No Local in 3.1.1", V311, "82 06 0001 0001'a' 04", MalformedPacket},
	{"Retain Handling 3", V5, "82 07 0001 00 0001'a' 30", ProtocolError},
	{"shared with No Local", V5, "82 10 0001 00 000a'$share/g/a' 04", ProtocolError},
}

func TestValidation(t *testing.T) {
	for _, c := range inputs {
		err := readerOf(c.v, bytes.NewReader(wire(c.wire))).Next(new(Packet))
		if reasonOf(err) != c.want || c.want == Success && err != nil {
			t.Errorf("%s: got 0x%x (%v), want 0x%x", c.name, reasonOf(err), err, c.want)
		}
	}
}
