package webservice

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

var errNotConfigured = errors.New("this node has no settings for HTTP authentication")

// User is one login that the service has accepted. Safe for concurrent use.
type User struct {
	Name, Tags string // Tags are separated by spaces
	IP         string
	ClientID   string // "" unless the client speaks MQTT
	// LimitWait, unless nil, returns the context for a wait. The caller calls end after the wait.
	LimitWait func(context.Context) (_ context.Context, end func())
	Decisions *Decisions // of the login's connection or session; may be nil

	mu     sync.Mutex
	vhosts map[string]bool // has the names for which the last answer was allow; guarded by mu
}

// HasVhost reports whether the last answer about a vhost has allowed it. It makes no request.
func (u *User) HasVhost(name string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.vhosts[name]
}

// Vhosts returns the names for which HasVhost is true.
func (u *User) Vhosts() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Sorted(maps.Keys(u.vhosts))
}

// SetVhost records an answer, which another node may have received.
func (u *User) SetVhost(name string, allowed bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case !allowed:
		delete(u.vhosts, name)
	case u.vhosts == nil:
		u.vhosts = map[string]bool{strings.Clone(name): true}
	default:
		u.vhosts[strings.Clone(name)] = true
	}
}

// maxFields is the length of the longest list of names and values, which stays on the stack.
const maxFields = 20

func withClientID(fields []string, name, id string) []string {
	if id == "" {
		return fields
	}
	return append(fields, name, id)
}

func (u *User) vhostFields(buffer []string, vhost string) []string {
	return withClientID(append(buffer, "username", u.Name, "vhost", vhost, "ip", u.IP, "tags", u.Tags), "client_id", u.ClientID)
}

func (u *User) objectFields(buffer []string, vhost, kind, name, permission string) []string {
	return append(buffer, "username", u.Name, "vhost", vhost, "resource", kind, "name", name, "permission", permission,
		"tags", u.Tags)
}

func (u *User) resourceFields(buffer []string, vhost, kind, name, permission string) []string {
	return withClientID(u.objectFields(buffer, vhost, kind, name, permission), "client_id", u.ClientID)
}

func (u *User) topicFields(buffer []string, vhost, exchange, permission, key string) []string {
	fields := append(u.objectFields(buffer, vhost, "topic", exchange, permission),
		"routing_key", key, "variable_map.username", u.Name, "variable_map.vhost", vhost)
	return withClientID(fields, "variable_map.client_id", u.ClientID)
}

// limit applies LimitWait.
func (u *User) limit(ctx context.Context) (_ context.Context, end func()) {
	if u.LimitWait == nil {
		return ctx, func() {}
	}
	return u.LimitWait(ctx)
}

// The remaining methods fail if c is nil, as it is on a node without the cluster's settings.

// AskVhosts updates User.HasVhost for the names. A denial is no error.
func (c *Client) AskVhosts(ctx context.Context, u *User, names ...string) error {
	ctx, end := u.limit(ctx)
	defer end()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxPerUser)
	for _, name := range names {
		group.Go(func() error {
			err := ErrDenied
			if len(name) <= maxNameBytes {
				err = c.ask(ctx, u, aboutVhost, u.vhostFields(nil, name))
			}
			if err != nil && !errors.Is(err, ErrDenied) {
				return err
			}
			u.SetVhost(name, err == nil)
			return nil
		})
	}
	return group.Wait()
}

// Resource checks a permission on a "queue" or an "exchange".
func (c *Client) Resource(ctx context.Context, u *User, vhost, kind, name, permission string) error {
	ctx, end := u.limit(ctx)
	defer end()
	return c.ask(ctx, u, aboutResource, u.resourceFields(make([]string, 0, maxFields), vhost, kind, name, permission))
}

// Topic checks a routing or binding key.
func (c *Client) Topic(ctx context.Context, u *User, vhost, exchange, permission, key string) error {
	ctx, end := u.limit(ctx)
	defer end()
	return c.ask(ctx, u, aboutTopic, u.topicFields(make([]string, 0, maxFields), vhost, exchange, permission, key))
}

// ask returns the service's answer or, if it gives none, the last one that u has received.
func (c *Client) ask(ctx context.Context, u *User, s subject, fields []string) error {
	if c == nil {
		return errNotConfigured
	}
	key := c.cache.keyOf(make([]byte, 0, maxKeyBytes), s, fields)
	a, valid := c.cache.get(key)
	if !valid {
		var err error
		if a, err = c.askAgain(ctx, u, c.newQuestion(u, s, bytes.Clone(key), encodeForm(fields))); err != nil {
			return err
		}
	}
	u.Decisions.record(a.question, a.denial == nil)
	return a.denial
}

func (c *Client) newQuestion(u *User, s subject, key []byte, form string) *request {
	r := &request{subject: s, key: key, user: u.Name, form: form, question: digestOf(s, form), shared: true}
	r.keep = func(a answer) {
		lifetime := cmp.Or(c.config.CacheTime, shortCacheTime)
		if a.denial != nil {
			a.denial, lifetime = ErrDenied, min(lifetime, shortCacheTime)
		}
		c.cache.put(r.key, r.user, answer{denial: a.denial, question: r.question}, lifetime)
	}
	return r
}

// askAgain is ask for a question without a valid answer in the cache.
func (c *Client) askAgain(ctx context.Context, u *User, r *request) (answer, error) {
	allowed, known := u.Decisions.last(r.question)
	if !known {
		if err := ctx.Err(); err != nil {
			return answer{}, err
		}
		return c.await(ctx, r)
	}
	if a, decided := c.awaitBriefly(ctx, r); decided {
		return a, nil
	}
	// The cache may have an expired denial that came too late for u, or went to another connection.
	if latest, _ := c.cache.get(r.key); latest.denial != nil || !allowed {
		return answer{denial: ErrDenied, question: r.question}, nil
	}
	return answer{question: r.question}, nil
}
