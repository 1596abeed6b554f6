package webservice

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	maxNameBytes     = 255
	maxPasswordBytes = 16 << 10
)

// ErrNotAdmitted means that Attempt.Admit has returned false.
var ErrNotAdmitted = errors.New("the login was not admitted")

// Attempt is one login.
type Attempt struct {
	Name, Password  string
	Vhost, ClientID string // sent unless ""; a ClientID needs a Vhost
	// Admit is asked after the wait for a turn whether the password may still be checked.
	Admit func() bool
	// Mismatch reports a guess for which Login does not return ErrDenied: the name is cached with another
	// password, which would have passed at once, or the refusal comes after Login has returned.
	Mismatch func()
	// Patience, unless zero, is when Login gives up. The client's retry then finds the answer.
	Patience time.Duration
}

func (a *Attempt) fields(password string) []string {
	fields := []string{"username", a.Name, "password", password}
	if a.Vhost != "" {
		fields = append(fields, "vhost", a.Vhost)
	}
	return withClientID(fields, "client_id", a.ClientID)
}

func validName(name string) bool {
	return len(name) <= maxNameBytes && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// Remembers reports whether Login would probably make no request.
func (c *Client) Remembers(a Attempt) bool {
	_, ok := c.cache.get(c.cache.keyOf(nil, aboutUser, a.fields(a.Password)))
	return ok
}

// Login checks a password, and returns the user's tags, separated by spaces.
func (c *Client) Login(ctx context.Context, a Attempt) (tags string, err error) {
	if !validName(a.Name) || len(a.Password) > maxPasswordBytes {
		return "", fmt.Errorf("%w: the name is too long or has a control character, or the password is too long", ErrDenied)
	}
	fields := a.fields(a.Password)
	r := &request{subject: aboutUser, key: c.cache.keyOf(nil, aboutUser, fields), user: a.Name, password: a.Password,
		shared: c.config.CacheTime > 0 || a.Patience > 0, admit: a.Admit}
	if known, ok := c.cache.get(r.key); ok && r.shared {
		return known.tags, known.denial
	}
	r.form = encodeForm(fields)
	anyPassword := c.cache.keyOf(nil, subjects, a.fields("")) // marks that some password is cached
	r.keep = func(result answer) {
		lifetime := c.config.CacheTime
		if r.shared && r.abandoned.Load() && lifetime == 0 {
			lifetime = shortCacheTime
		}
		if result.denial == nil {
			c.cache.put(r.key, a.Name, result, lifetime)
			c.cache.put(anyPassword, a.Name, answer{}, lifetime)
			return
		}
		c.cache.put(r.key, "", result, min(lifetime, shortCacheTime)) // guesses share one part of the cache
		if r.abandoned.Load() {
			a.Mismatch()
		}
	}
	if a.Patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.Patience)
		defer cancel()
	}
	result, err := c.await(ctx, r)
	if err == nil {
		return result.tags, result.denial
	}
	if _, cached := c.cache.get(anyPassword); cached && err != ErrNotAdmitted && !c.Remembers(a) {
		a.Mismatch()
	}
	return "", err
}

// Check asks each URL about a user that does not exist, and returns an error for each that does not
// decide. A service may fail on permissions of such a user, so only its login must get a valid answer.
func (c *Client) Check(ctx context.Context) error {
	u := &User{Name: "warren-doctor-" + strings.ToLower(rand.Text()[:8]), IP: "127.0.0.1"}
	var failures []error
	for s, fields := range [subjects][]string{{"username", u.Name, "password", rand.Text()}, u.vhostFields(nil, "/"),
		u.resourceFields(nil, "/", "queue", u.Name, "read"), u.topicFields(nil, "/", "amq.topic", "read", u.Name)} {
		e := &c.endpoints[s]
		limited, cancel := context.WithTimeout(ctx, c.config.Timeout)
		status, body, err := e.send(limited, encodeForm(fields))
		cancel()
		if err == nil && (subject(s) == aboutUser || status < http.StatusInternalServerError) {
			_, err = parseAnswer(status, body, strings.Clone)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("--auth-http-%s-url at %s: %w", subject(s), e.url.Host, err))
		}
	}
	return errors.Join(failures...)
}
