package stream

import (
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type discard struct{}

func (discard) Receive(uint64, []byte) error { return nil }
func (discard) Drained()                     {}

// script is a connection that reads fixed bytes and records what is written.
type script struct {
	net.Conn // an unused pipe, for deadlines and Close
	in       io.Reader
	out      bytes.Buffer
}

func (c *script) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *script) Write(b []byte) (int, error) { return c.out.Write(b) }

// serve passes each input to one Acceptor as a connection. It returns the answers to the handshakes,
// and why the last stream ended, which is ErrClosed if it survived.
func serve(t *testing.T, inputs ...[]byte) (answers []intent, reason error) {
	synctest.Test(t, func(*testing.T) {
		a := &Acceptor{
			Silence: time.Minute,
			Accept:  func(id ID) *Stream { return New(id, discard{}) },
			Ended:   func(_ *Stream, err error) { reason = err },
		}
		defer a.Close()
		for _, in := range inputs {
			pipe, _ := net.Pipe()
			c := &script{Conn: pipe, in: bytes.NewReader(in)}
			a.Serve(c)
			synctest.Wait()
			answer, _ := readGreeting(&c.out)
			answers = append(answers, answer.intent)
		}
	})
	return answers, reason
}

func encode(g greeting) []byte {
	var b bytes.Buffer
	_ = g.write(&b)
	return b.Bytes()
}

var opening = encode(greeting{version: version, intent: intentOpen, attempt: 1})

func frame(kind frameKind, lane uint64, size int) []byte { return appendHeader(nil, kind, lane, size) }

func piece(size int) []byte { return append(frame(framePiece, 1, size), make([]byte, size)...) }

var violations = map[string][]byte{
	"unknown kind":        frame(0, 0, 0),
	"long frame":          frame(frameMessage, 1, LargeMessage+1),
	"short large message": frame(frameLarge, 1, LargeMessage),
	"long large message":  frame(frameLarge, 1, MaxMessage+1),
	"two in one lane":     bytes.Repeat(frame(frameLarge, 1, LargeMessage+1), 2),
	"too many at once":    slices.Concat(frame(frameLarge, 1, hugeMessage+1), frame(frameLarge, 2, hugeMessage+1), frame(frameLarge, 3, hugeMessage+1)),
	"unannounced piece":   piece(1),
	"piece past the end":  slices.Concat(frame(frameLarge, 1, LargeMessage+1), piece(LargeMessage), piece(2)),
	"ack of unsent bytes": frame(frameAck, 1000, 0),
}

func TestProtocolViolationEndsStream(t *testing.T) {
	for name, frames := range violations {
		if _, err := serve(t, slices.Concat(opening, frames)); !errors.Is(err, errProtocol) {
			t.Errorf("%s: the stream ended with %v", name, err)
		}
	}
}

func TestHandshakes(t *testing.T) {
	answers, reason := serve(t,
		encode(greeting{version: version + 1, intent: intentOpen, attempt: 1}),
		encode(greeting{version: version, intent: intentContinue, attempt: 1}), // of an unknown stream
		encode(greeting{version: version, intent: intentOpen, attempt: 2}),
		encode(greeting{version: version, intent: intentOpen, attempt: 1}), // delayed
		encode(greeting{version: version, intent: intentOpen, attempt: 3}), // the answer was lost
		encode(greeting{version: version, intent: intentContinue, attempt: 4}),
		encode(greeting{version: version, intent: intentContinue, attempt: 5, received: 1000}),
	)
	want := []intent{intentRefuse, intentRefuse, intentAccept, intentRefuse, intentAccept, intentAccept, intentRefuse}
	if !slices.Equal(answers, want) || !errors.Is(reason, errProtocol) {
		t.Fatalf("answered %v and ended with %v, want %v and a violation", answers, reason, want)
	}
}

func TestEncodingIsStable(t *testing.T) {
	const z = "\x00\x00\x00\x00\x00\x00\x00"
	got := append(encode(greeting{version, intentContinue, ID{3, 4, 5}, 6, 7}), frame(frameMessage, 8, 9)...)
	want := "\x01\x02" + z + "\x03" + z + "\x04" + z + "\x05" + z + "\x06" + z + "\x07" + "\x01" + z + "\x08\x00\x00\x00\x09"
	if string(got) != want {
		t.Fatalf("encoded %q, want %q", got, want)
	}
}

func FuzzAcceptor(f *testing.F) {
	again := encode(greeting{version: version, intent: intentContinue, attempt: 2})
	f.Add(slices.Concat(opening, frame(frameMessage, 1, 2), []byte("a")), slices.Concat(again, []byte("b"), frame(frameClose, 0, 0)))
	for _, frames := range violations {
		f.Add(slices.Concat(opening, frames[:min(len(frames), 64)]), again)
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		answers, err := serve(t, first, second)
		if slices.Contains(answers, intentAccept) && !errors.Is(err, errProtocol) && !errors.Is(err, ErrGone) && err != ErrClosed {
			t.Fatalf("the stream ended with %v", err)
		}
	})
}
