package link

import (
	"strings"

	"github.com/warrenmq/warren/fsm"
)

// MQTTCommand holds one command on the connection's MQTT session. The leader sets its owner, vhost,
// user and client ID.
type MQTTCommand struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Connect     *fsm.ConnectMQTT // answered with Answer.MQTT
	Disconnect  *fsm.DisconnectMQTT
	Subscribe   *fsm.SubscribeMQTT
	Unsubscribe *fsm.UnsubscribeMQTT
	Advance     *fsm.AdvanceMQTT
	Change      *fsm.ChangeSubscriptions // answered with Answer.Parts and Answer.Count
}

const (
	// ClientIDProperty is the client property that holds an MQTT client ID.
	ClientIDProperty = "client_id"
	// TakenOver is the reason for the end of a connection that another one has replaced.
	TakenOver = "another connection has taken over the client ID"
)

// An MQTT consumer with AutoAck reads the second queue, for QoS 0, of the queue that it names. Its tag
// is that of the other consumer with a different start, so that it is no longer than a filter.
const sharedTag, sharedQoS0Tag, ownQoS0Tag = "$share/", "$qos0/", "qos0-"

// QoS0Tag returns the tag of the consumer for QoS 0 that belongs to another.
func QoS0Tag(tag string) string {
	if rest, shared := strings.CutPrefix(tag, sharedTag); shared {
		return sharedQoS0Tag + rest
	}
	return ownQoS0Tag + tag
}

// ParentTag is the inverse of QoS0Tag, and returns any other tag unchanged.
func ParentTag(tag string) string {
	if rest, shared := strings.CutPrefix(tag, sharedQoS0Tag); shared {
		return sharedTag + rest
	}
	return strings.TrimPrefix(tag, ownQoS0Tag)
}
