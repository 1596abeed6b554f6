// Package mqttsession holds the sessions of MQTT clients, except for their queues and bindings. Its
// limits and rules may change only with a feature level. The caller synchronizes access.
package mqttsession

import (
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// MaxChained is the number of subscriptions up to which their hashes form a chain. Those of more form
// a sum, so that a change need not hash the others again.
const MaxChained = 1024

const (
	willRetry    = 10   // seconds between attempts to publish a will in a full vhost
	willPatience = 3600 // seconds for which they continue after the session has ended
)

// Indexes of keyed.Usage.
const (
	willBytes = keyed.Memory + 1 + iota
	packetIDBytes
	connections
)

// Estimates of memory besides text, during a snapshot.
const (
	overhead             = 640
	subscriptionOverhead = 64
)

const maxSessions = 100_000 // the base value

// Limits are the cluster's limits on sessions.
var Limits = []keyed.Limit{
	{Index: keyed.Count, Max: maxSessions, Unit: "MQTT sessions"},
	{Index: willBytes, Max: 64 << 20, Unit: "bytes of wills"},
	{Index: packetIDBytes, Max: 16 << 20, Unit: "bytes of QoS 2 packet IDs"},
}

// Session is the state of one client ID. Snapshots encode its exported fields, which therefore never
// change. Its slices are immutable.
type Session struct {
	Vhost                  uint64
	Client                 string
	User                   string // of its last connection
	OwnerTerm, OwnerNumber uint64 // the connection; 0 if there is none
	Resumed                bool   // the session existed before its last connection
	Since                  int64  // when that connection began or ended, in Unix ms
	Expiry                 uint32 // seconds
	Queue                  uint64 // the number of its queue, which may have been deleted; 0 if none
	Inbound                Set    // packet IDs of QoS 2 publishes, until their PUBREL
	Outbound               Set    // sequences of QoS 2 deliveries, until their PUBCOMP

	// Only methods change these fields, so that each packet ID need not hash them again.
	Will          command.MQTTWill
	Subscriptions Subscriptions
	former        Former // snapshots encode it separately

	heldUntil int64 // see Hold; snapshots encode it separately

	hash, memory uint64 // of Will, Subscriptions and former; 0 if unknown
	totals       totals // of Subscriptions; zero if unknown
}

// Former holds the subscriptions that have ended while messages were waiting, so that those are still
// delivered with their options. Snapshots encode its fields too.
type Former struct {
	Subscriptions Subscriptions
	UpTo          [2]uint64 // the last sequences that they can apply to, in the queue for QoS 0 and its parent
}

// totals holds sums over subscriptions.
type totals struct {
	hash, memory uint64
	starred      uint64 // those with a *, which a binding takes for a wildcard
	reliable     uint64 // those above QoS 0
}

func (t *totals) add(list []command.MQTTSubscription, sign int) {
	for _, x := range list {
		t.hash += uint64(sign) * mix(digest.SeedMQTTSession, x)
		t.memory += uint64(sign) * SubscriptionMemory(x.Filter)
		t.reliable += uint64(sign) * uint64(min(x.QoS, 1))
		if hasStar(x) {
			t.starred += uint64(sign)
		}
	}
}

func mix(h uint64, x command.MQTTSubscription) uint64 {
	return digest.Bools(digest.Mix(digest.String(h, x.Filter), uint64(x.ID)<<8|uint64(x.QoS)), x.NoLocal, x.RetainAsPublished)
}

// SubscriptionMemory returns what a subscription adds to the memory of its session.
func SubscriptionMemory(filter string) uint64 { return subscriptionOverhead + 2*uint64(len(filter)) }

// Owner returns the session's connection, or the zero value.
func (s *Session) Owner() command.Session {
	return command.Session{Term: s.OwnerTerm, Number: s.OwnerNumber}
}

// SetOwner records that a connection begins or, with the zero value, ends.
func (s *Session) SetOwner(owner command.Session, now int64) {
	s.OwnerTerm, s.OwnerNumber, s.Since = owner.Term, owner.Number, max(now, 1)
	if owner != (command.Session{}) {
		s.heldUntil = 0
	}
}

// Hold keeps the session from expiring before a time, unless its client connects first.
func (s *Session) Hold(until int64) { s.heldUntil = until }

// HeldUntil returns the time given to Hold, or 0.
func (s *Session) HeldUntil() int64 { return s.heldUntil }

// SetWill replaces the will with a copy of w.
func (s *Session) SetWill(w command.MQTTWill) {
	w.Topic, w.Properties, w.Body = strings.Clone(w.Topic), append([]byte(nil), w.Properties...), append([]byte(nil), w.Body...)
	s.Will, s.hash = w, 0
}

// Ends returns when the session expires, in Unix ms, or 0 while it is connected.
func (s *Session) Ends() int64 {
	if s.Owner() != (command.Session{}) {
		return 0
	}
	return max(s.Since+int64(s.Expiry)*1000, s.heldUntil)
}

// Due is like Ends, but returns the time of the will if that is earlier.
func (s *Session) Due() int64 {
	if s.Will.Topic == "" {
		return s.Ends()
	}
	return min(s.Ends(), s.Since+int64(s.Will.Delay)*1000)
}

// PostponeWill returns the session with its will due later, or false if that has waited long enough.
// A session that has ended keeps only its will. Its Queue is then its vhost's number, which no queue has,
// so that it cannot be resumed.
func (s Session) PostponeWill(now int64) (_ Session, ok bool) {
	if s.Ends() <= now {
		if s.Queue == s.Vhost {
			return s, false
		}
		s = Session{Vhost: s.Vhost, Client: s.Client, User: s.User, Since: now, Expiry: willPatience, Queue: s.Vhost, Will: s.Will}
	}
	s.Will.Delay, s.hash = uint32(min((now-s.Since)/1000+willRetry, math.MaxUint32)), 0
	return s, true
}

// Subscribe adds subscriptions to a session of a Table, and returns those that they replace.
func (s *Session) Subscribe(added []command.MQTTSubscription) (replaced []command.MQTTSubscription) {
	s.Subscriptions, replaced = s.Subscriptions.With(added)
	s.totals.add(added, 1)
	s.totals.add(replaced, -1)
	s.hash = 0
	return replaced
}

// Unsubscribe removes subscriptions from a session of a Table, and returns them.
func (s *Session) Unsubscribe(filters []string) (removed []command.MQTTSubscription) {
	s.Subscriptions, removed = s.Subscriptions.Without(filters)
	s.totals.add(removed, -1)
	s.hash = 0
	return removed
}

// Unbound returns those subscriptions whose bindings the session's own queue does not need. The filters
// a/* and a/+ have the same binding.
func (s *Session) Unbound(list []command.MQTTSubscription) []command.MQTTSubscription {
	keys := map[string]bool{}
	if len(list) > 0 && (s.totals.starred > 0 || slices.ContainsFunc(list, hasStar)) {
		for _, x := range s.Subscriptions {
			if strings.ContainsAny(x.Filter, "+*") && !topic.IsShared(x.Filter) {
				keys[topic.BindingKey(x.Filter)] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(list), func(x command.MQTTSubscription) bool {
		_, found := s.Subscriptions.Find(x.Filter)
		return found || topic.IsShared(x.Filter) || keys[topic.BindingKey(x.Filter)]
	})
}

func hasStar(x command.MQTTSubscription) bool { return strings.Contains(x.Filter, "*") }

// Uniform reports whether the session's bindings match exactly its topics without a leading $, and
// either all or none of its subscriptions are reliable: above QoS 0.
func (s *Session) Uniform() (uniform, reliable bool) {
	n := s.totals.reliable
	return s.totals.starred == 0 && (n == 0 || n == uint64(len(s.Subscriptions))), n > 0
}

// Former returns the former subscriptions.
func (s *Session) Former() Former { return s.former }

// SetFormer replaces the former subscriptions.
func (s *Session) SetFormer(f Former) { s.former, s.hash = f, 0 }

// Row returns a copy of the session with its hash and usage.
func (s Session) Row() *keyed.Row[Session] {
	w := &s.Will
	will, ids := uint64(len(w.Topic)+len(w.Properties)+len(w.Body)), uint64(len(s.Inbound)+len(s.Outbound))*blockBytes
	if s.hash == 0 {
		h := digest.Bytes(digest.Bytes(digest.String(digest.SeedMQTTSession, w.Topic), w.Properties), w.Body)
		s.hash, s.memory = digest.Bools(digest.Mix(h, uint64(w.Delay)), w.Retain), overhead+2*(will+uint64(len(s.Client)))
		s.addSubscriptions()
	}
	h := digest.Bools(digest.String(digest.String(s.hash, s.Client), s.User), s.Resumed)
	for _, n := range [...]uint64{s.Vhost, s.OwnerTerm, s.OwnerNumber, uint64(s.Since), uint64(s.Expiry), s.Queue} {
		h = digest.Mix(h, n)
	}
	if s.heldUntil != 0 {
		h = digest.Mix(h, uint64(s.heldUntil))
	}
	for _, set := range [...]Set{s.Inbound, s.Outbound} {
		h = digest.Mix(h, uint64(len(set)))
		for _, b := range set {
			h = digest.Mix(digest.Mix(h, b[0]), b[1])
		}
	}
	return &keyed.Row[Session]{Name: s.Client, Due: s.Due(), Hash: h, Value: s,
		Usage: keyed.Usage{keyed.Count: 1, keyed.Memory: s.memory + 2*(ids+uint64(len(s.User))), willBytes: will,
			packetIDBytes: ids, connections: min(s.OwnerTerm|s.OwnerNumber, 1)}}
}

// addSubscriptions adds the current and the former subscriptions to hash and memory.
func (s *Session) addSubscriptions() {
	if s.totals == (totals{}) {
		s.totals.add(s.Subscriptions, 1)
	}
	if len(s.Subscriptions) > MaxChained {
		s.hash = digest.Mix(s.hash, s.totals.hash)
	} else {
		for _, x := range s.Subscriptions {
			s.hash = mix(s.hash, x)
		}
	}
	var former totals
	if len(s.former.Subscriptions) > 0 {
		former.add(s.former.Subscriptions, 1)
		s.hash = digest.Mix(digest.Mix(digest.Mix(s.hash, former.hash), s.former.UpTo[0]), s.former.UpTo[1])
	}
	s.memory += s.totals.memory + former.memory
}

// ValidSubscription reports whether a session can have a subscription.
func ValidSubscription(x command.MQTTSubscription) bool {
	return topic.ValidFilter(x.Filter) && x.Identifier() < 1<<28 && (x.QoS < 2 || x.QoS == 2 && !topic.IsShared(x.Filter))
}

// Valid reports whether commands can produce the session.
func (s *Session) Valid() bool {
	return topic.ValidClient(s.Client) && (s.Will.Topic == "" || topic.Valid(s.Will.Topic)) && s.Since > 0 &&
		len(s.Will.Body) <= command.MaxInlineBody && s.Subscriptions.valid() && s.former.Subscriptions.valid() &&
		s.Inbound.valid(1<<16) && s.Outbound.valid(1<<63)
}
