package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// shareableTexts names the settings with free text that cannot be a secret once it is valid.
var shareableTexts = strings.Fields(`node-id data-dir join bind advertise listen native-addr amqp-addr amqps-addr
	http-addr raft-addr gossip-addr mqtt-addr mqtts-addr stomp-addr stomps-addr stream-addr streams-addr metrics-addr
	advertise-native advertise-amqp advertise-http advertise-raft advertise-gossip advertise-stream advertise-streams`)

// Shareable returns a line for each given setting, for a bug report. It shows only numbers, switches,
// keywords and addresses, so a new setting with free text is omitted until it is listed.
func (s *Serve) Shareable(ctx *kong.Context) (lines []string) {
	valid := len(s.Problems()) == 0
	for _, f := range settingFlags(ctx) {
		if IsGiven(ctx, f.Name) {
			lines = append(lines, f.Name+" = "+shareableValue(f, valid))
		}
	}
	return lines
}

func shareableValue(f *kong.Flag, valid bool) string {
	listed := valid && slices.Contains(shareableTexts, f.Name)
	switch v := f.Target.Interface().(type) {
	case bool:
		return strconv.FormatBool(v)
	case Count:
		return strconv.Itoa(v.N)
	case Duration:
		return v.Duration.String()
	case Size:
		if v.Auto {
			return "auto"
		}
		return fmt.Sprint(v.Bytes, " bytes")
	case Level:
		if v.Limit == nil {
			return "auto"
		}
		return fmt.Sprint(*v.Limit)
	case string:
		if listed || slices.Contains(strings.Split(f.Tag.Get("values"), ","), v) {
			return strconv.Quote(v)
		}
	case []string:
		if listed {
			return fmt.Sprintf("%q", v)
		}
	}
	return "(omitted)"
}
