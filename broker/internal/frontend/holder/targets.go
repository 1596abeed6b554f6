package holder

import (
	"bytes"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxTargets is the number of exchanges that a session caches.
const maxTargets = 256

// targetCache holds the exchanges that exist and that the session may publish to. The leader checks
// each publish again; the cache only lets the front end refuse a message in order with the client's
// other requests. It holds no permission of the web service, because those expire.
type targetCache struct {
	mu      sync.Mutex
	uplink  *uplink // the link and version for which targets holds
	version uint64
	targets map[string]target // by exchange
}

// target is a cached exchange.
type target struct {
	link.Target
	allowsKey auth.KeyFilter // nil unless LimitsKeys, or if the web service decides
}

// allowsKeys reports whether the topic permission allows a message's routing key, CC and BCC.
func (t *target) allowsKeys(m *broker.Publication) bool {
	if !t.LimitsKeys {
		return true
	}
	for _, key := range fsm.RoutingKeysInHeaders(m.Properties) {
		if !t.allowsKey(key) {
			return false
		}
	}
	return t.allowsKey(m.RoutingKey)
}

func (c *targetCache) get(exchange string) (t target, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok = c.targets[exchange]
	return t, ok && c.uplink.version.Load() == c.version
}

func (c *targetCache) put(u *uplink, exchange string, t target) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.targets == nil || c.uplink != u || c.version != t.Version || len(c.targets) >= maxTargets {
		c.uplink, c.version, c.targets = u, t.Version, map[string]target{}
	}
	c.targets[exchange] = t
}

func (c *targetCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.targets = nil
}

// check asks the leader about a publish, and caches a positive answer.
func (s *Session) check(exchange, key string, properties []byte) (*link.Answer, error) {
	p := &link.Publication{Exchange: exchange, RoutingKey: key, Properties: bytes.Clone(properties)}
	return s.call(s.context, &call{request: link.Request{Kind: link.CheckPublish, Publication: p},
		accept: func(a *link.Answer) {
			t := target{Target: a.Target}
			if t.LimitsKeys && auth.ServiceUser(s.login) == nil {
				var id auth.Identity
				if id.UnmarshalBinary(s.identity) != nil {
					return // the leader is asked about each message
				}
				t.allowsKey = id.KeyFilter(s.vhost.Name, exchange, t.KeyPattern)
			}
			if t.Found && !t.Internal { // so that traces show each refusal
				s.targets.put(s.uplink, exchange, t)
			}
		}})
}

// PermitPublish returns an error if the user may not publish m. A message that it permits can still
// be refused through its Completer.
func (s *Session) PermitPublish(m *broker.Publication) error {
	if u := auth.ServiceUser(s.login); u != nil {
		return s.askService(permit.HeldPublisher{Service: s.holder.service, User: u, Vhost: s.vhost.Name}, m)
	}
	if t, ok := s.targets.get(m.Exchange); ok && t.allowsKeys(m) && s.allowsProperties(&t, m) {
		return nil
	}
	_, err := s.check(m.Exchange, m.RoutingKey, m.Properties)
	return err
}

// allowsProperties reports whether the leader need not see the properties of m before its publish.
func (s *Session) allowsProperties(t *target, m *broker.Publication) bool {
	return s.allowsUserID(t, m) && convert.MalformedDelay(m.Properties) == "" && s.allowsDueTime(m)
}

func (s *Session) allowsDueTime(m *broker.Publication) bool {
	if !s.holder.replica.HasDueHeaders() {
		return true
	}
	p := fsm.Publish{Vhost: s.vhost.Number, Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties}
	return s.holder.replica.CheckDueTime(&p, time.Now().UnixMilli()).Code == fsm.OK
}

func (s *Session) allowsUserID(t *target, m *broker.Publication) bool {
	user, claimed := amqp091.PropertyBytes(m.Properties).Value(amqp091.PropertyUserID)
	return !claimed || t.Impersonates || string(user) == s.client.User || auth.IsAlias(s.login, user)
}

// askService is PermitPublish for a user of the web service, whose routes the leader does not check.
func (s *Session) askService(p permit.HeldPublisher, m *broker.Publication) error {
	if err := p.Exchange(s.context, m.Exchange); err != nil {
		return s.reportRefusal(m, err)
	}
	t, ok := s.targets.get(m.Exchange)
	if !ok || !s.allowsProperties(&t, m) {
		a, err := s.check(m.Exchange, m.RoutingKey, m.Properties)
		if err != nil {
			return err
		}
		t.Target = a.Target
	}
	if t.Found && !t.LimitsKeys { // a missing exchange may route by topic before the message arrives
		return nil
	}
	return s.reportRefusal(m, p.Keys(s.context, m.Exchange, m.RoutingKey, m.Properties))
}

// reportRefusal returns err, and shows it in traces if m is a message and not only an address.
func (s *Session) reportRefusal(m *broker.Publication, err error) error {
	if err != nil && len(m.Properties) > 0 {
		ReportDiscard(s, fsm.MessageRefused, err.Error(), m.Exchange, m.RoutingKey)
	}
	return err
}

// LookupExchange reports whether an exchange exists, and whether it is internal.
func (s *Session) LookupExchange(name string) (found, internal bool, err error) {
	t, ok := s.targets.get(name)
	if !ok {
		a, err := s.check(name, "", nil)
		if a == nil {
			return false, false, err
		}
		t.Target = a.Target
	}
	return t.Found, t.Internal, nil
}
