package cli

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/fsm"
)

// position is a place in a stream, in the forms of the client and of the management API.
type position struct {
	start client.Position
	text  string
}

var errPosition = errors.New("must be first, last, next, an offset, a time such as 2006-01-02T15:04:05Z, " +
	"or an age such as 90m or 7D")

func parsePosition(text string) (position, error) {
	text = strings.TrimSpace(text)
	switch word := strings.ToLower(text); word {
	case "first":
		return position{client.FromFirst(), word}, nil
	case "last":
		return position{client.FromLast(), word}, nil
	case "next":
		return position{client.FromNext(), word}, nil
	}
	if offset, err := strconv.ParseUint(text, 10, 63); err == nil {
		return position{client.FromOffset(offset), text}, nil
	}
	if t, err := time.Parse(time.RFC3339, strings.ToUpper(text)); err == nil {
		return position{client.FromTime(t), text}, nil
	}
	if age, interval, ok := parseAge(text); ok {
		return position{client.FromAge(age), interval}, nil
	}
	return position{}, errPosition
}

// parseAge accepts the broker's intervals, such as 7D, and the durations of other flags, such as 1h30m.
// It rounds the latter up to a second. interval is the age as the broker accepts it.
func parseAge(text string) (age time.Duration, interval string, ok bool) {
	if d, err := units.Duration(text); err == nil && d > 0 {
		if _, ok := fsm.ParseInterval(text); !ok {
			text = formatInterval(int64((d-1)/time.Second) + 1)
		}
	}
	ms, ok := fsm.ParseInterval(text)
	return time.Duration(ms) * time.Millisecond, text, ok
}

// formatInterval uses the largest unit that fits, as an application would. A redeclaration compares
// the text.
func formatInterval(seconds int64) string {
	for _, unit := range []struct {
		name    string
		seconds int64
	}{{"D", 86_400}, {"h", 3600}, {"m", 60}} {
		if seconds%unit.seconds == 0 {
			return strconv.FormatInt(seconds/unit.seconds, 10) + unit.name
		}
	}
	return strconv.FormatInt(seconds, 10) + "s"
}
