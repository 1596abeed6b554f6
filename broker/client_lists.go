package broker

import (
	"cmp"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// The lists of connections, channels and consumers hold a pointer to each object, and build its row
// when it is read.

// ConnectionFilter selects connections. It is called without a lock.
type ConnectionFilter func(*Session) bool

// AnyConnection selects all connections.
func AnyConnection(*Session) bool { return true }

// InVhost selects the connections to a vhost.
func InVhost(name string) ConnectionFilter {
	return func(s *Session) bool { return s.Vhost.Name == name }
}

// OfUser selects the connections of a user.
func OfUser(name string) ConnectionFilter {
	return func(s *Session) bool { return s.Client.User == name }
}

// Named selects the connections with a Session.Name or a Client.Label.
func Named(name string) ConnectionFilter { return func(s *Session) bool { return s.isNamed(name) } }

// visitStep is the number of map entries that visitInSteps visits each time it holds the lock.
const visitStep = 1024

// visitInSteps calls visit, with mu held, for the entries of a map that mu guards. Entries that are
// added or removed meanwhile may be missed.
func visitInSteps[K comparable, V any](mu *sync.Mutex, m map[K]V, visit func(K, V)) {
	mu.Lock()
	defer mu.Unlock()
	visited := 0
	for k, v := range m {
		visit(k, v)
		visited++
		if visited%visitStep == 0 {
			mu.Unlock()
			mu.Lock()
		}
	}
}

// listSessions returns the sessions in the order in which they were opened.
func (l *leadership) listSessions() []*Session { return l.sessionsWhere(AnyConnection) }

// sessionsWhere returns the part of listSessions that keep selects.
func (l *leadership) sessionsWhere(keep ConnectionFilter) (list []*Session) {
	visitInSteps(&l.mu, l.sessions, func(_ fsm.Session, s *Session) { list = append(list, s) })
	list = slices.DeleteFunc(list, func(s *Session) bool { return !keep(s) })
	slices.SortFunc(list, func(a, b *Session) int {
		return cmp.Or(cmp.Compare(a.ID.Term, b.ID.Term), cmp.Compare(a.ID.Number, b.ID.Number))
	})
	return list
}

// clientsWhere is sessionsWhere without operator sessions.
func (l *leadership) clientsWhere(keep ConnectionFilter) []*Session {
	return l.sessionsWhere(func(s *Session) bool { return !s.operator && keep(s) })
}

// connections lists connections in the order in which they were opened.
func (l *leadership) connections(keep ConnectionFilter) fsm.Listing[ConnectionRow] {
	return listing.Map(listing.Of(l.clientsWhere(keep)), (*Session).row)
}

// channels lists the channels of some connections, by connection and number.
func (l *leadership) channels(keep ConnectionFilter) fsm.Listing[ChannelRow] {
	var list []*Channel
	for _, s := range l.clientsWhere(keep) {
		channels := s.listChannels()
		slices.SortFunc(channels, func(a, b *Channel) int { return cmp.Compare(a.ID, b.ID) })
		list = append(list, channels...)
	}
	return listing.Map(listing.Of(list), (*Channel).row)
}

// consumers returns the consumers of some connections, in no order.
func (l *leadership) consumers(keep ConnectionFilter) (list []*consumer) {
	for _, s := range l.sessionsWhere(keep) {
		for _, ch := range s.listChannels() {
			list = ch.appendConsumers(list)
		}
	}
	return list
}

func (ch *Channel) appendConsumers(list []*consumer) []*consumer {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return slices.AppendSeq(list, ch.consumers.Values())
}

// listConsumers sorts consumers by vhost, queue, tag, connection name and channel, and lists them.
func listConsumers(list []*consumer) fsm.Listing[ConsumerRow] {
	slices.SortFunc(list, func(a, b *consumer) int {
		x, y := a.channel.session, b.channel.session
		order := cmp.Or(cmp.Compare(x.Vhost.Name, y.Vhost.Name),
			cmp.Compare(a.Dispatcher.Queue().Name, b.Dispatcher.Queue().Name), cmp.Compare(a.tag, b.tag))
		if order == 0 && x != y {
			return cmp.Compare(x.Name(), y.Name())
		}
		return cmp.Or(order, cmp.Compare(a.channel.ID, b.channel.ID))
	})
	return listing.Map(listing.Of(list), (*consumer).row)
}
