package auth

import (
	"cmp"
	"maps"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// Permission is one of the three rights that a user can have on a queue or an exchange.
type Permission uint8

// The permissions.
const (
	Configure Permission = iota
	Write
	Read
)

// String returns the permission's name.
func (p Permission) String() string { return [...]string{"configure", "write", "read"}[p] }

// DefaultExchange is the name under which permissions refer to the exchange "".
const DefaultExchange = "amq.default"

// maxWritableCached bounds the exchanges that an Access remembers as writable.
const maxWritableCached = 256

// Access holds a principal's permissions in one vhost at one moment. It never waits, so it allows a
// user of the web service nothing; package permit asks the service. Safe for concurrent use.
type Access struct {
	*Principal
	// Connects reports whether the user has a permission entry for the vhost. Without one, no
	// permission is granted.
	Connects bool
	// Writes is false if the user evidently has no write permission on anything in the vhost.
	Writes bool

	vhost    string
	patterns [3]matcher            // by Permission
	topics   map[string][3]matcher // by exchange, then by Permission
	// writable holds exchanges that passed the write check, so that a publish runs no pattern. The
	// map is replaced, never modified.
	writable atomic.Pointer[map[string]struct{}]
}

// Revoked returns the access of a user who has lost all rights.
func Revoked(name string) *Access { return &Access{Principal: &Principal{Name: name}} }

// Access returns the principal's permissions in a vhost. The zero VhostInfo grants none.
func (p *Principal) Access(v fsm.VhostInfo) *Access { return ClientAccess(p, v, "") }

// ClientAccess is Principal.Access for a connection that may have an MQTT client ID.
func ClientAccess(p *Principal, v fsm.VhostInfo, clientID string) *Access {
	a := &Access{Principal: p, vhost: v.Name}
	switch d := p.directory; {
	case d == nil || v.Number == 0:
	case p.token != nil:
		a.Connects, a.Writes = p.token.HasVhost(v.Name), p.token.AllowsAny(Write.String(), v.Name)
	case p.service != nil:
		a.Connects = p.service.HasVhost(v.Name)
		a.Writes = a.Connects
	case p.unrestricted:
		a.Connects, a.Writes, a.patterns = true, true, [3]matcher{matchAll, matchAll, matchAll}
	default:
		entry, ok := d.state.Permission(v.Number, p.Name)
		if !ok {
			break
		}
		a.Connects, a.Writes = true, entry.Write != "" && entry.Write != matchEmpty
		a.patterns = [3]matcher{d.patterns.get(entry.Configure), d.patterns.get(entry.Write), d.patterns.get(entry.Read)}
		a.loadTopics(d.state.UserTopicPermissions(v.Number, p.Name), clientID)
	}
	return a
}

// loadTopics compiles topic permissions. In their patterns, {username}, {vhost} and {client_id}
// stand for those names, which match literally.
func (a *Access) loadTopics(entries []fsm.TopicPermissionInfo, clientID string) {
	if len(entries) == 0 {
		return
	}
	client := regexp.QuoteMeta(topic.Key(cmp.Or(clientID, "{client_id}")))
	if strings.ContainsAny(clientID, "#*") { // a binding key with this ID would match the topics of all clients
		client = matchNothing
	}
	variables := strings.NewReplacer("{username}", regexp.QuoteMeta(a.Name), "{vhost}", regexp.QuoteMeta(a.vhost),
		"{client_id}", client)
	compile := func(p Permission, text string) matcher {
		if p == Read && oauth.HasTopicWildcard(a.Name) {
			text = strings.ReplaceAll(text, "{username}", matchNothing)
		}
		if p == Read && oauth.HasTopicWildcard(a.vhost) {
			text = strings.ReplaceAll(text, "{vhost}", matchNothing)
		}
		return a.directory.patterns.get(variables.Replace(text))
	}
	a.topics = make(map[string][3]matcher, len(entries))
	for _, e := range entries {
		a.topics[e.Exchange] = [3]matcher{Write: compile(Write, e.Write), Read: compile(Read, e.Read)}
	}
}

// Allows reports whether the user has a permission on the named queue or exchange.
func (a *Access) Allows(p Permission, name string) bool {
	if a.token != nil {
		return a.Connects && a.token.Allows(p.String(), a.vhost, name)
	}
	return a.patterns[p].matches(name)
}

// ReadsAll reports whether the user evidently may read everything in the vhost. It runs no pattern.
func ReadsAll(a *Access) bool { return a.patterns[Read].all }

// AllowsPublish is Allows for the write permission on an exchange, which may be "". It is cheap
// enough to call for each message.
func (a *Access) AllowsPublish(exchange string) bool {
	if a.patterns[Write].all {
		return true
	}
	var known map[string]struct{}
	if m := a.writable.Load(); m != nil {
		known = *m
	}
	if _, ok := known[exchange]; ok {
		return true
	}
	if !a.Allows(Write, ExchangeName(exchange)) {
		return false
	}
	if len(known) < maxWritableCached {
		grown := map[string]struct{}{strings.Clone(exchange): {}}
		maps.Copy(grown, known)
		a.writable.Store(&grown)
	}
	return true
}

// ExchangeName returns the name under which an exchange is checked.
func ExchangeName(exchange string) string {
	if exchange == "" {
		return DefaultExchange
	}
	return exchange
}

// LimitsTopics reports whether AllowsTopic can refuse a routing key on the exchange.
func (a *Access) LimitsTopics(exchange string) bool {
	if a.topics != nil {
		_, limited := a.topics[exchange]
		return limited
	}
	return (a.token != nil || a.service != nil) && exchange != ""
}

// AllowsTopic reports whether the user may publish (Write) or bind (Read) with a key on a topic
// exchange. Without a topic permission for the exchange, every key is allowed.
func (a *Access) AllowsTopic(p Permission, exchange, key string) bool {
	if a.token != nil {
		return a.token.AllowsTopic(p.String(), a.vhost, exchange, key)
	}
	patterns, limited := a.topics[exchange]
	return a.service == nil && (!limited || patterns[p].matches(key))
}

// Sees reports whether lists may show the named queue or exchange. A user without a management tag
// sees only those on which it has a permission.
func (a *Access) Sees(name string) bool {
	return a.Is(Administrator) || a.Is(Management) && a.Connects ||
		a.Allows(Read, name) || a.Allows(Write, name) || a.Allows(Configure, name)
}
