package flow

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// streamAlarms is the stream on which a follower periodically reports its memory and disk pressure
// to the leader.
const streamAlarms cluster.StreamKind = 20

const (
	alarmInterval = time.Second
	// alarmTimeout is how long a follower may be silent before the leader discards its report, so
	// that the majority can continue without it.
	alarmTimeout   = 3 * alarmInterval
	alarmRetry     = 500 * time.Millisecond
	maxReasonBytes = 1024
)

// alarms holds the pressure of this node and, on the leader, of the followers. Every node stores
// what the leader accepts, so the leader must respect the followers' watermarks too. Safe for
// concurrent use.
type alarms struct {
	node string // this node's ID; set by Attach

	mu      sync.Mutex
	local   pressure          // this node's memory and disk pressure; guarded by mu
	changed chan struct{}     // closed and replaced when local changes; guarded by mu
	others  map[string]report // reports of connected members, by server ID; guarded by mu
	budgets map[string]budget // the last budget that each member reported; guarded by mu
}

// report is the pressure that a follower last reported.
type report struct {
	node     string
	pressure pressure
	conn     net.Conn // the connection that carried the report; only its end discards the report
}

func newAlarms() *alarms {
	return &alarms{changed: make(chan struct{}), others: map[string]report{}, budgets: map[string]budget{}}
}

// LocalAlarm returns this node's own alarm, ignoring other nodes: the reason, and the scarce
// resources in RabbitMQ's wording. Both are empty when there is no alarm. The reason is also empty
// for a full disk that the cluster can do without. Unlike that of State, it may name a vhost.
func (c *Controller) LocalAlarm() (reason, low string) {
	local := c.alarms.localPressure()
	if reason = local.reason; reason != "" && local.holding != "" && c.featureLevel() >= fsm.LevelVhostAlarms {
		reason += local.holding
	}
	return reason, local.low.String()
}

// MemoryFull reports whether this node exceeds Watermarks.MaxMemory.
func (c *Controller) MemoryFull() bool { return c.alarms.localPressure().fullMemory }

func (a *alarms) localPressure() pressure {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.local
}

func (a *alarms) setLocal(s pressure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	urgent := a.local.reason != s.reason || a.local.near != s.near || s.near && s.headroom != a.local.headroom ||
		a.local.budget != s.budget || a.local.backlog != s.backlog
	a.local = s
	if urgent {
		close(a.changed)
		a.changed = make(chan struct{})
	}
}

// next returns the current local pressure and a channel that is closed when it changes enough to be
// reported immediately.
func (a *alarms) next() (pressure, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.local, a.changed
}

func (a *alarms) record(server string, r report) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.others[server], a.budgets[server] = r, budget{r.node, r.pressure.budget}
}

func (a *alarms) forget(server string, c net.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.others[server].conn == c {
		delete(a.others, server)
	}
}

// reports returns the reports of the given servers, sorted by node ID.
func (a *alarms) reports(servers []string) (list []report) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for server, r := range a.others {
		if slices.Contains(servers, server) {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(x, y report) int { return strings.Compare(x.node, y.node) })
	return list
}

// clusterPressure combines the local pressure with, on the leader, that of the other voters.
func (c *Controller) clusterPressure(own pressure) pressure {
	p := own
	var reasons []string
	if own.reason != "" {
		reasons = append(reasons, onNode(c.alarms.node, own.reason))
	} else {
		p.low = 0 // a spare disk
	}
	if c.leading() {
		for _, r := range c.alarms.reports(c.node.Voters()) {
			s := r.pressure
			if s.near && (!p.near || s.headroom < p.headroom) {
				p.near, p.headroom = true, s.headroom
			}
			if s.reason != "" {
				reasons = append(reasons, onNode(r.node, s.reason))
				p.low |= s.low
			}
		}
	}
	p.reason = strings.Join(reasons, "; ")
	return p
}

func onNode(node, reason string) string { return fmt.Sprintf("node '%s': %s", node, reason) }

// ReportAlarms reports the local pressure to the current leader until ctx ends.
func (c *Controller) ReportAlarms(ctx context.Context) {
	for ctx.Err() == nil {
		change := c.node.LeadershipChanged()
		at := c.node.Leadership()
		var retry <-chan time.Time
		if !at.Local && at.Server != "" {
			if err := c.reportAlarmsTo(ctx, at.Server, change); err != nil {
				c.log.Debug("failed to report resource alarms to the leader", "error", err)
				retry = time.After(alarmRetry)
			}
		}
		select {
		case <-change:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// reportAlarmsTo reports to one leader until the leadership changes, ctx ends or a write fails.
func (c *Controller) reportAlarmsTo(ctx context.Context, leader string, change <-chan struct{}) error {
	dialing, cancel := context.WithTimeout(ctx, alarmTimeout)
	conn, err := c.node.DialStream(dialing, leader, streamAlarms)
	cancel()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	tick := time.NewTicker(alarmInterval)
	defer tick.Stop()
	for {
		s, urgent := c.alarms.next()
		_ = conn.SetWriteDeadline(time.Now().Add(alarmTimeout))
		if _, err := conn.Write(s.encode()); err != nil {
			return err
		}
		select {
		case <-urgent:
		case <-tick.C:
		case <-change:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// receiveAlarms records a follower's reports until its connection ends or times out.
func (c *Controller) receiveAlarms(from cluster.Member, conn net.Conn) {
	defer conn.Close()
	defer c.alarms.forget(from.Server, conn)
	for {
		_ = conn.SetReadDeadline(time.Now().Add(alarmTimeout))
		s, err := readPressure(conn)
		if err != nil {
			return
		}
		c.alarms.record(from.Server, report{from.NodeID, s, conn})
	}
}

// Wire format of a pressure report: flags (1 byte), headroom (8), reason length (2), reason.
// With flagBudget, the budget (8) and the backlog (8) follow.
const (
	reportHeaderBytes = 11
	flagNear          = 1
	flagMemory        = 2
	flagDisk          = 4
	flagBudget        = 8
	knownFlags        = flagNear | flagMemory | flagDisk | flagBudget
)

func (p *pressure) encode() []byte {
	reason := p.reason[:min(len(p.reason), maxReasonBytes)]
	b := make([]byte, reportHeaderBytes, reportHeaderBytes+len(reason))
	for flag, set := range map[byte]bool{flagNear: p.near, flagMemory: p.low&Memory != 0, flagDisk: p.low&Disk != 0} {
		if set {
			b[0] |= flag
		}
	}
	binary.BigEndian.PutUint64(b[1:], p.headroom)
	binary.BigEndian.PutUint16(b[9:], uint16(len(reason)))
	if b = append(b, reason...); p.budget > 0 {
		b[0] |= flagBudget
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, p.budget), p.backlog)
	}
	return b
}

var errMalformedReport = errors.New("malformed resource alarm report")

func readPressure(r io.Reader) (p pressure, err error) {
	var head [reportHeaderBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return p, err
	}
	flags, length := head[0], binary.BigEndian.Uint16(head[9:])
	if flags&^knownFlags != 0 || length > maxReasonBytes {
		return p, errMalformedReport
	}
	reason := make([]byte, length)
	if _, err := io.ReadFull(r, reason); err != nil {
		return p, err
	}
	p = pressure{reason: string(reason), near: flags&flagNear != 0, headroom: binary.BigEndian.Uint64(head[1:])}
	if flags&flagMemory != 0 {
		p.low |= Memory
	}
	if flags&flagDisk != 0 {
		p.low |= Disk
	}
	if flags&flagBudget != 0 {
		var tail [16]byte
		if _, err := io.ReadFull(r, tail[:]); err != nil {
			return p, err
		}
		if p.budget, p.backlog = binary.BigEndian.Uint64(tail[:]), binary.BigEndian.Uint64(tail[8:]); p.budget == 0 {
			return p, errMalformedReport
		}
	}
	return p, nil
}
