package cli

import (
	"bufio"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

func TestLineLimitIsExact(t *testing.T) {
	longest := strings.Repeat("x", maxLine)
	var got []string
	for line, err := range inputLines(strings.NewReader(longest + "\r\n" + longest + "x\nlast")) {
		got = append(got, fmt.Sprintf("%d %.6v", len(line), err))
	}
	if fmt.Sprint(got) != "[16777216 <nil> 0 line 2]" {
		t.Error(got)
	}
}

func TestStreamIsNotReadFarPastTheLimit(t *testing.T) {
	const limit = 2 << 20
	if body, err := readStream(strings.NewReader(strings.Repeat("x", limit)), limit); err != nil || len(body) != limit {
		t.Errorf("%d bytes, %v", len(body), err)
	}
	in := strings.NewReader(strings.Repeat("x", 3*limit))
	if _, err := readStream(in, limit); err == nil || in.Len() < limit {
		t.Errorf("%d bytes unread, %v", in.Len(), err)
	}
}

func TestDelayIsSentInMilliseconds(t *testing.T) {
	m, err := (&publish{Count: 1, Header: map[string]string{"x-delay": "5s"}}).message()
	if err != nil || m.Headers["x-delay"] != int64(5000) {
		t.Errorf("%v, %v", m.Headers, err)
	}
}

func TestBodiesAreEscapedOnlyOnATerminal(t *testing.T) {
	for terminal, want := range map[bool]string{false: "a\n\x1b\n", true: "a\n\\x1b\n"} {
		var out strings.Builder
		p := messagePrinter{w: bufio.NewWriter(&out), terminal: terminal}
		if p.print(&client.Delivery{Message: client.Message{Body: []byte("a\n\x1b")}}) != nil || p.flush(t.Context()) != nil || out.String() != want {
			t.Errorf("terminal %v: %q", terminal, out.String())
		}
	}
}

// FuzzUserText checks that type inference preserves a value's text, and that escaping leaves no
// control character.
func FuzzUserText(f *testing.F) {
	for _, seed := range []string{"01234", "-7", `"5"`, "\x1b\u009b\u202e\x7f", "\x9b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, word string) {
		if got := fmt.Sprint(inferType(word)); got != unquoted(word) {
			t.Errorf("typed as %q", got)
		}
		if got := printable.Text(word, ""); !utf8.ValidString(got) || strings.ContainsFunc(got, printable.IsControl) {
			t.Errorf("escaped as %q", got)
		}
		encoded, _ := json.Marshal(word)
		var decoded string
		if err := json.Unmarshal(printable.JSON(encoded), &decoded); err != nil || utf8.ValidString(word) && decoded != word {
			t.Errorf("JSON decodes as %q, %v", decoded, err)
		}
	})
}
