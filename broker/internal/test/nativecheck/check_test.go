package nativecheck

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

func at(seconds float64) time.Time { return time.Unix(1000, 0).Add(time.Duration(seconds * 1e9)) }

func period(start, end float64) Period { return Period{at(start), at(end)} }

// failover returns a timeline in which node 0 serves until second 10, and node 1 from 10.2.
func failover(troubles ...Trouble) *Timeline {
	return &Timeline{Origin: at(0), Nodes: 3, Troubles: troubles,
		Terms: []Term{{period(0, 10), 0}, {Period{Start: at(10.2)}, 1}}}
}

func newOutage(host string, start, end float64) *outage {
	return &outage{Period: period(start, end), host: host, since: at(1), breaks: []linkBreak{{at: at(start)}}}
}

func freezeOf(host string, start, end float64) Trouble {
	return Trouble{Period: period(start, end), Kind: frozen, Node: -1, Host: host}
}

func TestCause(t *testing.T) {
	on := func(kind TroubleKind, node int, start, end float64) Trouble {
		tr := Trouble{Period: period(start, end), Kind: kind, Node: node}
		if kind == ClientCut || kind == Reset {
			tr.Host = "a"
		}
		return tr
	}
	cut := func(node, peer int) Trouble {
		return Trouble{Period: period(4, 6), Kind: PeerCut, Node: node, Peer: peer}
	}
	for name, c := range map[string]struct {
		timeline *Timeline
		outage   *outage
		wait     time.Duration
		want     Cause
	}{
		"transfer":                 {failover(), newOutage("a", 9.99, 10.3), deliveryWait, noCause},
		"stop":                     {failover(on(Down, 0, 9.9, 12)), newOutage("a", 9.99, 10.3), deliveryWait, noCause},
		"late after a kill":        {failover(on(Down, 0, 10, 14)), newOutage("a", 10, 13), deliveryWait, noCause},
		"partition, but in time":   {failover(on(Impaired, 0, 9, 14)), newOutage("a", 10.1, 10.3), deliveryWait, noCause},
		"silent old leader":        {failover(on(ClientCut, 0, 9, 14)), newOutage("a", 12, 12.2), deliveryWait, Late},
		"the same for a queue":     {failover(on(ClientCut, 0, 9, 14)), newOutage("a", 12, 12.2), queueWait, noCause},
		"cut off for 16 s":         {failover(on(ClientCut, 1, 9, 26)), newOutage("a", 10, 26), queueWait, Late},
		"reset":                    {failover(on(Reset, 0, 5, 5)), newOutage("a", 5, 5.1), queueWait, SameLeader},
		"reset of another client":  {failover(on(Reset, 0, 5, 5)), newOutage("b", 5, 5.1), deliveryWait, noCause},
		"earlier fault":            {failover(on(Impaired, 0, 2, 4)), newOutage("a", 5, 5.1), deliveryWait, noCause},
		"follower cut off":         {failover(cut(2, 0), cut(2, 1)), newOutage("a", 5, 5.1), deliveryWait, noCause},
		"leader without a quorum":  {failover(cut(2, 0), on(Down, 1, 4, 6)), newOutage("a", 5, 5.1), deliveryWait, noCause},
		"cut off for 5 s":          {failover(on(ClientCut, 0, 3, 8)), newOutage("a", 5, 8), deliveryWait, noCause},
		"silent for 16 s":          {failover(on(ClientCut, 0, 3, 19)), newOutage("a", 5, 19), queueWait, SameLeader},
		"freeze":                   {failover(freezeOf("a", 1, 9)), newOutage("a", 3, 9), deliveryWait, noCause},
		"frozen for a new leader":  {failover(freezeOf("a", 9, 14)), newOutage("a", 11, 14), deliveryWait, Late},
		"frozen with a queue":      {failover(freezeOf("a", 9, 19)), newOutage("a", 11, 19), queueWait, noCause},
		"another client frozen":    {failover(freezeOf("b", 9, 14)), newOutage("a", 11, 14), deliveryWait, noCause},
		"power failure":            {failover(on(Down, 0, 10, 11), on(Down, 1, 10, 10.1), on(Down, 2, 10, 11)), newOutage("a", 10, 10.3), queueWait, ClusterRestart},
		"nodes down one at a time": {failover(on(Down, 0, 10, 11), on(Down, 1, 8, 9), on(Down, 2, 11.1, 12)), newOutage("a", 10, 11.5), deliveryWait, noCause},
	} {
		if got := c.timeline.cause(c.outage, c.wait); got != c.want {
			t.Errorf("%s: got cause %q, want %q", name, got, c.want)
		}
	}
}

// scene is a correct run with a failover, which a test then alters. Messages 0 to 3 are published
// at seconds 2, 4, 6 and 12, and are each held for 1.5 s by the subscriber and the first worker.
type scene struct {
	*ledger
	timeline                  *Timeline
	subscriber, worker, other *session
}

func newScene() *scene {
	s := &scene{ledger: &ledger{done: map[int]bool{}}, timeline: failover()}
	s.subscriber, s.worker, s.other = s.open("sub", "sub", "q"), s.open("a", "a", jobQueue), s.open("b", "b", jobQueue)
	for _, each := range s.sessions {
		each.outages = []*outage{newOutage(each.host, 10, 10.3)}
	}
	for message, second := range []float64{2, 4, 6, 12} {
		s.published, s.done[message] = append(s.published, at(second)), true
		s.deliver(s.subscriber, message, second)
		s.deliver(s.worker, message, second)
	}
	return s
}

func (s *scene) deliver(to *session, message int, second float64) *receipt {
	r := &receipt{session: to, message: message, attempt: 1, received: at(second), settling: at(second + 1.5),
		settled: at(second + 1.5)}
	s.receipts = append(s.receipts, r)
	return r
}

func (s *scene) find(of *session, message int) *receipt {
	return s.receipts[slices.IndexFunc(s.receipts, func(r *receipt) bool { return r.session == of && r.message == message })]
}

func (s *scene) drop(of *session, message int) {
	dropped := s.find(of, message)
	s.receipts = slices.DeleteFunc(s.receipts, func(r *receipt) bool { return r == dropped })
}

// reset breaks a session's connection at second 5, with a cause, and reports a loss if any.
func (s *scene) reset(of *session, reported client.Loss) {
	o := newOutage(of.host, 5, 5.1)
	s.timeline.Troubles = append(s.timeline.Troubles, Trouble{Period: period(5, 5), Kind: Reset, Host: of.host})
	if of.outages = append(of.outages, o); reported.Deliveries+len(reported.Queues) > 0 {
		of.losses = append(of.losses, &loss{reported, o.End, o})
	}
}

// freeze silences a session, which gives up its connection after 2 s.
func (s *scene) freeze(of *session, start, end float64) *outage {
	o := newOutage(of.host, start+2, end)
	s.freezes, of.outages = append(s.freezes, freezeOf(of.host, start, end)), append(of.outages, o)
	return o
}

// interrupt makes the worker's handler of message 1 return the error of its context, and delivers the
// message again.
func (s *scene) interrupt(err error, nextAttempt int) {
	r := s.find(s.worker, 1)
	r.requeued, r.interrupted, r.err = true, true, err
	s.deliver(s.other, 1, 6).attempt = nextAttempt
}

func TestPlantedFaults(t *testing.T) {
	for name, c := range map[string]struct {
		want  string // the only violation; "" for none
		plant func(*scene)
	}{
		"nothing": {"", func(*scene) {}},
		"gap":     {"LOST: sub", func(s *scene) { s.drop(s.subscriber, 1) }},
		"gap in a lost queue": {"", func(s *scene) {
			s.drop(s.subscriber, 1)
			s.reset(s.subscriber, client.Loss{Queues: []string{"q"}})
		}},
		"gap after a lost queue": {"LOST: sub", func(s *scene) {
			s.drop(s.subscriber, 2)
			s.reset(s.subscriber, client.Loss{Queues: []string{"q"}})
		}},
		"gap with only lost deliveries": {"LOST: sub", func(s *scene) {
			s.drop(s.subscriber, 1)
			s.reset(s.subscriber, client.Loss{Deliveries: 1})
		}},
		"reordering": {"REORDERED", func(s *scene) {
			s.drop(s.subscriber, 1)
			s.reset(s.subscriber, client.Loss{Queues: []string{"q"}})
			s.deliver(s.subscriber, 1, 13)
		}},
		"lost job":               {"LOST: no native worker", func(s *scene) { delete(s.done, 2) }},
		"repeat to a subscriber": {"DUPLICATE", func(s *scene) { s.deliver(s.subscriber, 2, 11) }},
		"repeat while held":      {"DUPLICATE", func(s *scene) { s.deliver(s.other, 1, 5.2) }},
		"repeat after a requeue": {"", func(s *scene) {
			s.find(s.worker, 1).requeued, s.deliver(s.other, 1, 6).attempt = true, 2
		}},
		"repeat before a requeue": {"DUPLICATE", func(s *scene) {
			s.find(s.worker, 1).requeued = true
			s.deliver(s.other, 1, 5)
		}},
		"repeat of a lost delivery": {"", func(s *scene) {
			s.reset(s.worker, client.Loss{Deliveries: 1})
			s.find(s.worker, 1).err, s.deliver(s.other, 1, 5.2).attempt = client.ErrStaleDelivery, 2
		}},
		"repeat without a Loss": {"DUPLICATE", func(s *scene) {
			s.reset(s.worker, client.Loss{})
			s.find(s.worker, 1).err = client.ErrStaleDelivery
			s.deliver(s.other, 1, 5.2)
		}},
		"repeat of an acknowledged message beside a Loss": {"DUPLICATE", func(s *scene) {
			s.reset(s.worker, client.Loss{Deliveries: 1})
			s.deliver(s.other, 1, 6)
		}},
		"Loss in a failover": {"UNJUSTIFIED LOSS", func(s *scene) {
			s.worker.losses = []*loss{{client.Loss{Deliveries: 1}, at(10.3), s.worker.outages[0]}}
		}},
		"stale delivery in a failover": {"UNJUSTIFIED ERROR", func(s *scene) {
			r := s.find(s.worker, 2)
			r.settled, r.err = at(10.3), client.ErrStaleDelivery
		}},
		"timeout in a failover": {"UNJUSTIFIED ERROR", func(s *scene) {
			r := s.find(s.worker, 2)
			s.worker.outages[0].End, r.settled, r.err = at(21), at(20), client.ErrOutcomeUnknown
		}},
		"timeout without a leader": {"", func(s *scene) {
			r := s.find(s.worker, 2)
			s.worker.outages[0].End, r.settled, r.err = at(21), at(20), client.ErrOutcomeUnknown
			s.timeline.Terms[1].Start, s.subscriber.outages[0].End = at(20.9), at(21)
		}},
		"attempt of an unseen message": {"ATTEMPT", func(s *scene) { s.find(s.worker, 3).attempt = 2 }},
		"attempt after a reset": {"", func(s *scene) {
			s.reset(s.other, client.Loss{})
			s.find(s.worker, 1).attempt = 2
		}},
		"Loss in a freeze": {"UNJUSTIFIED LOSS", func(s *scene) {
			s.worker.losses = []*loss{{client.Loss{Deliveries: 1}, at(9), s.freeze(s.worker, 3, 9)}}
		}},
		"repeat in a freeze": {"DUPLICATE", func(s *scene) {
			s.freeze(s.worker, 3, 9)
			s.deliver(s.other, 1, 5.2)
		}},
		"attempt long after a close in a freeze": {"", func(s *scene) {
			o := s.freeze(s.other, 0, 9)
			o.End, o.closing = o.Start, true
			s.find(s.worker, 2).attempt = 2
		}},
		"attempt long after the freeze of a close": {"ATTEMPT", func(s *scene) {
			o := s.freeze(s.other, 0, 8)
			o.End, o.closing = o.Start, true
			s.find(s.worker, 3).attempt = 2
		}},
		"attempt in a freeze": {"ATTEMPT", func(s *scene) {
			s.freeze(s.other, 3, 9)
			s.find(s.worker, 2).attempt = 2
		}},
		"attempt after a close in a freeze": {"", func(s *scene) {
			s.freeze(s.other, 3, 9).closing = true
			s.find(s.worker, 2).attempt = 2
		}},
		"attempt of a late worker": {"ATTEMPT", func(s *scene) {
			s.freeze(s.other, 9, 14)
			s.find(s.worker, 3).attempt = 2
		}},
		"stop of Handle":                      {"", func(s *scene) { s.interrupt(nil, 1) }},
		"attempt in a stop of Handle":         {"ATTEMPT", func(s *scene) { s.interrupt(nil, 2) }},
		"handler interrupted without a cause": {"UNJUSTIFIED ERROR", func(s *scene) { s.interrupt(client.ErrStaleDelivery, 1) }},
		"no reconnection":                     {"NOT RESUMED", func(s *scene) { s.subscriber.outages = nil }},
	} {
		s, h := newScene(), history.New()
		c.plant(s)
		check(s.ledger, h, s.timeline)
		switch got, _ := h.Finish(nil); {
		case c.want == "" && len(got) > 0:
			t.Errorf("%s: got violations %q, want none", name, got)
		case c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)):
			t.Errorf("%s: got violations %q, want one with %q", name, got, c.want)
		}
	}
}
