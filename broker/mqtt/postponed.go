package mqtt

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// An alarm, or a full vhost or queue, may leave no capacity for the retained messages of a new
// subscription. Most clients would not subscribe again, so the subscription is granted without them.
// The connection repeats it later, which sends the messages that are retained by then. The session marks
// such a subscription, so that its next connection continues the attempts.

// The pause between attempts doubles within these limits. There are no attempts during an alarm.
const (
	minPostponement = time.Second
	maxPostponement = time.Minute
)

// postponed holds the subscriptions whose retained messages are still to be sent. It has no messages,
// and at most one entry for each of the session's subscriptions.
type postponed struct {
	filters map[string]bool // the channel's worker owns it
	pause   time.Duration   // likewise
	timer   *time.Timer     // nil without filters; guarded by connection.mu
}

// lacksCapacity reports whether a subscription may succeed without its retained messages.
func (r *filterRequest) lacksCapacity(err error) bool {
	return err != nil && r.sendRetained && broker.AsError(err).Code == fsm.QueueFull
}

// postpone notes that the retained messages of a subscription were refused with err.
func (n *connection) postpone(filter string, err error) {
	n.postponed.add(filter)
	n.server.warning.Warn(n.server.config.Frontend.Logger, "postponed the retained messages of an MQTT subscription",
		"peer", n.Peer(), "client", n.client, "reason", broker.AsError(err).Message)
}

func (p *postponed) add(filter string) {
	if p.filters == nil {
		p.filters = map[string]bool{}
	}
	p.filters[filter] = true
}

// resumePostponed continues the attempts of the session's earlier connections.
func (n *connection) resumePostponed() {
	for _, x := range n.out.subscriptions.current {
		if x.ID&fsm.RetainedPending != 0 {
			n.postponed.add(x.Filter)
		}
	}
	n.schedulePostponed()
}

// stored returns a subscription as its session keeps it.
func (n *connection) stored(r *filterRequest) fsm.MQTTSubscription {
	x := r.subscription()
	if !r.sendRetained && n.postponed.filters[r.Text] && n.server.config.FeatureLevel() >= fsm.LevelPendingRetained {
		x.ID |= fsm.RetainedPending
	}
	return x
}

// schedulePostponed forgets the filters without a subscription, and starts or stops the timer.
func (n *connection) schedulePostponed() {
	p := &n.postponed
	maps.DeleteFunc(p.filters, func(filter string, _ bool) bool { return !n.out.subscriptions.has(filter) })
	n.update(func() {
		if len(p.filters) == 0 {
			p.filters = nil
			p.stop()
		} else if p.timer == nil {
			p.pause = minPostponement
			p.timer = time.AfterFunc(p.pause, func() { n.channel.DoLater(n.sendPostponed) })
		}
	})
}

// stop ends the attempts. The caller holds connection.mu.
func (p *postponed) stop() {
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
}

func (n *connection) retryPostponed(after time.Duration) {
	n.update(func() {
		if n.postponed.timer != nil {
			n.postponed.timer.Reset(after)
		}
	})
}

// AlarmChanged implements frontend.AlarmHandler.
func (n *connection) AlarmChanged() { n.retryPostponed(0) }

// sendPostponed makes one attempt for each filter. It runs on the channel's worker.
func (n *connection) sendPostponed() error {
	if n.session.HasAlarm() { // AlarmChanged follows
		return nil
	}
	p, current := &n.postponed, n.out.subscriptions.current
	var requests []*filterRequest
	for _, filter := range slices.Sorted(maps.Keys(p.filters)) {
		if at, found := current.Find(filter); found {
			x := current[at]
			requests = append(requests, &filterRequest{id: x.Identifier(), sendRetained: true,
				Filter: mqtt.Filter{Text: filter, QoS: x.QoS, NoLocal: x.NoLocal, RetainAsPublished: x.RetainAsPublished}})
		}
	}
	for len(requests) > 0 {
		outcomes, err := n.commit(requests[:min(len(requests), maxFilters)], false)
		if exceedsQuota(err) {
			break
		} else if err != nil {
			return err
		}
		for i, err := range outcomes {
			if !exceedsQuota(err) {
				delete(p.filters, requests[i].Text)
			}
		}
		requests = requests[len(outcomes):]
	}
	p.pause = min(2*p.pause, maxPostponement)
	n.retryPostponed(p.pause)
	n.schedulePostponed()
	return nil
}
