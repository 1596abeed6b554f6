package archive

import (
	"strings"
	"testing"
	"time"
)

func TestParseTarget(t *testing.T) {
	want := time.Date(2027, 1, 31, 14, 5, 0, 0, time.UTC)
	for _, text := range []string{"2027-01-31T14:05:00Z", "2027-01-31t14:05z\r\n", "2027-01-31 15:05:00+01:00",
		"2027-01-31 09:05:00 -0500", "2027-01-31 14:05:00 UTC", "2027-01-31T15:05:00,000000+01", "20270131T140500.000Z"} {
		if got, err := ParseTarget(text); err != nil || got != (Target{Time: want}) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "-1", "2027-01-31", "2027-01-31T14:05:00", "2027-01-31 14:05:00 CET", "0001-01-01T00:00:00Z"} {
		if got, err := ParseTarget(text); err == nil {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

func FuzzParseTarget(f *testing.F) {
	f.Add("2027-01-31 15:05:00.5+01:00")
	f.Add("17")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := ParseTarget(text); err == nil && got.byTime() == (got.Index > 0) {
			t.Errorf("got %+v, want either a time or an index", got)
		}
	})
}

func FuzzParseName(f *testing.F) {
	f.Add(object{Point: Point{7, time.Unix(1e9, 0)}, chain: "3fa81c07-1-9be04/0123456789ab", kind: logKind}.name())
	f.Fuzz(func(t *testing.T, name string) {
		if o, ok := parseName(name, 0); ok && (o.name() != name || strings.Contains(name, "..")) {
			t.Errorf("got %q", o.name())
		}
	})
}

func TestKeyVariations(t *testing.T) {
	file, public, err := NewKey()
	must(t, err)
	for _, text := range []string{"\ufeff" + file, strings.ReplaceAll(file, "\n", " \r\n"), strings.ToLower(file),
		"\xff\xfe" + strings.Join(strings.Split(file, ""), "\x00") + "\x00"} {
		if keys, err := ParseIdentities(strings.NewReader(text)); err != nil || len(keys) != 1 {
			t.Errorf("%q: %v", text, err)
		}
	}
	_, err = ParseRecipients([]string{strings.ToUpper(public) + "\r"})
	must(t, err)
	for _, text := range []string{"", file, public[:30]} {
		_, err = ParseRecipients([]string{text})
		wantError(t, err, "public key")
	}
}

func FuzzParseIdentities(f *testing.F) {
	f.Add("# comment\r\nAGE-SECRET-KEY-1QQQQ\n")
	f.Fuzz(func(t *testing.T, text string) {
		if keys, err := ParseIdentities(strings.NewReader(text)); (err == nil) == (len(keys) == 0) ||
			err != nil && strings.Contains(err.Error(), "KEY-1") {
			t.Errorf("got %d keys, %v", len(keys), err)
		}
	})
}
