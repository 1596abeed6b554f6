package config

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/units"
)

// The value types below never fail to decode: what is wrong with them is kept and told by Problems together with all
// that is wrong elsewhere.

// Size is a number of bytes: "4096", "64KiB", "1.5GiB", "10MB"; or "auto", which has none of its own.
type Size struct {
	Bytes   int64
	Auto    bool
	problem string
}

// Decode reads the value of a flag, for which auto selects the flag's default.
func (s *Size) Decode(ctx *kong.DecodeContext) error {
	var text string
	if err := ctx.Scan.PopValueInto("size", &text); err != nil {
		return err
	}
	if isAuto(text) {
		text = ctx.Value.Default
	}
	return s.UnmarshalText([]byte(text))
}

func isAuto(text string) bool { return strings.EqualFold(strings.TrimSpace(text), "auto") }

// UnmarshalText reads a size. It returns no error.
func (s *Size) UnmarshalText(text []byte) error {
	if *s = (Size{Auto: isAuto(string(text))}); s.Auto {
		return nil
	}
	var err error
	if s.Bytes, err = units.Size(string(text)); err != nil {
		s.problem = err.Error()
	}
	return nil
}

// Span is a length of time: "2s", "1h30m".
type Span struct {
	Duration time.Duration
	problem  string
}

// UnmarshalText reads a span. It returns no error.
func (s *Span) UnmarshalText(text []byte) error {
	*s = Span{}
	d, err := units.Duration(string(text))
	if err != nil {
		s.problem = err.Error()
		return nil
	}
	s.Duration = d
	return nil
}

// Count is a whole number from 0 on.
type Count struct {
	N       int
	problem string
}

// thousands matches a number like 2.000, whose dot may or may not be a decimal point.
var thousands = regexp.MustCompile(`\.\d{3}$`)

// UnmarshalText reads a count. It returns no error.
func (c *Count) UnmarshalText(text []byte) error {
	*c = Count{}
	word := string(text)
	if x, err := strconv.ParseFloat(word, 64); err == nil && !thousands.MatchString(word) { // templates write 1e+06
		word = strconv.FormatFloat(x, 'f', -1, 64)
	}
	n, err := units.Uint(word, 31)
	if err != nil {
		c.problem = err.Error()
		return nil
	}
	c.N = int(n)
	return nil
}
