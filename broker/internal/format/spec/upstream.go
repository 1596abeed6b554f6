package spec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"time"
)

// The parameter components of federation.
const (
	UpstreamComponent = "federation-upstream"
	SetComponent      = "federation-upstream-set"
)

// maxPeriod is the longest expiry or TTL that brokers accept, in ms: ten years.
const maxPeriod = 315_360_000_000

// HasURIs reports whether the parameters of a component hold URIs, and so passwords.
func HasURIs(component string) bool { return component == Component || component == UpstreamComponent }

// Upstream is a valid definition of a federation upstream.
type Upstream struct {
	URIs []URI // alternatives; at least one
	LinkSettings
}

// LinkSettings are the keys of an upstream that a set can override.
type LinkSettings struct {
	Exchange, Queue string // the name on the upstream; "" for the local one
	ConsumerTag     string
	Prefetch        int
	ReconnectDelay  time.Duration // always positive
	MaxHops         int64
	TrustUserID     bool

	// The following describe the queue that collects an exchange's messages.
	Expires    int64 // ms; 0 for never
	MessageTTL int64 // ms; -1 for none
	QueueType  string
	KeepQueue  bool // after the link is removed
}

// ParseUpstream validates an upstream of a vhost, which is also the vhost of a URI that names none.
func ParseUpstream(value, vhost string) (*Upstream, error) {
	f, err := readFields(value)
	if err != nil {
		return nil, errors.New("an upstream's definition must be a JSON object")
	}
	u := &Upstream{f.uris("uri", false), f.linkSettings(LinkSettings{Prefetch: defaultPrefetch,
		ReconnectDelay: defaultReconnectDelay, MaxHops: 1, MessageTTL: -1, QueueType: "classic"})}
	for i := range u.URIs {
		if u.URIs[i].defaultVhost {
			u.URIs[i].Vhost = vhost
		}
	}
	if err := cmp.Or(f.unknown(), f.err); err != nil {
		return nil, err
	}
	return u, nil
}

// linkSettings returns s with the keys that are given. Clients send "" and 0 for keys that they do not use.
func (f *fields) linkSettings(s LinkSettings) LinkSettings {
	maps.DeleteFunc(f.values, func(_ string, v any) bool { return v == "" })
	s.Exchange, s.Queue = cmp.Or(f.name("exchange"), s.Exchange), cmp.Or(f.name("queue"), s.Queue)
	s.ConsumerTag = cmp.Or(f.name("consumer-tag"), s.ConsumerTag)
	s.ReconnectDelay = cmp.Or(f.seconds("reconnect-delay", s.ReconnectDelay, maxReconnectDelay), time.Second)
	if n, _ := f.count("prefetch-count", math.MaxInt64); n > 0 {
		s.Prefetch = int(min(n, maxPrefetch))
	}
	if n, _ := f.count("max-hops", math.MaxInt16); n > 0 {
		s.MaxHops = int64(n)
	}
	if n, given := f.count("expires", maxPeriod); given {
		s.Expires = int64(n)
	}
	if n, given := f.count("message-ttl", maxPeriod); given {
		s.MessageTTL = int64(n)
	}
	if given, trust := f.has("trust-user-id"), f.flag("trust-user-id"); given {
		s.TrustUserID = trust
	}
	if given, kind := f.has("queue-type"), f.keyword("queue-type", "classic", "quorum"); given {
		s.QueueType = kind
	}
	if given, mode := f.has("resource-cleanup-mode"), f.keyword("resource-cleanup-mode", "default", "never"); given {
		s.KeepQueue = mode == "never"
	}
	// These have no effect.
	f.keyword("ack-mode", string(OnConfirm), string(OnPublish), string(NoAck))
	f.keyword("channel-use-mode", "multiple", "single")
	f.flag("bind-nowait")
	f.name("ha-policy")
	return s
}

func (f *fields) has(key string) bool { return f.values[key] != nil }

// SameSource reports whether two upstreams take the same messages with the same login.
func (u *Upstream) SameSource(other *Upstream) bool {
	return reflect.DeepEqual(u.URIs, other.URIs) && u.Exchange == other.Exchange && u.Queue == other.Queue
}

// Member is an entry of an upstream set.
type Member struct {
	Upstream  string
	overrides map[string]any
}

// Apply returns an upstream's settings with the entry's own keys.
func (m Member) Apply(s LinkSettings) LinkSettings {
	return (&fields{values: maps.Clone(m.overrides)}).linkSettings(s)
}

// ParseSet validates an upstream set. Its upstreams need not exist.
func ParseSet(value string) (members []Member, err error) {
	malformed := errors.New(`an upstream set must be a list such as [{"upstream": "NAME"}]`)
	var entries []json.RawMessage
	if json.Unmarshal([]byte(value), &entries) != nil || entries == nil {
		return nil, malformed
	}
	for n, entry := range entries {
		f, err := readFields(string(entry))
		if err != nil {
			return nil, malformed
		}
		f.prefix = fmt.Sprintf("entry %d: ", n+1)
		m := Member{f.name("upstream"), maps.Clone(f.values)}
		f.linkSettings(LinkSettings{})
		if m.Upstream == "" {
			f.fail("upstream is missing")
		}
		if err := cmp.Or(f.unknown(), f.err); err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}
