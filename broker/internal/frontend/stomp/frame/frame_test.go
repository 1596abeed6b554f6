package frame

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

const testLimit = 16 << 10

type whole struct {
	Command string
	Headers []Header
	Body    string
}

func readAll(source io.Reader) (frames []whole, _ error) {
	r := NewReader(source, testLimit)
	for f := new(Frame); ; {
		if err := r.Next(f); err != nil {
			return frames, err
		}
		var body []byte
		for piece, err := r.Body(100); len(piece) > 0 || err != nil; piece, err = r.Body(100) {
			if err != nil {
				return frames, err
			}
			body = append(body, piece...)
		}
		frames = append(frames, whole{f.Command, slices.Clone(f.Headers), string(body)})
	}
}

func encode(frames []whole) (b []byte) {
	for _, f := range frames {
		b = append(b, f.Command+"\n"...)
		for _, h := range f.Headers {
			b = AppendHeader(b, h.Name, h.Value)
		}
		b = append(b, "\n"+f.Body+End...)
	}
	return b
}

// expectFrames reads input at once and byte by byte.
func expectFrames(t *testing.T, input []byte, want []whole) {
	t.Helper()
	for _, source := range []io.Reader{bytes.NewReader(input), iotest.OneByteReader(bytes.NewReader(input))} {
		if got, err := readAll(source); fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
			t.Fatalf("%q:\n got %q, %v\nwant %q", input, got, err, want)
		}
	}
}

func TestRoundTrip(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		text := func(alphabet string, limit int) string {
			b := make([]byte, random.IntN(limit))
			for i := range b {
				b[i] = alphabet[random.IntN(len(alphabet))]
			}
			return string(b)
		}
		const special = "\r\n:\\nrc \xff"
		frames := make([]whole, 4)
		for i := range frames {
			f := whole{Command: "SEND", Body: text(special+"\x00", 1<<random.IntN(13))}
			for n := range random.IntN(2 * fewHeaders) {
				f.Headers = append(f.Headers, Header{text(special, 3) + fmt.Sprint(n) + text(special, 3), text(special, 9)})
			}
			if strings.Contains(f.Body, "\x00") || random.IntN(2) == 0 {
				f.Headers = append(f.Headers, Header{"content-length", fmt.Sprint(len(f.Body))})
			}
			frames[i] = f
		}
		expectFrames(t, encode(frames), frames)
	}
}

func TestVariations(t *testing.T) {
	for input, want := range map[string]whole{
		"\r\n\x00\n\uFEFFsend\r\na: b:c \r\na:2\r\n\r\nx\r\n\x00": {"SEND", []Header{{"a", " b:c "}}, "x\r\n"},
		"ACK\ncontent-length:9\n\n\x00":                           {"ACK", []Header{{"content-length", "9"}}, ""},
		"SEND\ncontent-length: 1\n\n\x00\x00":                     {"SEND", []Header{{"content-length", " 1"}}, "\x00"},
	} {
		expectFrames(t, []byte(input), []whole{want})
	}
}

func numberedHeaders(n int) (headers []Header) {
	for i := range n {
		headers = append(headers, Header{Name: fmt.Sprint(i)})
	}
	return headers
}

func TestFirstOfManyDuplicatesCounts(t *testing.T) {
	headers := numberedHeaders(MaxHeaders)
	expectFrames(t, encode([]whole{{"SEND", slices.Repeat(headers, 2), ""}}), []whole{{"SEND", headers, ""}})
}

func TestErrorsNameTheCause(t *testing.T) {
	for input, want := range map[string]string{
		"SEND\na\n\n":                     "no colon",
		"SEND\na:\\t\n\n":                 "invalid escape",
		"SEND\na\\:b\n\n":                 "invalid escape",
		"SEND\na:b\n\x00":                 "empty line",
		"SEND\ncontent-length:-1\n\n":     `"-1"`,
		"SEND\ncontent-length:1\n\né\x00": "not its characters",
		strings.Repeat("x", testLimit+1):  "exceed 16384 bytes",
		string(encode([]whole{{"SEND", numberedHeaders(MaxHeaders + 1), ""}})): "1000 headers",
	} {
		_, err := readAll(strings.NewReader(input))
		if e, _ := errors.AsType[Error](err); !strings.Contains(string(e), want) {
			t.Errorf("%.40q: got %v, want %q", input, err, want)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add([]byte("SEND\r\na\\c:\\n\\\\\r\ncontent-length:1\n\n\x00\x00\nACK\nid:1\nid:2\n\n\x00"))
	f.Fuzz(func(t *testing.T, input []byte) {
		frames, _ := readAll(bytes.NewReader(input))
		expectFrames(t, input, frames)
		frames = slices.DeleteFunc(frames, func(f whole) bool { return f.Command != "SEND" && f.Command != "ACK" })
		if encoded := encode(frames); len(encoded) <= testLimit {
			expectFrames(t, encoded, frames)
		}
	})
}

// Errors are logged, and a password with a line break continues in a line without a colon.
func TestErrorsDoNotQuoteALogin(t *testing.T) {
	for _, command := range []string{"CONNECT", "STOMP"} {
		_, err := readAll(strings.NewReader(command + "\npasscode:top\nsecret\n\n"))
		if text := err.Error(); strings.Contains(text, "secret") || !strings.Contains(text, "no colon") {
			t.Error(err)
		}
	}
}
