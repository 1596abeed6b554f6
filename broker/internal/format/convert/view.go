package convert

import (
	"encoding/json"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

var propertyNames = [len(amqp10.Properties{})]string{"message_id", "user_id", "to", "subject", "reply_to",
	"correlation_id", "content_type", "content_encoding", "absolute_expiry_time", "creation_time", "group_id",
	"group_sequence", "reply_to_group_id"}

// PropertiesJSON returns the properties section that a message was published with, as a JSON object.
// It returns nil if there was none.
func PropertiesJSON(stored amqp091.PropertyBytes) []byte {
	if _, found := stored.Headers().Lookup(reserved.AMQP10); !found {
		return nil
	}
	s, original := Sections(stored)
	fields := map[string]json.RawMessage{}
	for i, v := range amqp10.PropertiesOf(s.Properties) {
		if v == nil {
			continue
		}
		if i == amqp10.UserID { // a binary, but always a user's name
			v = Text(string(v.Bytes()))
		}
		fields[propertyNames[i]] = v.JSON()
	}
	if !original || len(fields) == 0 {
		return nil
	}
	text, _ := json.Marshal(fields) // cannot fail: the values are valid
	return text
}
