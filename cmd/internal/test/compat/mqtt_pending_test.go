package compat

import (
	"math"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

const pendingClient, pendingID = "pending", 7 | fsm.RetainedPending

// writePendingRetained leaves an MQTT session whose subscription has yet to get its retained messages.
func writePendingRetained(t *testing.T, w *writer, v variant) {
	appendInVhost(t, w, v, func(b *fsm.Batch, _ *fsm.Machine, vhost uint64) {
		owner := fsm.Session{Term: 1, Number: math.MaxUint32}
		b.Append(fsm.OpenSession{Session: owner})
		b.Append(fsm.ConnectMQTT{Owner: owner, Vhost: vhost, Client: pendingClient, Expiry: math.MaxUint32})
		b.Append(fsm.SubscribeMQTT{Owner: owner, Subscription: fsm.MQTTSubscription{Filter: "pending", ID: pendingID}})
		b.Append(fsm.ClientGone{Session: owner})
	})
}

func checkPendingRetained(t *testing.T, n *node, level uint16) {
	if level < fsm.LevelPendingRetained {
		return
	}
	vhost, _ := n.Machine().Vhost("/")
	session, _ := n.Machine().MQTTSession(vhost.Number, pendingClient)
	if got := session.Subscriptions; len(got) != 1 || got[0].ID != pendingID {
		t.Errorf("got the subscriptions %+v, want one with the ID %#x", got, pendingID)
	}
}
