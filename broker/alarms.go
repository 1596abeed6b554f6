package broker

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
)

// streamAlarms is the stream on which a follower periodically reports its pressure to the leader.
const streamAlarms cluster.StreamKind = 20

const (
	alarmInterval = time.Second
	// alarmTimeout is how long a follower may be silent before the leader discards its report, so
	// that the majority can continue without it.
	alarmTimeout   = 3 * alarmInterval
	alarmRetry     = 500 * time.Millisecond
	maxReasonBytes = 1024 // bytes
)

// alarms holds the pressure of this node and, on the leader, of the followers. Every node stores
// what the leader accepts, so the leader must respect the followers' watermarks too. Safe for
// concurrent use.
type alarms struct {
	node string // this node's ID; set by Attach

	mu      sync.Mutex
	local   pressure          // guarded by mu
	changed chan struct{}     // closed and replaced when local changes; guarded by mu
	others  map[string]report // reports of connected members, by server ID; guarded by mu
}

// report is the pressure that a follower last reported.
type report struct {
	node     string
	pressure pressure
	conn     net.Conn // the connection that carried it; the newest one wins
}

func newAlarms() *alarms { return &alarms{changed: make(chan struct{}), others: map[string]report{}} }

// LocalAlarm returns this node's own alarm, ignoring other nodes: the reason, and the scarce
// resources in RabbitMQ's wording. Both are empty when there is no alarm.
func (b *Broker) Alarm() (reason, short string) {
	own := b.alarms.localPressure()
	return own.reason, own.low
}

func (a *alarms) localPressure() pressure {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.local
}

func (a *alarms) setLocal(s pressure) {
	a.mu.Lock()
	defer a.mu.Unlock()
	urgent := a.local.reason != s.reason || a.local.near != s.near || s.near && s.headroom != a.local.headroom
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
	a.others[server] = r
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
func (b *Broker) clusterPressure(own pressure) pressure {
	l := own
	memory, disk := strings.Contains(own.low, "memory"), strings.Contains(own.low, "disk")
	var reasons []string
	if own.reason != "" {
		reasons = append(reasons, onNode(b.alarms.node, own.reason))
	}
	if b.current.Load() != nil {
		for _, r := range b.alarms.reports(b.node.Voters()) {
			s := r.pressure
			if s.near && (!l.near || s.headroom < l.headroom) {
				l.near, l.headroom = true, s.headroom
			}
			if s.reason != "" {
				reasons = append(reasons, onNode(r.node, s.reason))
				memory, disk = memory || strings.Contains(s.low, "memory"), disk || strings.Contains(s.low, "disk")
			}
		}
	}
	l.reason, l.low = strings.Join(reasons, "; "), shortOf(memory, disk)
	return l
}

func onNode(node, reason string) string { return fmt.Sprintf("node '%s': %s", node, reason) }

// ReportAlarms reports the local pressure to the current leader until ctx ends.
func (b *Broker) tellAlarms(ctx context.Context) {
	for ctx.Err() == nil {
		change := b.node.LeadershipChanged()
		at := b.node.Leadership()
		var retry <-chan time.Time
		if !at.Local && at.Server != "" {
			if err := b.reportAlarmsTo(ctx, at.Server, change); err != nil {
				b.log.Debug("failed to report resource alarms to the leader", "error", err)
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
func (b *Broker) reportAlarmsTo(ctx context.Context, leader string, change <-chan struct{}) error {
	dialing, cancel := context.WithTimeout(ctx, alarmTimeout)
	c, err := b.node.DialStream(dialing, leader, streamAlarms)
	cancel()
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	tick := time.NewTicker(alarmInterval)
	defer tick.Stop()
	for {
		s, urgent := b.alarms.next()
		_ = c.SetWriteDeadline(time.Now().Add(alarmTimeout))
		if _, err := c.Write(s.encode()); err != nil {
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
func (b *Broker) receiveAlarms(from cluster.Member, c net.Conn) {
	defer c.Close()
	defer b.alarms.forget(from.Server, c)
	for {
		_ = c.SetReadDeadline(time.Now().Add(alarmTimeout))
		s, err := readPressure(c)
		if err != nil {
			return
		}
		b.alarms.record(from.Server, report{from.NodeID, s, c})
	}
}

// Wire format of a pressure report: flags (1 byte), headroom (8), reason length (2), reason.
const (
	reportHeaderBytes = 11
	flagNear          = 1
	flagMemory        = 2
	flagDisk          = 4
	knownFlags        = flagNear | flagMemory | flagDisk
)

func (l *pressure) encode() []byte {
	reason := l.reason[:min(len(l.reason), maxReasonBytes)]
	b := make([]byte, reportHeaderBytes, reportHeaderBytes+len(reason))
	for flag, set := range map[byte]bool{flagNear: l.near, flagMemory: strings.Contains(l.low, "memory"), flagDisk: strings.Contains(l.low, "disk")} {
		if set {
			b[0] |= flag
		}
	}
	binary.BigEndian.PutUint64(b[1:], l.headroom)
	binary.BigEndian.PutUint16(b[9:], uint16(len(reason)))
	return append(b, reason...)
}

var errMalformedReport = errors.New("malformed resource alarm report")

func readPressure(r io.Reader) (l pressure, err error) {
	var head [reportHeaderBytes]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return l, err
	}
	flags, length := head[0], binary.BigEndian.Uint16(head[9:])
	if flags&^knownFlags != 0 || length > maxReasonBytes {
		return l, errMalformedReport
	}
	reason := make([]byte, length)
	if _, err := io.ReadFull(r, reason); err != nil {
		return l, err
	}
	return pressure{reason: string(reason), low: shortOf(flags&flagMemory != 0, flags&flagDisk != 0), near: flags&flagNear != 0,
		headroom: binary.BigEndian.Uint64(head[1:])}, nil
}
