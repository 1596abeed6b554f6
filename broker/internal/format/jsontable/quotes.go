package jsontable

import (
	"regexp"
	"strconv"

	"github.com/warrenmq/warren/protocol/amqp091"
)

var refusedString = regexp.MustCompile(`(?s)^PRECONDITION_FAILED - invalid arg '([^']+)' .*: ` +
	`(?:("expected integer, got longstr")|\{unacceptable_type,longstr\})(?: \(.* default queue type\))?$`)

// ExplainQuotes adds the remedy to the refusal of an argument that holds a number or a boolean as a
// string. The refusal itself has RabbitMQ's text, which is meant for AMQP clients.
func ExplainQuotes(refusal string, arguments []byte) string {
	match := refusedString.FindStringSubmatch(refusal)
	if match == nil {
		return refusal
	}
	value, _ := amqp091.Table(arguments).Lookup(match[1])
	raw, _ := value.Text()
	text, wantsInteger := string(raw), match[2] != ""
	if _, err := strconv.ParseInt(text, 10, 64); wantsInteger && err == nil || !wantsInteger && (text == "true" || text == "false") {
		return refusal + "; remove the quotes around " + text
	}
	return refusal
}
