package amqp10

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

func allocate[P Composite]() P { return reflect.New(reflect.TypeFor[P]().Elem()).Interface().(P) }

// roundTrip checks that a composite and a payload pass through a frame.
func roundTrip[P Composite](t *testing.T, want P, payload []byte) {
	t.Helper()
	got := allocate[P]()
	f, err := NewReader(iotest.HalfReader(bytes.NewReader(AppendFrame([]byte(EmptyFrame), 7, want, payload))), 1<<24).Next()
	if err == nil {
		err = Decode(f.Body, got)
	}
	if err != nil || f.Channel != 7 || !bytes.Equal(f.Payload, payload) || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestCompositesRoundTrip(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := func() uint32 { return r.Uint32() >> r.IntN(33) }
		b := func() bool { return r.IntN(2) == 0 }
		o := func(bits int) Optional { return []Optional{{}, Some(n() >> (32 - bits))}[r.IntN(2)] }
		s := func() string { return strings.Repeat("é", r.IntN(200)) }
		v := func(k Kind) Value {
			v, _ := randomValue(r, k, 2)
			return []Value{nil, v}[r.IntN(2)]
		}
		roundTrip(t, &Open{s(), s(), o(32), o(16), o(32), v(Array), v(Map)}, nil)
		roundTrip(t, &Begin{o(16), o(32), n(), n(), n()}, nil)
		roundTrip(t, &Attach{s(), n(), b(), o(8), o(8), o(32), v(Described), v(Described), v(Ulong), v(Map)}, nil)
		roundTrip(t, &Flow{n(), n(), n(), o(32), o(32), o(32), o(32), b(), b()}, nil)
		roundTrip(t, &Transfer{n(), o(32), o(32), v(Binary), v(Described), b(), b(), b()}, bytes.Repeat([]byte(s()), 200))
		roundTrip(t, &Disposition{b(), b(), n(), o(32), v(Described)}, nil)
		roundTrip(t, &Detach{n(), b(), v(Described)}, nil)
		roundTrip(t, &Source{b(), v(String), v(Symbol), v(Map), v(Described), v(Array), v(Symbol)}, nil)
		roundTrip(t, &Target{b(), v(String), v(Array)}, nil)
		roundTrip(t, &Error{NotFound, s()}, nil)
		roundTrip(t, &Header{b(), b(), o(8), o(32), o(32)}, nil)
	}
}

func TestDecodeChecksFields(t *testing.T) {
	byName := append(append(Value{codeDescribed}, Symbol.Text("amqp:detach:list")...), List.Of(Uint.Number(3))...)
	for want, v := range map[string]Value{
		"{3 false []} <nil>":                 byName,
		"{4 true []} <nil>":                  TypeDetach.Of(Ulong.Number(4), Boolean(true), nil, String.Text("surplus")),
		"field 1 of detach has type null":    TypeDetach.Of(),
		"field 1 of detach has type ulong":   TypeDetach.Of(Ulong.Number(1 << 32)),
		"has type string, expected boolean":  TypeDetach.Of(Uint.Number(0), String.Text("yes")),
		"a list that is described as detach": TypeDetach.Describe(Map.Of()),
	} {
		var d Detach
		if err := Decode(v, &d); !strings.Contains(fmt.Sprint(d, err), want) {
			t.Errorf("got %v, %v; want %s", d, err, want)
		}
	}
}

func TestFrameHeaders(t *testing.T) {
	for encoded, want := range map[string]string{
		"00000010 03000000 ffffffff 00531845": "<nil>", "ffffffff 02000000": "exceeds the maximum of 512",
		"00000007 02000000": "size 7", "00000008 01000000": "data offset 4", "00000008 02020000": "type 2",
		"0000000c 02010000 00531845": "type 1 has the descriptor 0x18", "0000000c 02000000 00": "EOF",
	} {
		if _, err := NewReader(bytes.NewReader(unhex(encoded)), MinFrameSize).Next(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", encoded, err, want)
		}
	}
}

func TestLongErrorFitsTheSmallestFrame(t *testing.T) {
	e := Errorf(TransferLimitExceeded, "queue %s is full", strings.Repeat("é", 1000))
	state := TypeTransactionalState.Of(Binary.Text("18446744073709551615"), TypeRejected.Of(Append(nil, e)))
	frame := AppendFrame(nil, 0, &Disposition{First: 1 << 31, Last: Some(1 << 31), State: state})
	if len(frame) > MinFrameSize || !strings.HasSuffix(e.Description, "is full") {
		t.Errorf("got %d bytes with %q", len(frame), e.Description)
	}
}

func TestMessageSections(t *testing.T) {
	const data, value, footer = "005375a00161", "00537740", "005378c10100"
	for encoded, want := range map[string]string{
		"00537045 005371c10100 00537345" + data + footer: data + " true <nil>", data + data: data + data + " false <nil>",
		value: value + " false <nil>", "00537045": "no body", value + value: "must not follow", data + value: "must not follow",
		data + "00537345": "must not follow", "005375a10161": "expected binary", "40": "unknown descriptor",
		strings.Repeat(data, maxSections+1): "sections",
	} {
		if m, err := ParseMessage(unhex(encoded)); !strings.Contains(fmt.Sprintf("%x %t %v", m.Body, m.IsData, err), want) {
			t.Errorf("%.60s: got %v, want %s", encoded, err, want)
		}
	}
}

func reencode[P Composite](t *testing.T, f Frame) {
	if p := allocate[P](); Decode(f.Body, p) == nil {
		roundTrip(t, p, f.Payload)
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(AppendFrame(AppendFrame(nil, 0, &Open{ContainerID: "c"}), 1, &Attach{Source: Append(nil, &Source{})}))
	f.Add(AppendFrame(AppendFrame(nil, 0, &Flow{}), 1, &Transfer{}, TypeProperties.Of(nil), TypeAMQPValue.Describe(nil)))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := NewReader(bytes.NewReader(b), 1<<16)
		for f, err := r.Next(); err == nil; f, err = r.Next() {
			for _, check := range []func(*testing.T, Frame){reencode[*Open], reencode[*Begin], reencode[*Attach], reencode[*Flow],
				reencode[*Transfer], reencode[*Disposition], reencode[*Detach], reencode[*Source], reencode[*Target], reencode[*Error]} {
				check(t, f)
			}
			if m, err := ParseMessage(f.Payload); err == nil && !IsBody(m.Body, false) {
				t.Fatalf("the body %x is invalid", m.Body)
			}
		}
	})
}

func FuzzOutlineAgreesWithParseMessage(f *testing.F) {
	for _, seed := range []string{"00537045 005375b00000000161 005378c10100", "005375a00161 005375a000", "005376c0020143",
		"005377 005301 e0020241", "00537345 005377 5401", "005375a005", "005377ff"} {
		f.Add(unhex(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, body, err := Outline(bytes.NewReader(b), int64(len(b)))
		want, invalid := ParseMessage(b)
		if _, misshapen := parseMessage(b, true); misshapen != nil && err == nil {
			t.Fatalf("accepted despite %v", misshapen)
		}
		if invalid != nil || len(b) > maxSectionHead {
			return
		}
		if want.IsData {
			want.Body = Value(want.Body).Content().Bytes()
		}
		if err == nil {
			got.Body, err = io.ReadAll(body)
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	})
}
