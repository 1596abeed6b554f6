package units

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/xhit/go-str2duration/v2"
)

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

// literal returns text as a Go integer literal without the leading zeros that would make it octal.
func literal(text string) string {
	return leadingZeros.ReplaceAllString(strings.TrimSpace(text), "$1$2")
}

// Int parses an integer of the given bit size. It is decimal unless it begins with 0x, 0o or 0b,
// and may have underscores between its digits.
func Int(text string, bits int) (int64, error) {
	n, err := strconv.ParseInt(literal(text), 0, bits)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number of at most %d bits", text, bits)
	}
	return n, nil
}

// Uint is like Int for non-negative integers.
func Uint(text string, bits int) (uint64, error) {
	n, err := strconv.ParseUint(strings.TrimPrefix(literal(text), "+"), 0, bits)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number from 0 to %d", text, uint64(1)<<bits-1)
	}
	return n, nil
}

// sizeSyntax matches a number with an optional size unit. It excludes commas, because the humanize
// package would drop them and read 1,5GB as 15GB.
var sizeSyntax = regexp.MustCompile(`^\+?([\d._]+(?:e[+-]?\d+)?)\s*([kmgt]i?b?|b|)$`)

// Size parses a number of bytes, in any letter case. KB, MB, GB and TB are powers of 1000; K, Ki,
// KiB and their like are powers of 1024.
func Size(text string) (int64, error) {
	if n, err := Uint(text, 63); err == nil {
		return int64(n), nil
	}
	invalid := fmt.Errorf("%q is not a size; write one like 64MiB or 1.5GB", text)
	parts := sizeSyntax.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if parts == nil {
		return 0, invalid
	}
	number, err := strconv.ParseFloat(parts[1], 64)
	if err != nil {
		return 0, invalid
	}
	unit := parts[2]
	switch unit {
	case "", "b":
		if number != math.Trunc(number) { // 0.4 is probably meant as a ratio, and would become 0
			return 0, invalid
		}
	case "k", "m", "g", "t":
		unit += "i"
	}
	n, err := humanize.ParseBytes(strconv.FormatFloat(number, 'f', -1, 64) + unit)
	if err != nil || n > math.MaxInt64 {
		return 0, invalid
	}
	return int64(n), nil
}

// FormatSize returns a number of bytes as Size reads it, rounded to a few digits: "1.5 GiB".
func FormatSize(bytes uint64) string { return humanize.IBytes(bytes) }

var (
	unitWord    = regexp.MustCompile(`\s*[A-Za-z]+\s*`)
	unitSymbols = map[string]string{
		"msec": "ms", "millisecond": "ms", "sec": "s", "second": "s", "min": "m", "minute": "m",
		"hr": "h", "hour": "h", "day": "d", "week": "w",
	}
)

// Duration parses what time.ParseDuration does, and also days of 24 hours, weeks and spelled-out
// units: 1d, 30min, "1 hour 30 minutes". A capital M is refused, because it may mean months.
func Duration(text string) (time.Duration, error) {
	d, err := str2duration.ParseDuration(unitWord.ReplaceAllStringFunc(strings.TrimSpace(text), unitSymbol))
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration; write one like 500ms, 10s, 30min, 1h or 1d", text)
	}
	return d, nil
}

func unitSymbol(word string) string {
	if word = strings.TrimSpace(word); word == "M" {
		return word
	}
	word = strings.ToLower(word)
	if symbol, ok := unitSymbols[strings.TrimSuffix(word, "s")]; ok {
		return symbol
	}
	return word
}
