// Package deliverat reads the time in the header that a queue's deliver-at-header names. Its rules
// decide replicated state, and may change only with a feature level.
package deliverat

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Delay returns the ms for which a message must wait at the real time now, in Unix ms. It returns 0
// if the named header is missing, malformed, in the past or more than ten years ahead. From
// feature.ScheduledJobs on, a time without an offset is in UTC.
func Delay(properties []byte, header string, now int64, level uint16) int64 {
	tag, value, _ := table.Header(properties, header)
	field := table.Field{Tag: tag, Value: value}
	at, ok := field.Integer()
	if x, isFloat := field.Float(); isFloat && x > 0 && x < 1<<53 { // JavaScript has no other numbers
		at, ok = int64(math.Ceil(x)), true
	}
	switch tag {
	case 'S', 'x':
		at, ok = parseText(value, level >= feature.ScheduledJobs)
	case 'T': // the publisher has dropped the fraction of the second
		at, ok = int64(min(binary.BigEndian.Uint64(value), 1<<48))*1000+999, true
	}
	if !ok || at < now || at > now+table.MaxExpiration {
		return 0
	}
	return at - now + 1 // the clock's offset is rounded up, so now may be up to 1 ms ahead
}

// parseText returns the Unix ms of an RFC 3339 time or a decimal integer. Some protocols have only
// text headers.
func parseText(b []byte, assumeUTC bool) (ms int64, ok bool) {
	if ms, ok = parseRFC3339(b, assumeUTC); ok {
		return ms, true
	}
	ms, err := strconv.ParseInt(string(b), 10, 64)
	return ms, err == nil
}

// parseRFC3339 rounds up to whole ms. Package time is not used, because what it accepts depends on
// the release of Go.
func parseRFC3339(b []byte, assumeUTC bool) (ms int64, ok bool) {
	p := parser{rest: b}
	year, month, day := p.number(4, 1, 9999, "-"), p.number(2, 1, 12, "-"), p.number(2, 1, 31, "Tt ")
	hour, minute, second := p.number(2, 0, 23, ":"), p.number(2, 0, 59, ":"), p.number(2, 0, 60, "")
	fraction, offset := p.fraction(), int64(0)
	if len(p.rest) > 0 || !assumeUTC {
		offset = p.offset()
	}
	days := daysBefore(year, month) + day - 1
	ok = !p.failed && len(p.rest) == 0 && days < daysBefore(year, month+1)
	return (((days*24+hour)*60+minute-offset)*60+second)*1000 + fraction, ok
}

// daysBefore returns the days from 1970 to the start of a month, which may be 13.
func daysBefore(year, month int64) int64 {
	if month < 3 { // years are counted from March, so that a leap day comes last
		year, month = year-1, month+12
	}
	return year*365 + year/4 - year/100 + year/400 + (153*(month-3)+2)/5 - 719_468
}

type parser struct {
	rest   []byte
	failed bool
}

// skip consumes the next byte if it is one of set.
func (p *parser) skip(set string) bool {
	if len(p.rest) == 0 || strings.IndexByte(set, p.rest[0]) < 0 {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *parser) digit() (n int64, ok bool) {
	if before := p.rest; p.skip("0123456789") {
		return int64(before[0] - '0'), true
	}
	return 0, false
}

// number consumes a number of digits, and then one of the separators unless there are none.
func (p *parser) number(digits int, lowest, highest int64, separators string) (n int64) {
	for range digits {
		d, ok := p.digit()
		n, p.failed = n*10+d, p.failed || !ok
	}
	p.failed = p.failed || n < lowest || n > highest || separators != "" && !p.skip(separators)
	return n
}

// fraction returns the optional fraction of a second in ms, rounded up.
func (p *parser) fraction() (ms int64) {
	if !p.skip(".") {
		return 0
	}
	ms = p.number(1, 0, 9, "") * 100
	var remainder int64
	for unit := int64(10); ; unit /= 10 {
		d, ok := p.digit()
		if !ok {
			return ms + remainder
		}
		ms += d * unit
		if unit == 0 && d > 0 {
			remainder = 1
		}
	}
}

// offset returns the offset from UTC in minutes. It also accepts +0100 and +01, which strftime and SQL
// print.
func (p *parser) offset() int64 {
	sign := int64(1)
	switch {
	case p.skip("Zz"):
		return 0
	case p.skip("-"):
		sign = -1
	case !p.skip("+"):
		p.failed = true
	}
	minutes := 60 * p.number(2, 0, 23, "")
	if p.skip(":") || len(p.rest) > 0 {
		minutes += p.number(2, 0, 59, "")
	}
	return sign * minutes
}
