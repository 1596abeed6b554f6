package archive

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestParseTarget(t *testing.T) {
	want := time.Date(2027, 1, 31, 14, 5, 0, 0, time.UTC)
	for _, text := range []string{"2027-01-31T14:05:00Z", "2027-01-31t14:05z\r\n", "2027-01-31 15:05:00+01:00",
		"2027-01-31 09:05:00 -0500", "2027-01-31 14:05:00 UTC", "2027-01-31T15:05:00,000000+01", "20270131T140500.000Z",
		"Sun Jan 31 14:05:00 UTC 2027", "Sun Jan 31 02:05:00 PM UTC 2027", "Sun 31 Jan 2027 02:05:00 PM UTC",
		"Sun 31 Jan 14:05:00 GMT 2027", "Sun, 31 Jan 2027 14:05:00 GMT", "Sun, 31 Jan 2027 15:05:00 +0100",
		"Mon Feb  1 00:05:00 +10 2027", "Sun Jan 31 09:05:00 2027 -0500", "2027-01-31 14:05 GMT",
		"2027-01-31 15:05:00 UTC+01:00", "2027-01-31 19:35 GMT+5:30", "2027-01-31 10:35:00 UTC-03:30",
		"2027-01-31 15:05:00 +0100 CET", "2027/01/31 14:05:00 +0000 UTC", "@1801404300", "@1801404300.000"} {
		if got, err := ParseTarget(text); err != nil || got != (Target{Time: want}) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "0", "-1", "2027-01-31", "2027-01-31T14:05:00", "2027-01-31 14:05:00 CET", "0001-01-01T00:00:00Z",
		"Sun Jan 31 14:05:00 CST 2027", "01/02/2027 14:05 UTC", "2027-01-31 UTC", "2027-01-31 14:05 +25", "@0", "@1801404300000",
		"1 month ago", "-1m ago", "1 minute", "2027-01-31 14:05 Z +01:00 -02:00", "2027-01-31 02:05 +01:00 PM"} {
		if got, err := ParseTarget(text); err == nil {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

func TestParseRelativeTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for text, age := range map[string]time.Duration{"1 minute ago": time.Minute, "90 Seconds ago": 90 * time.Second,
			"1h30m ago": 90 * time.Minute, "2 hours 5 min ago": 125 * time.Minute, "2 days ago": 48 * time.Hour} {
			if got, err := ParseTarget(text); err != nil || time.Since(got.Time) != age {
				t.Errorf("%q: got %v, %v; want an age of %v", text, got, err, age)
			}
		}
	})
}

func FuzzParseTarget(f *testing.F) {
	f.Add("2027-01-31 15:05:00.5+01:00")
	f.Add("17")
	f.Add("Sun Jan 31 02:05:00 PM UTC+1 2027")
	f.Add("@17.5")
	f.Add("2 days ago")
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

func FuzzDescends(f *testing.F) {
	f.Add(recoveredID, originalID)
	f.Fuzz(func(t *testing.T, a, b string) {
		if both := descends(a, b) && descends(b, a); both != strings.EqualFold(a, b) {
			t.Errorf("each descends from the other: %v", both)
		}
	})
}
