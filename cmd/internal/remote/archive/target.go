package archive

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Target is the point to restore, by either its index or its time. The zero value is the newest.
type Target Point

var (
	unixTime = regexp.MustCompile(`^@[0-9]{1,10}(\.[0-9]+)?$`)
	ageTerm  = regexp.MustCompile(`^([0-9]{1,5}(?:\.[0-9]+)?) ?(SECONDS?|SECS?|MINUTES?|MINS?|HOURS?|DAYS?|[SMHD]) ?`)
	ageUnits = map[byte]time.Duration{'S': time.Second, 'M': time.Minute, 'H': time.Hour, 'D': 24 * time.Hour}
	// zonedTime matches the text before a zone, the zone's offset, and a year after it. Of the
	// names of zones, only those of UTC are unambiguous; others may follow an offset.
	zonedTime = regexp.MustCompile(`^(?:(?:MON|TUE|WED|THU|FRI|SAT|SUN),? )?(.*?) ?` +
		`(?:Z|UTC|GMT|(?:UTC|GMT)? ?([+-])([01]?[0-9]|2[0-3])(?::?([0-5][0-9]))?(?: [A-Z]{3,5})?)( [0-9]{4})?$`)
	// dateLayouts have a place for one of the clockLayouts.
	dateLayouts = []string{"2006-01-02T%s", "2006-01-02 %s", "2006/01/02 %s", "20060102T%s",
		"Jan 2 %s 2006", "2 Jan %s 2006", "2 Jan 2006 %s", "Jan 2 2006 %s"}
	clockLayouts = []string{"15:04:05", "15:04", "150405", "3:04:05 PM", "3:04 PM"}
)

// ParseTarget parses an index, a time with its zone, Unix seconds after an @, or a period before
// "ago".
func ParseTarget(text string) (Target, error) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if index, err := strconv.ParseUint(text, 10, 63); err == nil && index > 0 {
		return Target{Index: index}, nil
	}
	at := parseZonedTime(text)
	if unixTime.MatchString(text) {
		sinceEpoch, _ := time.ParseDuration(text[1:] + "s") // 0 if it is too large
		at = time.Unix(0, 0).Add(sinceEpoch)
	} else if age, ok := strings.CutSuffix(text, " AGO"); ok {
		at = parseAge(age)
	}
	if at.Unix() <= 0 {
		return Target{}, errors.New("expected a log index, or a time with its zone, such as 2027-01-31T14:05:00Z, " +
			`2027-01-31T15:05:00+01:00, @1801404300 or "10 minutes ago"`)
	}
	return Target{Time: at.UTC().Truncate(time.Millisecond)}, nil
}

// parseAge returns the time that lies a period back, or the zero time.
func parseAge(text string) time.Time {
	at := time.Now()
	for text != "" {
		term := ageTerm.FindStringSubmatch(text)
		if term == nil {
			return time.Time{}
		}
		count, _ := strconv.ParseFloat(term[1], 64)
		at, text = at.Add(-time.Duration(count*float64(ageUnits[term[2][0]]))), text[len(term[0]):]
	}
	return at
}

// parseZonedTime returns the zero time for an invalid text.
func parseZonedTime(text string) time.Time {
	m := zonedTime.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}
	}
	local, sign, hours, minutes := m[1]+m[5], m[2], m[3], m[4]
	offset, _ := time.ParseDuration(fmt.Sprintf("%s0%sh0%sm", sign, hours, minutes))
	for _, date := range dateLayouts {
		for _, clock := range clockLayouts {
			if at, err := time.Parse(fmt.Sprintf(date, clock), local); err == nil {
				return at.Add(-offset)
			}
		}
	}
	return time.Time{}
}

func (t Target) String() string {
	switch {
	case t.Index > 0:
		return fmt.Sprintf("index %d", t.Index)
	case t.byTime():
		return t.Time.Format(shownTime)
	}
	return "the newest point"
}

func (t Target) byTime() bool { return !t.Time.IsZero() }

// before reports whether the target precedes a point.
func (t Target) before(p Point) bool {
	return t.Index > 0 && t.Index < p.Index || t.byTime() && t.Time.Before(p.Time)
}

// after reports whether the target follows a point.
func (t Target) after(p Point) bool { return t.Index > p.Index || t.Time.After(p.Time) }
