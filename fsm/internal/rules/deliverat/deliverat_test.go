package deliverat

import (
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
)

const level = feature.ScheduledJobs

func TestEarlierLevelsNeedAnOffset(t *testing.T) {
	properties := tabletest.Properties(tabletest.Encode("eta", "1970-01-01T00:00:05"), 2)
	if got := Delay(properties, "eta", 1, level-1); got != 0 {
		t.Errorf("got a delay of %d ms, want none", got)
	}
}

func TestDelay(t *testing.T) {
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC).UnixMilli()
	for value, want := range map[any]int64{
		"2027-01-03T12:00:05+00:00":        5001, // Python's isoformat
		"2027-01-03T12:00:05.250001+00:00": 5252,
		"2027-01-03T12:00:05.250000+00:00": 5251,
		"2027-01-03 17:30:05.2+05:30":      5201,
		"2027-01-03t04:00:05-08:00":        5001,
		"2027-01-03T17:30:05+0530":         5001,
		"2027-01-03 13:00:05+01":           5001,
		"2027-01-03T13:00:05+01:":          0,
		"2027-01-03T12:00:00Z":             1,
		"2027-01-03T11:59:59.999Z":         0,
		"2027-01-03T12:00:05":              5001, // UTC, as in Celery
		"2027-01-03 12:00:05.25":           5251,
		"2027-02-29T12:00:00Z":             0,
		"2027-01-03T12:00:05.Z":            0,
		"2027-01-03T12:00:05Z ":            0,
		"2038-01-01T00:00:00Z":             0,
		"1798977605000":                    5001,
		"":                                 0,
		now + 5000:                         5001,
		now + table.MaxExpiration:          table.MaxExpiration + 1,
		now + table.MaxExpiration + 1:      0,
		int64(-1 << 63):                    0,
		int32(5000):                        0,
		true:                               0,
		nil:                                0,
	} {
		properties := tabletest.Properties(tabletest.Encode("task", "add", "eta", value), 2)
		if got := Delay(properties, "eta", now, level); got != want {
			t.Errorf("%#v: got a delay of %d ms, want %d", value, got, want)
		}
		if got := Delay(properties, "other", now, level); got != 0 {
			t.Errorf("%#v: got a delay of %d ms from a missing header", value, got)
		}
	}
}

func TestTimeIsUsedOrRefused(t *testing.T) {
	const refused = -1
	now := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC).UnixMilli()
	for value, want := range map[any]int64{
		"2027-01-03T13:01+01:00":                60_001, // Java's OffsetDateTime
		"2027-01-03T13:01+01:00[Europe/Paris]":  60_001, // and its ZonedDateTime
		"2027-01-03T12:00:05.25Z[UTC]":          5251,
		"2027-01-03 12:01":                      60_001,
		now/1000 + 5:                            5001,
		int32(now/1000 + 5):                     5001,
		"1798977605":                            5001,
		"1798977605.25":                         5251,
		now + 5000:                              5001,
		"2027-01-03T11:59Z":                     0,
		int64(0):                                0,
		int64(-1 << 63):                         0,
		"":                                      0,
		nil:                                     0,
		"2027-01-03T13:01[Europe/Paris]":        refused, // only the zone would give the offset
		"2027-01-03T13:01+01:00[Europe/Paris] ": refused,
		"2027-01-03T13:01.5+01:00":              refused,
		"2027-01-04":                            refused,
		"Monday":                                refused,
		"1798977605.":                           refused,
		"2038-01-01T00:00:00Z":                  refused,
		(now + 5000) * 1000:                     refused,
		true:                                    refused,
	} {
		header := tabletest.Encode("eta", value)
		fields, _ := table.Parse(header, nil)
		got := Delay(tabletest.Properties(header, 2), "eta", now, feature.DueTimes)
		if err := Check(fields[0], now, feature.DueTimes); got != max(want, 0) || (err != nil) != (want == refused) {
			t.Errorf("%#v: got a delay of %d ms and error %v, want %d", value, got, err, want)
		}
	}
	for _, value := range []any{"2027-01-03T13:01+01:00", "2027-01-03T12:00:05Z[UTC]", now/1000 + 5, "1798977605000.5"} {
		if got := Delay(tabletest.Properties(tabletest.Encode("eta", value), 2), "eta", now, feature.DueTimes-1); got != 0 {
			t.Errorf("%#v: got a delay of %d ms at the earlier level, want none", value, got)
		}
	}
}

func TestFloatIsRoundedUp(t *testing.T) {
	for ms, want := range map[float64]int64{104_999.5: 5001, 99_000: 0, math.NaN(): 0, math.Inf(1): 0} {
		header := binary.BigEndian.AppendUint64([]byte("\x03etad"), math.Float64bits(ms))
		if got := Delay(tabletest.Properties(header, 2), "eta", 100_000, level); got != want {
			t.Errorf("%v: got a delay of %d ms, want %d", ms, got, want)
		}
	}
}

func TestTimestampWaitsForTheEndOfItsSecond(t *testing.T) {
	for seconds, want := range map[uint64]int64{99: 0, 105: 6000, 1<<64 - 1: 0} {
		header := binary.BigEndian.AppendUint64([]byte("\x03etaT"), seconds)
		if got := Delay(tabletest.Properties(header, 2), "eta", 100_000, level); got != want {
			t.Errorf("%d s: got a delay of %d ms, want %d", seconds, got, want)
		}
	}
}

// The parser agrees with package time on every text that it accepts, and accepts what that prints.
func FuzzParseRFC3339(f *testing.F) {
	for _, seed := range []string{"2027-01-03T12:00:05.250001+00:00", "2028-02-29T23:59:59Z", "2100-02-29T00:00:00Z",
		"0001-01-01T00:00:00.0000000001-23:59", "9999-12-31t23:59:60z", "2027-1-3", "17"} {
		f.Add(seed, int64(1_798_977_605_123_456))
	}
	f.Fuzz(func(t *testing.T, text string, micro int64) {
		Delay([]byte(text), "eta", micro>>16, level)
		field := table.Field{Name: "eta", Tag: 'S', Value: []byte(text)}
		if Check(field, micro>>16, feature.DueTimes) != nil && Delay(tabletest.Properties(field.Append(nil), 2), "eta", micro>>16, feature.DueTimes) > 0 {
			t.Fatalf("%q is both used and refused", text)
		}
		ceiling := func(at time.Time) int64 { return at.Add(time.Millisecond - 1).UnixMilli() }
		if at := time.UnixMicro(micro >> 8).In(time.FixedZone("", int(micro%1440)*60)); at.Year() > 0 {
			printed := at.Format(time.RFC3339Nano)
			if got, ok := parseRFC3339([]byte(printed), feature.DueTimes); !ok || got != ceiling(at) {
				t.Fatalf("%q: got %d, %t; want %d", printed, got, ok, ceiling(at))
			}
		}
		got, ok := parseRFC3339([]byte(text), feature.ScheduledJobs-1)
		if !ok || text[17:19] == "60" { // package time has no leap seconds
			return
		}
		var want time.Time
		err := errors.ErrUnsupported
		for _, offset := range []string{"Z07:00", "Z0700", "Z07"} {
			if err != nil {
				want, err = time.Parse("2006-01-02T15:04:05"+offset, strings.ToUpper(text[:10]+"T"+text[11:]))
			}
		}
		// Package time ignores the digits below a nanosecond.
		if late := got - ceiling(want); err != nil || late != 0 && (late != 1 || len(text) <= len("2027-01-03T12:00:05.123456789Z")) {
			t.Fatalf("%q: got %d, want %d and error %v", text, got, ceiling(want), err)
		}
	})
}
