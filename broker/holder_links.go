package broker

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/broker/internal/internode/receipt"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxHolderSilence is how long a leader keeps the sessions of a holder that it does not hear.
	maxHolderSilence = 15 * time.Second
	relinkDelay      = 100 * time.Millisecond // between links to a member
	membersInterval  = 250 * time.Millisecond // at which the leader looks for added and removed members
)

// SetHolder connects the broker to the holder of its node's resumable sessions. Call it before Run.
func (b *Broker) SetHolder(h link.Local) { b.resumption.holder.Store(&h) }

// resumption holds what resumable sessions need from a node across leaderships.
type resumption struct {
	holder   atomic.Pointer[link.Local] // of this node's sessions; nil without SetHolder
	receipts receipt.Log
	lastLink atomic.Uint64 // the last stream.ID.Serial
}

// links holds a leadership's links to the members, each of which may hold sessions.
type links struct {
	resumption *resumption
	outgoing   *connio.Budget // charged with the deliveries in flight to other nodes

	// context ends after the proposer has closed, so that the cleanup of sessions that continue under
	// the next leader cannot reach the log.
	context context.Context
	cancel  context.CancelFunc
	serving chan struct{} // closed when the leadership starts to serve clients

	version   atomic.Uint64 // see link.Target
	exchanges uint64        // Machine.ExchangesVersion when version last rose; used by beforeResults
	lastStamp atomic.Uint64

	mu      sync.Mutex
	fence   uint64             // index of an entry of this leadership; 0 until the links start
	members map[string]*member // by Raft server ID
}

// member is a node that a leadership keeps a link to.
type member struct {
	server, nodeID string
	remove         context.CancelFunc
	current        atomic.Pointer[memberLink] // nil between links
	// first receives the first link once it has a report, or nil if it ends without. Capacity 1.
	first chan *memberLink
	// ended is set once the leadership has ended the member's sessions, so that none may resume. Only
	// the member's goroutine uses it.
	ended bool
}

// startLinks links to all members, if the feature level allows resumable sessions and it has not
// done so yet. An entry of this leadership must have been applied.
func (l *leadership) startLinks() {
	ls := &l.links
	ls.mu.Lock()
	started := ls.fence != 0 || l.machine.FeatureLevel() < fsm.LevelSessions
	if !started {
		ls.fence, _ = l.machine.Applied()
	}
	ls.mu.Unlock()
	if started {
		return
	}
	l.updateMembers()
	l.start(func() {
		tick := time.NewTicker(membersInterval)
		defer tick.Stop()
		for sent := uint64(0); ; {
			select {
			case <-tick.C:
				l.updateMembers()
				// The next leader may lack the receipts back to the index of a holder whose node lags.
				if index, _ := l.machine.Applied(); index != sent {
					sent = index
					ls.broadcast(&link.Event{Kind: link.Progress, Number: index})
				}
			case <-ls.context.Done():
				return
			}
		}
	})
}

// updateMembers starts links to new members and ends those to removed ones.
func (l *leadership) updateMembers() {
	ls, current := &l.links, map[string]bool{}
	members := l.node.Members()
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, node := range members {
		if current[node.Server] = true; ls.members[node.Server] == nil {
			ctx, cancel := context.WithCancel(ls.context)
			m := &member{server: node.Server, nodeID: node.NodeID, remove: cancel, first: make(chan *memberLink, 1)}
			ls.members[m.server] = m
			l.start(func() { l.keepLink(ctx, m) })
		}
	}
	for server, m := range ls.members {
		if !current[server] {
			m.remove()
			delete(ls.members, server)
		}
	}
}

// currentLinks returns the links that have not ended.
func (ls *links) currentLinks() (list []*memberLink) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for _, m := range ls.members {
		if k := m.current.Load(); k != nil {
			list = append(list, k)
		}
	}
	return list
}

// invalidateTargets makes holders forget which exchanges their sessions may publish to, if an entry
// has changed exchanges or permissions.
func (ls *links) invalidateTargets(access bool, exchanges uint64) {
	if !access && exchanges == ls.exchanges {
		return
	}
	ls.exchanges = exchanges
	ls.broadcast(&link.Event{Kind: link.Invalidate, Number: ls.version.Add(1)})
}

func (ls *links) broadcast(e *link.Event) {
	for _, k := range ls.currentLinks() {
		k.holder.Event(0, e)
	}
}

// keepLink runs successive links to a member until ctx ends.
func (l *leadership) keepLink(ctx context.Context, m *member) {
	for ctx.Err() == nil {
		id := stream.ID{Term: l.term, Fence: l.links.fence, Serial: l.links.resumption.lastLink.Add(1)}
		k := &memberLink{leadership: l, member: m, reported: make(chan struct{}), attachments: map[uint64]*attachment{}}
		wait, ended := k.connect(ctx, id), make(chan struct{})
		m.current.Store(k)
		var err error
		go func() {
			defer close(ended)
			err = wait()
		}()
		k.serve(ended)
		<-ended
		m.current.Store(nil)
		k.close(err)
		select {
		case <-time.After(relinkDelay):
		case <-ctx.Done():
		}
	}
}

// memberLink is the leader's end of one link. It implements link.Leader by passing each message to
// the attachment of its session.
type memberLink struct {
	leadership *leadership
	member     *member
	holder     link.Holder
	stream     *stream.Stream // nil for this node's own holder

	reportOnce sync.Once
	report     *link.Report // set before reported is closed; nil once its sessions have been resumed
	reported   chan struct{}

	mu          sync.RWMutex
	attachments map[uint64]*attachment // by lane
	closed      bool
}

var errNoHolder = errors.New("this node holds no sessions")

// connect creates the link. The caller must call wait, which returns when the link has ended.
func (k *memberLink) connect(ctx context.Context, id stream.ID) (wait func() error) {
	node := k.leadership.node
	if k.member.server != node.Self().Server {
		k.stream, k.holder = link.NewLeaderStream(id, k, k.drained)
		return func() error {
			return k.stream.Dial(ctx, func(ctx context.Context) (net.Conn, error) {
				return node.DialStream(ctx, k.member.server, link.StreamKind)
			}, maxHolderSilence)
		}
	}
	local := k.leadership.links.resumption.holder.Load()
	if local == nil {
		k.holder = link.Nobody{}
		k.Report(&link.Report{})
		return func() error {
			<-ctx.Done()
			return errNoHolder
		}
	}
	holder, ended, detach := (*local).Attach(id, k)
	k.holder = holder
	return func() error {
		defer detach()
		select {
		case <-ended:
			return stream.ErrGone
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Report implements link.Leader.
func (k *memberLink) Report(r *link.Report) {
	k.reportOnce.Do(func() {
		k.report = r
		close(k.reported)
	})
}

// serve resumes the reported sessions, unless the leadership did so when it began, and then keeps the
// holder informed of alarms. It returns after ended is closed, and only when the leadership is
// serving or closed.
func (k *memberLink) serve(ended <-chan struct{}) {
	l, first := k.leadership, k
	select {
	case <-k.reported:
	case <-ended:
		first = nil
	}
	select {
	case k.member.first <- first:
	default:
	}
	select {
	case <-l.links.serving:
	case <-l.links.context.Done():
		return
	}
	if first == nil || k.report != nil && l.resumeLate(k) != nil {
		return
	}
	for ready := false; ; ready = true {
		reason, changed := l.flow.State()
		k.holder.Event(0, &link.Event{Kind: link.Alarm, Reason: reason, Short: l.flow.Low().String()})
		if !ready {
			k.holder.Event(0, &link.Event{Kind: link.Ready, Number: l.links.version.Load()})
			l.control.open.CopyTo(k.sendLogin)
		}
		select {
		case <-changed:
		case <-ended:
			return
		}
	}
}

// close ends the member's sessions after its link has ended. If the leadership has ended too, it only
// frees their attachments.
func (k *memberLink) close(cause error) {
	l, m := k.leadership, k.member
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	attachments := k.list()
	if l.context.Err() != nil {
		<-l.links.context.Done()
		for _, a := range attachments {
			a.release()
		}
		return
	}
	traceLostNode(m.nodeID, attachments)
	for _, a := range attachments {
		a.session.end(reasonUnreachable)
	}
	if !m.ended {
		m.ended = true
		l.endRecords(func(r *fsm.SessionRecord) bool { return r.Holder == m.server })
	}
	for _, a := range attachments {
		a.awaitEnd()
	}
	if len(attachments) > 0 && l.context.Err() == nil { // otherwise the holder has only found a later leader
		l.log.Warn("closed the connections of a node that the leader has lost contact with", "node", m.nodeID,
			"connections", len(attachments), "error", cause)
	}
}

func (k *memberLink) list() []*attachment {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return slices.Collect(maps.Values(k.attachments))
}

// writable reports whether the link can take more deliveries.
func (k *memberLink) writable() bool { return k.stream == nil || k.stream.Writable() }

// drained resumes deliveries after writable has returned false.
func (k *memberLink) drained() {
	for _, a := range k.list() {
		a.drained()
	}
}
