package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/leader/metering"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// Inspection gives an operator read access to the broker's state. It reflects everything that was
// confirmed to any client before Inspect returned. Its methods leave out what the operator's user
// may not see, as if it did not exist. Safe for concurrent use.
type Inspection struct {
	leadership  *leadership
	machine     *fsm.Machine
	clock       *proposer.Clock
	sampler     *metering.Sampler
	logStats    *proposer.Stats
	nodeStats   interface{ Stats() Stats }
	defaultUser string
	viewer      *auth.Principal
	identity    *auth.Identity // set by InspectAs
}

func (b *Broker) newInspection(l *leadership, viewer *auth.Principal) *Inspection {
	return &Inspection{leadership: l, machine: b.machine, clock: &b.clock, sampler: l.sampler, logStats: &b.stats.log,
		nodeStats: b, defaultUser: b.control.users.DefaultName(), viewer: viewer}
}

// Inspect verifies that this node is still the leader and returns an Inspection that sees
// everything. It fails with NotLeader or NoLeader if this node is not serving.
func (b *Broker) Inspect(ctx context.Context) (*Inspection, error) {
	return b.InspectAs(ctx, auth.Embedded(""))
}

// InspectAs is Inspect for a client that has logged in. It fails with AccessRefused unless the user
// has a management tag.
func (b *Broker) InspectAs(ctx context.Context, id *auth.Identity) (*Inspection, error) {
	l, viewer, err := b.permitOnLeader(ctx, id, auth.Management)
	if err != nil {
		return nil, err
	}
	i := b.newInspection(l, viewer)
	i.identity = id
	return i, nil
}

// permitOnLeader is authorizeOnLeader for a request that is refused during a restore.
func (b *Broker) permitOnLeader(ctx context.Context, id *auth.Identity,
	role auth.Role) (*leadership, *auth.Principal, error) {
	l, user, err := b.authorizeOnLeader(ctx, id, role)
	if err == nil && l.restoring.Load() {
		return nil, nil, errRestoring()
	}
	return l, user, err
}

// authorizeOnLeader checks a user's role against the state of a serving leader. Any other node may
// lag and so grant access that has been revoked.
func (b *Broker) authorizeOnLeader(ctx context.Context, id *auth.Identity,
	role auth.Role) (*leadership, *auth.Principal, error) {
	l := b.serving()
	if l == nil {
		return nil, nil, b.Refusal()
	}
	if err := l.verify(ctx); err != nil {
		return nil, nil, err
	}
	user, err := b.control.verifiedPrincipal(id)
	if err != nil {
		return nil, nil, err
	}
	return l, user, permit.Require(user, role)
}

// Err returns an error if the leadership has ended. The figures that were read since then are
// wrong: every queue appears to have no consumers, for example.
func (i *Inspection) Err() error {
	if i.leadership.isCounted() {
		return nil
	}
	return errorf(LeadershipLost, "LEADERSHIP_LOST - the leader changed during the request; try again")
}

// Viewer returns the user whose view this is.
func (i *Inspection) Viewer() *auth.Principal { return i.viewer }

// IsDefaultUserName reports whether name is that of the default user, even if that user has been
// changed or deleted. It is false for all viewers but administrators.
func (i *Inspection) IsDefaultUserName(name string) bool {
	return i.viewer.Is(auth.Administrator) && name == i.defaultUser
}

// Vhosts lists the vhosts, sorted by name. A viewer with the monitoring tag sees all of them, but
// not necessarily their contents.
func (i *Inspection) Vhosts() []fsm.VhostInfo {
	return slices.DeleteFunc(i.machine.Vhosts(), func(v fsm.VhostInfo) bool { return !i.viewer.SeesVhost(v) })
}

// Vhost looks up a vhost by name.
func (i *Inspection) Vhost(name string) (fsm.VhostInfo, bool) {
	if v, ok := i.machine.Vhost(name); ok && i.viewer.SeesVhost(v) {
		return v, true
	}
	return fsm.VhostInfo{}, false
}

// PermitVhost returns an AccessRefused error if the named vhost exists and is hidden.
func (i *Inspection) PermitVhost(name string) error { return i.permit(name, i.viewer.SeesVhost) }

// PermitContents returns an AccessRefused error if the named vhost exists and its queues,
// exchanges, bindings and policies are hidden.
func (i *Inspection) PermitContents(name string) error { return i.permit(name, i.viewer.SeesContents) }

func (i *Inspection) permit(vhost string, sees func(fsm.VhostInfo) bool) error {
	if v, ok := i.machine.Vhost(vhost); ok && !sees(v) {
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - User not authorised to access virtual host")
	}
	return nil
}

// contents returns the number under which to look up a vhost's objects. For hidden contents that is
// 0, which no vhost has.
func (i *Inspection) contents(v fsm.VhostInfo) uint64 {
	if !i.viewer.SeesContents(v) {
		return 0
	}
	return v.Number
}

// VhostTotals counts the objects and messages of a vhost. Messages includes Unacked but not
// Delayed.
type VhostTotals struct {
	Queues, Exchanges          int
	Messages, Unacked, Delayed uint64
}

// Totals counts what a vhost holds. The viewer need not see the vhost's contents.
func (i *Inspection) Totals(v fsm.VhostInfo) VhostTotals {
	if !i.viewer.SeesVhost(v) {
		return VhostTotals{}
	}
	return i.leadership.vhostTotals(v)
}

func (l *leadership) vhostTotals(v fsm.VhostInfo) VhostTotals {
	unacked, t := l.queues.VhostUnacked(v), l.machine.VhostTotals(v.Number)
	return VhostTotals{Queues: t.Queues, Exchanges: t.Exchanges, Messages: t.Messages,
		Unacked: min(unacked, t.Messages), Delayed: t.Delayed}
}

// DelayedTotal returns VhostTotals.Delayed alone.
func (i *Inspection) DelayedTotal(v fsm.VhostInfo) uint64 {
	if !i.viewer.SeesVhost(v) {
		return 0
	}
	return i.machine.VhostTotals(v.Number).Delayed
}

// Stats returns the leader's metrics. They cover all vhosts and users, so without the monitoring
// tag complete is false and only the viewer's own connections, channels and consumers are counted.
func (i *Inspection) Stats() (s Stats, complete bool) {
	if i.viewer.Is(auth.Monitoring) {
		return i.nodeStats.Stats(), true
	}
	for _, own := range i.leadership.clientsWhere(i.visible(AnyConnection)) {
		s.Connections++
		s.Channels += int64(len(own.listChannels()))
		s.Consumers += int64(own.consumers.Load())
	}
	return s, false
}

// Exchanges lists the exchanges of a vhost, sorted by name.
func (i *Inspection) Exchanges(v fsm.VhostInfo) []fsm.ExchangeInfo {
	return i.machine.Exchanges(i.contents(v))
}

// Exchange looks up an exchange by name.
func (i *Inspection) Exchange(v fsm.VhostInfo, name string) (fsm.ExchangeInfo, bool) {
	return i.machine.Exchange(i.contents(v), name)
}

// Delayed returns the number of delayed messages in a vhost, by the exchange they were published
// to.
func (i *Inspection) Delayed(v fsm.VhostInfo) map[string]uint64 {
	return i.machine.Delayed(i.contents(v))
}

// DelayedBy returns one element of the result of Delayed.
func (i *Inspection) DelayedBy(v fsm.VhostInfo, exchange string) uint64 {
	return i.machine.DelayedBy(i.contents(v), exchange)
}

// ScheduledThrough returns the part of DelayedBy that queues keep.
func (i *Inspection) ScheduledThrough(v fsm.VhostInfo, exchange string) uint64 {
	return i.machine.ScheduledThrough(i.contents(v), exchange)
}

// Queues lists the queues of a vhost, sorted by name.
func (i *Inspection) Queues(v fsm.VhostInfo) []QueueRow { return listing.Collect(i.ListQueues(v)) }

// VisitQueues calls visit for each queue of a vhost, in no particular order. The row is valid only
// during the call.
func (i *Inspection) VisitQueues(v fsm.VhostInfo, visit func(*QueueRow)) {
	var row QueueRow
	i.machine.VisitQueues(i.contents(v), func(q fsm.QueueInfo) {
		row = i.leadership.queueRow(q)
		visit(&row)
	})
}

// VisitBindings is like VisitQueues for bindings, including the implicit ones of the default
// exchange.
func (i *Inspection) VisitBindings(v fsm.VhostInfo, visit func(*fsm.BindingInfo)) {
	var row fsm.BindingInfo
	i.machine.VisitQueueNames(i.contents(v), func(name string) {
		row = fsm.BindingInfo{Vhost: v.Name, Destination: name, Kind: fsm.ToQueue, Key: name}
		visit(&row)
	})
	i.machine.VisitBindings(i.contents(v), func(b fsm.BindingInfo) {
		row = b
		visit(&row)
	})
}

// Queue looks up a queue by name.
func (i *Inspection) Queue(v fsm.VhostInfo, name string) (QueueRow, bool) {
	q, ok := i.machine.Queue(i.contents(v), name)
	return i.leadership.queueRow(q), ok
}

// Bindings lists the bindings of a vhost, sorted by source, destination and key. It omits those of
// the default exchange.
func (i *Inspection) Bindings(v fsm.VhostInfo) []fsm.BindingInfo {
	return i.machine.Bindings(i.contents(v))
}

// Policies lists the policies of a vhost in order of precedence.
func (i *Inspection) Policies(v fsm.VhostInfo, operator bool) []fsm.PolicyInfo {
	return i.machine.Policies(i.contents(v), operator)
}

// Policy looks up a policy by name.
func (i *Inspection) Policy(v fsm.VhostInfo, operator bool, name string) (fsm.PolicyInfo, bool) {
	return i.machine.Policy(i.contents(v), operator, name)
}

// VhostLimits returns the limits of a vhost.
func (i *Inspection) VhostLimits(v fsm.VhostInfo) fsm.Limits {
	if !i.viewer.SeesVhost(v) {
		v.Number = 0
	}
	return i.machine.VhostLimits(v.Number)
}

// VhostSize returns what the limits on a vhost's bytes count.
func (i *Inspection) VhostSize(v fsm.VhostInfo) fsm.VhostSize {
	if !i.viewer.SeesVhost(v) {
		return fsm.VhostSize{}
	}
	return i.machine.VhostSize(v.Number)
}

// UserLimits returns the limits of a user. Only an administrator sees those of other users.
func (i *Inspection) UserLimits(user string) fsm.Limits {
	if i.hidesUser(user) {
		user = "" // no user has this name
	}
	return i.machine.UserLimits(user)
}

// LimitedUsers lists the users that have limits.
func (i *Inspection) LimitedUsers() []string {
	return slices.DeleteFunc(i.machine.LimitedUsers(), i.hidesUser)
}

func (i *Inspection) hidesUser(name string) bool {
	return name != i.viewer.Name && !i.viewer.Is(auth.Administrator)
}

// PermitConnectionsOf returns an AccessRefused error if a user's connections are hidden. Without
// the monitoring tag, the viewer sees only its own connections, channels and consumers.
func (i *Inspection) PermitConnectionsOf(user string) error {
	if i.viewer.SeesConnectionsOf(user) {
		return nil
	}
	return permit.Require(i.viewer, auth.Monitoring)
}

func (i *Inspection) seesClient(c *Client) bool { return i.viewer.SeesConnectionsOf(c.User) }

// Connections lists the connections of all vhosts.
func (i *Inspection) Connections() []ConnectionRow {
	return listing.Collect(i.ListConnections(AnyConnection))
}

// Channels lists the channels of all vhosts, sorted by connection and number.
func (i *Inspection) Channels() []ChannelRow { return listing.Collect(i.ListChannels(AnyConnection)) }

// Consumers lists the consumers of all vhosts, sorted by vhost, queue and tag.
func (i *Inspection) Consumers() []ConsumerRow {
	return listing.Collect(i.ListConsumers(AnyConnection))
}

// Owner returns the Client.Label of the connection that owns an exclusive queue, or "" if that
// connection is gone or hidden.
func (i *Inspection) Owner(q fsm.QueueInfo) string {
	if c, ok := i.OwnerClient(q); ok {
		return c.Label()
	}
	return ""
}

// OwnerClient is like Owner, but returns the whole Client.
func (i *Inspection) OwnerClient(q fsm.QueueInfo) (c Client, ok bool) {
	l := i.leadership
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := cmp.Or(l.sessions[q.Owner], l.clients.byOwner[q.Owner]); s != nil && i.seesClient(&s.Client) {
		return s.Client, true
	}
	return c, false
}

// Members returns the node IDs of the cluster's members, and of those that were reachable a few
// seconds ago at most. If a member is slow to answer, the previous finding about it is returned.
func (i *Inspection) Members(ctx context.Context) (all, online []string) {
	return i.leadership.online.List(ctx)
}
