package mqtt

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// stepsTimeout is how long a closing connection waits for its steps. Those that are lost are repeated
// when the session resumes.
const stepsTimeout = 10 * time.Second

// steps collects what the leader must learn. One batch is in flight at a time, and each QoS 2 exchange
// waits for its step, so a batch can be repeated after a leader change.
type steps struct {
	fsm.AdvanceMQTT
	settled  [fsm.Unseen + 1][]uint64 // delivery tags, by outcome
	settles  bool
	withheld map[string][]uint64 // the tags of messages that the client was not sent or has refused, by reason
}

func (s *steps) settle(kind fsm.SettleKind, tag uint64) {
	s.settled[kind], s.settles = append(s.settled[kind], tag), true
}

// finish settles a delivery that needs no answer from the client.
func (s *steps) finish(d *delivery) {
	s.settle(d.outcome, d.tag)
	if d.withheld != "" {
		s.explain(d.tag, "not sent to the client: "+d.withheld)
	}
}

// refuse records the error code with which the client has answered a delivery.
func (s *steps) refuse(tag uint64, code mqtt.Reason) {
	s.explain(tag, fmt.Sprintf("the client refused it with reason code %#x", byte(code)))
}

// explain tells traces why a message that this batch removes was not consumed.
func (s *steps) explain(tag uint64, reason string) {
	if s.withheld == nil {
		s.withheld = map[string][]uint64{}
	}
	s.withheld[reason] = append(s.withheld[reason], tag)
}

func (s *steps) advances() bool {
	return len(s.Released)+len(s.Sending)+len(s.Received)+len(s.Completed) > 0
}

func (s *steps) isEmpty() bool { return !s.advances() && !s.settles }

// update calls change with mu held, and has the steps applied that it adds.
func (n *connection) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	if n.idle == nil && !n.steps.isEmpty() {
		n.idle = make(chan struct{})
		n.Go(n.applySteps)
	}
}

func (n *connection) applySteps() {
	for batch := n.nextSteps(&steps{}); batch != nil; batch = n.nextSteps(batch) {
		for reason, tags := range batch.withheld {
			n.channel.ReportWithheld(reason, tags)
		}
		for kind, tags := range batch.settled {
			if len(tags) > 0 {
				n.channel.SettleNow(n.server.allowedKind(fsm.SettleKind(kind)), tags...)
			}
		}
		n.Drained()
		if !batch.advances() {
			continue
		}
		if _, err := n.channel.ChangeMQTT(n.Context(), frontend.MQTTCommand{Advance: &batch.AdvanceMQTT}); err != nil {
			n.channel.Abort(err)
			return
		}
	}
}

// allowedKind returns kind, or the most similar one that every possible leader can decode.
func (s *Server) allowedKind(kind fsm.SettleKind) fsm.SettleKind {
	switch level := s.config.FeatureLevel(); {
	case kind != fsm.Unseen || level >= fsm.LevelClients:
		return kind
	case level >= fsm.LevelRequeue:
		return fsm.Requeue
	}
	return fsm.Return
}

// nextSteps continues the exchanges that waited for a batch, and returns the next one, or nil.
func (n *connection) nextSteps(applied *steps) *steps {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.in.complete(applied.Released)
	n.out.advance(&applied.AdvanceMQTT)
	if n.steps.isEmpty() {
		close(n.idle)
		n.idle = nil
		return nil
	}
	next := n.steps
	n.steps = steps{}
	return &next
}

func (n *connection) awaitSteps() {
	var idle chan struct{}
	n.update(func() { idle = n.idle })
	if idle != nil {
		select {
		case <-idle:
		case <-n.Context().Done():
		case <-time.After(stepsTimeout):
		}
	}
}
