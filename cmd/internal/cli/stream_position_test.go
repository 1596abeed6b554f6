package cli

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

var positions = map[string]position{
	"first":                {client.FromFirst(), "first"},
	" LAST ":               {client.FromLast(), "last"},
	"next":                 {client.FromNext(), "next"},
	"0":                    {client.FromOffset(0), "0"},
	"010":                  {client.FromOffset(10), "010"},
	"2001-01-01T00:00:00Z": {client.FromTime(time.Unix(978307200, 0)), "2001-01-01T00:00:00Z"},
	"1m":                   {client.FromAge(time.Minute), "1m"},
	"1M":                   {client.FromAge(30 * day), "1M"},
	"7D":                   {client.FromAge(7 * day), "7D"},
	"7d":                   {client.FromAge(7 * day), "7D"},
	"1500ms":               {client.FromAge(2 * time.Second), "2s"},
}

func TestParsePosition(t *testing.T) {
	for text, want := range positions {
		if got, err := parsePosition(text); err != nil || got != want {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "1.5", "0s", "-5m", "9223372036854775808", "2001-01-01", "soon"} {
		if got, err := parsePosition(text); err == nil {
			t.Errorf("%q is accepted as %+v", text, got)
		}
	}
}

// The text that the management API receives must mean the same position.
func FuzzParsePosition(f *testing.F) {
	for text := range positions {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := parsePosition(text)
		if err != nil {
			return
		}
		if again, err := parsePosition(p.text); err != nil || again != p {
			t.Errorf("%q is %+v, but its text is %+v, %v", text, p, again, err)
		}
	})
}
