package mqtt

import (
	"time"

	"github.com/warrenmq/warren/fsm"
)

// upgradePoll is the interval at which a connection checks whether fsm.LevelMQTTQueues is reached.
const upgradePoll = time.Second

// resume starts the consumers of a session.
func (n *connection) resume(state *fsm.MQTTSessionInfo) error {
	n.update(func() { n.out.subscriptions = subscriptions{state.Subscriptions, state.Former} })
	n.upgraded = state.QoS0Queue != "" || n.server.hasQoS0Queues()
	if err := n.consumeAll(state.Queue != "", state.QoS0Bytes); err != nil {
		return err
	}
	n.resumePostponed()
	return nil
}

// consumeAll starts all missing consumers. If the session has its own queues, it also brings their bound
// for QoS 0 up to date.
func (n *connection) consumeAll(hasQueue bool, bound uint64) error {
	for _, x := range n.out.subscriptions.current.Shared() {
		if err := n.consume(x.Filter); err != nil {
			return err
		}
	}
	if !hasQueue {
		return nil
	}
	if want := n.server.config.MaxQoS0Bytes; n.upgraded && bound != want {
		if _, _, err := n.channel.ChangeSubscriptions(n.Context(), fsm.ChangeSubscriptions{QoS0Bytes: want}, true); err != nil {
			return err
		}
	}
	return n.consume("")
}

func (s *Server) hasQoS0Queues() bool { return s.config.FeatureLevel() >= fsm.LevelMQTTQueues }

// awaitUpgrade lets a connection that precedes fsm.LevelMQTTQueues continue once that is reached.
func (n *connection) awaitUpgrade() {
	for !n.server.hasQoS0Queues() {
		if !n.sleep(upgradePoll) {
			return
		}
	}
	n.channel.DoLater(n.upgrade)
}

// upgrade runs on the channel's worker.
func (n *connection) upgrade() error {
	if n.upgraded || !n.server.hasQoS0Queues() {
		return nil
	}
	defer n.takeTurn()()
	n.upgraded = true
	return n.consumeAll(n.consumers.has(sessionTag), fsm.DefaultMQTTQoS0Bytes)
}

// sleep returns false if the connection ends first.
func (n *connection) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-n.Context().Done():
		return false
	}
}
