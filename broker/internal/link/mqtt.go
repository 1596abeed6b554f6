package link

import "github.com/warrenmq/warren/fsm"

// MQTTCommand holds one command on the connection's MQTT session. The leader sets its owner, vhost,
// user and client ID.
type MQTTCommand struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Connect     *fsm.ConnectMQTT // answered with Answer.MQTT
	Disconnect  *fsm.DisconnectMQTT
	Subscribe   *fsm.SubscribeMQTT
	Unsubscribe *fsm.UnsubscribeMQTT
	Advance     *fsm.AdvanceMQTT
}

const (
	// ClientIDProperty is the client property that holds an MQTT client ID.
	ClientIDProperty = "client_id"
	// TakenOver is the reason for the end of a connection that another one has replaced.
	TakenOver = "another connection has taken over the client ID"
)
