// Package deliverat reads the time in the header that a queue's deliver-at-header names. Its rules
// decide replicated state, and may change only with a feature level.
package deliverat

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// secondsBelow divides the numbers that are Unix seconds, which reach the year 5138, from Unix ms, which then
// start in 1973.
const secondsBelow = 1e11

// Delay returns the ms for which a message must wait at the real time now, in Unix ms. It returns 0
// if the named header is missing, malformed, in the past or more than ten years ahead. From
// feature.ScheduledJobs on, a time without an offset is in UTC.
func Delay(properties []byte, header string, now int64, level uint16) int64 {
	tag, value, _ := table.Header(properties, header)
	at, ok := parse(table.Field{Tag: tag, Value: value}, level)
	if !ok || at < now || at > now+table.MaxExpiration {
		return 0
	}
	return at - now + 1 // the clock's offset is rounded up, so now may be up to 1 ms ahead
}

// Check returns an error if a header has a value that Delay cannot use, although it is neither null, empty
// nor in the past.
func Check(f table.Field, now int64, level uint16) error {
	isText := f.Tag == 'S' || f.Tag == 'x'
	switch at, ok := parse(f, level); {
	case f.Tag == 'V' || isText && len(f.Value) == 0:
	case !ok && isText:
		return fmt.Errorf("must be a time such as 2030-01-31T09:00:00+01:00, or Unix seconds or milliseconds, not %.60q", f.Value)
	case !ok:
		return errors.New("must be a text, a timestamp, or a number of Unix seconds or milliseconds")
	case at > now+table.MaxExpiration:
		return errors.New("is more than ten years ahead; a number counts Unix seconds or milliseconds")
	}
	return nil
}

// parse returns the time in a field, in Unix ms.
func parse(f table.Field, level uint16) (ms int64, ok bool) {
	number, isNumber := f.Float() // JavaScript has no other numbers
	if n, isInteger := f.Integer(); isInteger {
		number, isNumber = float64(n), true
	}
	switch f.Tag {
	case 'S', 'x': // some protocols have only text headers
		if ms, ok = parseRFC3339(f.Value, level); ok {
			return ms, true
		}
		number, isNumber = parseNumber(f.Value, level)
	case 'T': // the publisher has dropped the fraction of the second
		return int64(min(binary.BigEndian.Uint64(f.Value), 1<<48))*1000 + 999, true
	}
	if number < secondsBelow && level >= feature.DueTimes {
		number *= 1000
	}
	if !isNumber || math.IsNaN(number) {
		return 0, false
	}
	return int64(math.Ceil(min(max(number, -1), 1<<53))), true
}

// parseNumber reads a decimal integer and, from feature.DueTimes on, an optional fraction.
func parseNumber(b []byte, level uint16) (number float64, ok bool) {
	p := parser{}
	if dot := bytes.IndexByte(b, '.'); dot >= 0 && level >= feature.DueTimes {
		b, p.rest = b[:dot], b[dot:]
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	thousandths := p.fraction()
	return float64(n) + float64(thousandths)/1000, err == nil && !p.failed && len(p.rest) == 0
}

// parseRFC3339 rounds up to whole ms. Package time is not used, because what it accepts depends on
// the release of Go. From feature.DueTimes on, it also reads what Java prints: a time without seconds, and
// the name of a zone in brackets after the offset.
func parseRFC3339(b []byte, level uint16) (ms int64, ok bool) {
	p, lenient := parser{rest: b}, level >= feature.DueTimes
	zone := bytes.IndexByte(b, '[')
	hasZone := lenient && zone >= 0 && b[len(b)-1] == ']'
	if hasZone {
		p.rest = b[:zone]
	}
	year, month, day := p.number(4, 1, 9999, "-"), p.number(2, 1, 12, "-"), p.number(2, 1, 31, "Tt ")
	hour, minute := p.number(2, 0, 23, ":"), p.number(2, 0, 59, "")
	var second, fraction, offset int64
	if p.skip(":") {
		second, fraction = p.number(2, 0, 60, ""), p.fraction()
	} else if !lenient {
		return 0, false
	}
	if len(p.rest) > 0 || hasZone || level < feature.ScheduledJobs {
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
