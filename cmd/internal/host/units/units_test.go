package units

import (
	"strconv"
	"testing"
	"time"
)

func check[T comparable](t *testing.T, parse func(string) (T, error), valid map[string]T, invalid ...string) {
	t.Helper()
	for text, want := range valid {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range invalid {
		if got, err := parse(text); err == nil {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}

func TestInt(t *testing.T) {
	check(t, func(text string) (int64, error) { return Int(text, 16) },
		map[string]int64{"010": 10, "-010": -10, "089": 89, "000": 0, "0_10": 10, "+7": 7, "0x10": 16, "1_000": 1000, "5\r": 5},
		"", "1.5", "1,000", "32768")
}

func TestSize(t *testing.T) {
	check(t, Size,
		map[string]int64{"2Gi": 2 << 30, "1mb": 1e6, "1GB": 1e9, "2G": 2 << 30, "512m": 512 << 20, "1.5 gib": 3 << 29,
			"010": 10, "010K": 10240, "1e9": 1e9, "0B": 0},
		"", "1,5GB", "0.4", "40%", "-1MB", "1e", "1.2.3K", "9000000TiB")
}

func TestDuration(t *testing.T) {
	check(t, Duration,
		map[string]time.Duration{"1d": 24 * time.Hour, "1.5d": 36 * time.Hour, "30min": 30 * time.Minute, "10S": 10 * time.Second,
			"1 hour 30 minutes": 90 * time.Minute, "5ms": 5 * time.Millisecond, "0": 0},
		"", "30", "1M", "1 month", "1 5s", "1,5h", "999999d")
}

// FuzzParsers checks that decimal integers and Go durations parse to the same values as with the
// standard library.
func FuzzParsers(f *testing.F) {
	for _, seed := range []string{"010", "-5", "1h30m", "1.5µs", "1.5GiB"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := Int(text, 64)
		if want, invalid := strconv.ParseInt(text, 10, 64); invalid == nil && (err != nil || n != want) {
			t.Errorf("Int: %d, %v; want %d", n, err, want)
		}
		d, err := Duration(text)
		if want, invalid := time.ParseDuration(text); invalid == nil && (err != nil || d != want) {
			t.Errorf("Duration: %v, %v; want %v", d, err, want)
		}
		if size, _ := Size(text); size < 0 {
			t.Errorf("Size: %d", size)
		}
	})
}
