package chaos

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// answerTimeout is how long a request may stay unanswered on an open connection. It covers the
// longest isolation and TCP's backoff after it.
const answerTimeout = 3 * longFaultDuration

// The clients of package amqpcheck work at full speed for burstLength around the start of a fault,
// which comes burstLead after the start of the burst.
const (
	burstLength = 200 * time.Millisecond
	burstLead   = 50 * time.Millisecond
)

// startBurst makes the fault that follows find operations in flight.
func (inj *injector) startBurst(ctx context.Context) {
	if inj.burst != nil {
		inj.burst(burstLength)
		poll.Sleep(ctx, burstLead)
	}
}

// Survival reports on the connections that must survive leader changes.
type Survival struct {
	Counts        amqpcheck.Counts `json:"counts"`
	Connections   int              `json:"connections"`
	LeaderChanges int              `json:"leader_changes"`
	// Survived counts each leader change once for every connection that was served before and after
	// it. MostSurvived is the highest count of one connection.
	Survived     int      `json:"survived"`
	MostSurvived int      `json:"most_survived"`
	Closed       []Closed `json:"closed"`
	// Native is nil if the cluster's feature level does not let native clients resume their sessions.
	Native *amqpcheck.NativeResult `json:"native,omitempty"`
}

// Closed describes a connection that its client did not close.
type Closed struct {
	Client  string  `json:"client"`
	Node    string  `json:"node"`
	Seconds float64 `json:"seconds"` // since the start of the run
	Error   string  `json:"error"`   // what the client saw
	Reason  string  `json:"reason"`  // why the cluster was allowed to close it, or Unjustified
	Fault   string  `json:"fault,omitempty"`
}

// Unjustified is the Closed.Reason of a close that is a violation.
const Unjustified = "unjustified"

// startResumable starts the clients whose connections must survive leader changes. It returns nil
// if the cluster cannot reach fsm.LevelSessions. Otherwise the caller must stop the workload.
func (r *run) startResumable(ctx context.Context) (*amqpcheck.Workload, error) {
	if ok, err := r.cluster.awaitFeatureLevel(ctx, fsm.LevelSessions); err != nil {
		return nil, err
	} else if !ok {
		r.logf("the cluster stays below feature level %d, so a leader change may close AMQP connections", fsm.LevelSessions)
		return nil, nil
	}
	user, password := r.cluster.access.Credentials()
	pace := min(max(20/r.Rate, 0.001), 0.1) // seconds; 20 ms at the default rate
	w := amqpcheck.New(amqpcheck.Config{Nodes: len(r.cluster.nodes), Dial: r.cluster.dialAMQP,
		User: user, Password: password, Vhost: "/", Seed: r.Seed, History: r.history,
		Pace: time.Duration(pace * float64(time.Second)), Patience: answerTimeout})
	ctx, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	if err := w.Start(ctx); err != nil {
		return nil, err
	}
	if len(r.streams) > 0 {
		w.StartStreams()
	}
	return w, nil
}

// awaitFeatureLevel waits until all nodes have applied a feature level. It returns false at once if
// a member does not allow that level.
func (c *cluster) awaitFeatureLevel(ctx context.Context, level uint16) (allowed bool, err error) {
	err = await(ctx, formTimeout, fmt.Sprint("feature level ", level), func(ctx context.Context) error {
		for i, n := range c.nodes {
			s, err := c.status(ctx, i)
			if err != nil {
				return err
			}
			for _, m := range s.Members {
				if m.ID == n.id && m.MaxFeatureLevel < level {
					return nil
				}
			}
			if s.FeatureLevel < level {
				return fmt.Errorf("%s is at level %d", n.id, s.FeatureLevel)
			}
		}
		allowed = true
		return nil
	})
	return allowed, err
}

// dialAMQP connects to a node's AMQP port, with TLS if the cluster requires it.
func (c *cluster) dialAMQP(ctx context.Context, _ string, node int) (net.Conn, error) {
	reach := c.net.Reach(node)
	return c.dialEither(ctx, reach.AMQP, reach.AMQPS)
}

func (c *cluster) dialEither(ctx context.Context, plain, secure string) (net.Conn, error) {
	if c.access.TLS == nil {
		return c.net.Dial(ctx, "tcp", plain)
	}
	config := c.access.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(secure)
	socket, err := c.net.Dial(ctx, "tcp", secure)
	if err != nil {
		return nil, err
	}
	return tls.Client(socket, config), nil
}

// judgeConnections reports a violation for each close that no fault justifies. It must be called
// once, after the last fault.
func (r *run) judgeConnections(result amqpcheck.Result) (*Survival, error) {
	timeline := &r.cluster.faults.Timeline
	for i, n := range r.cluster.nodes {
		log, err := os.ReadFile(n.Log())
		if err != nil {
			return nil, err
		}
		timeline.AddLog(i, log)
	}
	return r.summarize(result), nil
}

// judgeOthers does the same for the connections of another protocol, after judgeConnections.
func (r *run) judgeOthers(protocol string, connections []amqpcheck.Connection) {
	if len(connections) == 0 {
		return
	}
	s := r.summarize(amqpcheck.Result{Connections: connections})
	r.logf("%s: connections survived a leader change %d times, and %d were closed", protocol, s.Survived, len(s.Closed))
	r.survival.Closed = append(r.survival.Closed, s.Closed...)
}

func (r *run) summarize(result amqpcheck.Result) *Survival {
	timeline := &r.cluster.faults.Timeline
	s := &Survival{Counts: result.Counts, Connections: len(result.Connections), Closed: []Closed{}}
	first := time.Now()
	for _, c := range result.Connections {
		if c.Opened.Before(first) {
			first = c.Opened
		}
		survived := timeline.LeaderChanges(c.Opened, c.Served)
		s.Survived, s.MostSurvived = s.Survived+survived, max(s.MostSurvived, survived)
		if c.Forced {
			s.Closed = append(s.Closed, r.judgeClose(c))
		}
	}
	s.LeaderChanges = timeline.LeaderChanges(first, time.Now())
	slices.SortFunc(s.Closed, func(a, b Closed) int { return cmp.Compare(a.Seconds, b.Seconds) })
	return s
}

func (r *run) judgeClose(c amqpcheck.Connection) Closed {
	closed := Closed{Client: c.Client, Node: r.cluster.nodes[c.Node].id, Seconds: c.Ended.Sub(r.begin).Seconds(), Error: c.Text}
	if c.Code != 0 {
		closed.Error = fmt.Sprintf("%d %s", c.Code, c.Text)
	}
	switch {
	case c.Code == 0 || c.Code == amqp091.ConnectionForced:
		reason, fault := r.cluster.faults.Judge(closes.Close{Node: c.Node, Served: c.Served, Ended: c.Ended,
			Lost: c.Code == 0, Consumes: c.Consumes, ReadsLocally: c.ReadsLocally})
		if reason == closes.NodeStopped || !r.injector.snapshots.forbidsClose(c.Node, c.Ended) {
			closed.Reason, closed.Fault = string(reason), fault
		}
	case c.Code == amqp091.InternalError && strings.Contains(c.Text, "' is corrupt: ") && r.injector.counts["rot"] > 0:
		closed.Reason, closed.Fault = "it used a corrupt queue", "rot"
	}
	r.history.Note("connection %s was closed at %.4f: %s (%s)", c.Client, closed.Seconds, closed.Reason, closed.Fault)
	if closed.Reason == "" {
		closed.Reason = Unjustified
		r.history.Violation("connection %s on %s was closed at %.3fs, but no fault since its last answered request at %.3fs justifies that: %q",
			c.Client, closed.Node, closed.Seconds, c.Served.Sub(r.begin).Seconds(), closed.Error)
	}
	return closed
}
