package config

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/host/units"
)

// The value types below never fail to decode. They record the error instead, so that validation can
// report all invalid settings at once.

// Size is a number of bytes, such as "4096", "64KiB", "1.5GiB" or "10MB", or the keyword "auto".
type Size struct {
	Bytes   int64
	Auto    bool
	problem string
}

// Decode parses the value of a flag. The keyword auto selects the flag's default.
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

// UnmarshalText parses a size. An invalid value is reported later, during validation.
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

// Duration is a length of time, such as "2s" or "1h30m".
type Duration struct {
	Duration time.Duration
	problem  string
}

// UnmarshalText parses a duration. An invalid value is reported later, during validation.
func (s *Duration) UnmarshalText(text []byte) error {
	*s = Duration{}
	d, err := units.Duration(string(text))
	if err != nil {
		s.problem = err.Error()
		return nil
	}
	s.Duration = d
	return nil
}

// Count is a non-negative integer.
type Count struct {
	N       int
	problem string
}

// thousands matches a number like 2.000, whose dot may or may not be a decimal point.
var thousands = regexp.MustCompile(`\.\d{3}$`)

// UnmarshalText parses a count. An invalid value is reported later, during validation.
func (c *Count) UnmarshalText(text []byte) error {
	*c = Count{}
	word := string(text)
	// Accept floating-point notation, because templating tools write large integers as 1e+06.
	if x, err := strconv.ParseFloat(word, 64); err == nil && !thousands.MatchString(word) {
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
