package webservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	maxRequests = 64 // concurrent ones, of which logins get half
	maxPerUser  = 8  // for its logins, and again for its other questions
	// maxWaitingLogins bounds the logins whose clients have not waited for them.
	maxWaitingLogins = 16384

	// shortCacheTime is the most for which a refusal is cached. Without a cache time, it also applies
	// to permissions, because a publish is checked more than once.
	shortCacheTime = 5 * time.Second
	// outageTime is how long a failure is reported if no further request confirms or ends it.
	outageTime  = 5 * time.Minute
	idleTimeout = time.Minute

	// repeatPatience is how long a connection waits for a new answer if it has an earlier one.
	repeatPatience = time.Second
	// retryInterval is how long after a failure such a question is not asked again.
	retryInterval = time.Second
	// maxUnawaited is the number of pending requests from which none starts that no caller would await.
	maxUnawaited = 4096
)

var (
	errTimeout = errors.New("no answer within --auth-http-timeout")
	errBusy    = errors.New("too many questions are waiting for the service")
	errClosed  = errors.New("the node is stopping")
)

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Client asks one service. Safe for concurrent use.
type Client struct {
	config    Config
	transport *http.Transport
	endpoints [subjects]endpoint
	cache     *cache

	loginTurns, userTurns fairshare.Turns // by name, so that guesses do not delay the user's connections
	logins, requests      chan struct{}   // semaphores

	mu            sync.Mutex
	pending       map[string]*request // the shared ones; guarded by mu
	waitingLogins int                 // guarded by mu

	background sync.WaitGroup
	open       context.Context // ends at Close
	cancel     context.CancelFunc

	log      *slog.Logger
	warnings ratelog.Limiter
	failures atomic.Uint64
}

// request is a question in flight. It outlasts its callers, because interrupting it would cost a
// connection, and their retries can use its answer.
type request struct {
	subject  subject
	key      []byte
	user     string
	form     string
	question digest // zero for a login
	password string
	shared   bool
	repeated bool         // the caller has an earlier answer, and so accepts a recent failure
	admit    func() bool  // may be nil; see Attempt.Admit
	keep     func(answer) // caches the answer

	began     time.Time
	failed    bool          // the request only delays the next one; guarded by the Client's mu
	abandoned atomic.Bool   // a caller has given up
	done      chan struct{} // closed once answer and err are set
	answer    answer
	err       error
}

// New returns a Client without contacting the service. The caller must close it.
func New(config Config, dial DialFunc, log *slog.Logger) (*Client, error) {
	urls, problems := config.parse()
	if problems != nil {
		return nil, errors.Join(problems...)
	}
	secure, err := config.tlsConfig()
	if err != nil {
		return nil, err
	}
	config.Timeout = cmp.Or(config.Timeout, defaultTimeout)
	c := &Client{config: config, cache: newCache(), log: log, pending: map[string]*request{},
		loginTurns: fairshare.Turns{PerKey: maxPerUser}, userTurns: fairshare.Turns{PerKey: maxPerUser},
		logins: make(chan struct{}, maxRequests/2), requests: make(chan struct{}, maxRequests)}
	c.open, c.cancel = context.WithCancel(context.Background())
	c.transport = &http.Transport{TLSClientConfig: secure, TLSHandshakeTimeout: config.Timeout,
		MaxIdleConnsPerHost: maxRequests, IdleConnTimeout: idleTimeout, MaxResponseHeaderBytes: 64 << 10,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, config.Timeout) // a dial outlasts its request
			defer cancel()
			return dial(ctx, network, address)
		}}
	for s, u := range urls {
		c.endpoints[s] = endpoint{url: u, get: config.Get, transport: c.transport}
	}
	if u := urls[aboutUser]; exposesPasswords(u) {
		log.Warn("passwords are sent to the authentication service unencrypted; use https://", "host", u.Host)
	}
	return c, nil
}

// Close ends the requests and closes the connections.
func (c *Client) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.background.Wait()
	c.transport.CloseIdleConnections()
}

// ChecksAllPasswords reports whether the service replaces the stored users. c may be nil.
func (c *Client) ChecksAllPasswords() bool { return c != nil && c.config.Only }

// Forget drops the cached answers about a user. c may be nil.
func (c *Client) Forget(user string) {
	if c != nil {
		c.cache.forget(user)
	}
}

// Failures counts the requests that got no decision. c may be nil.
func (c *Client) Failures() uint64 {
	if c == nil {
		return 0
	}
	return c.failures.Load()
}

// Failing returns the subjects whose last request got no decision, if that was recent. c may be nil.
func (c *Client) Failing() (names []string) {
	for s := subject(0); c != nil && s < subjects; s++ {
		if c.endpoints[s].failedWithin(outageTime) {
			names = append(names, s.String())
		}
	}
	return names
}

// FailsLogins reports whether Failing includes logins. c may be nil.
func (c *Client) FailsLogins() bool {
	return c != nil && c.endpoints[aboutUser].failedWithin(outageTime)
}

// start starts a request, or returns an equal one that is in flight or has just been answered.
func (c *Client) start(r *request) (*request, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.began, r.done = time.Now(), make(chan struct{})
	if r.shared {
		if other := c.pending[string(r.key)]; other != nil && (!other.failed || r.repeated) {
			return other, nil
		}
		if a, ok := c.cache.get(r.key); ok {
			r.answer = a
			close(r.done)
			return r, nil
		}
	}
	switch {
	case c.open.Err() != nil:
		return nil, errClosed
	case r.repeated && len(c.pending) >= maxUnawaited && c.hasJustFailed(r.subject):
		return nil, errBusy
	case r.subject == aboutUser && c.waitingLogins == maxWaitingLogins:
		return nil, c.noteFailure(r.subject, errBusy)
	case r.subject == aboutUser:
		c.waitingLogins++
	}
	if r.shared {
		c.pending[string(r.key)] = r
	}
	c.background.Go(func() { c.run(r) })
	return r, nil
}

func (c *Client) run(r *request) {
	r.answer, r.err = c.askInTurn(r)
	switch {
	case r.err == nil:
		r.answer.question = r.question
		c.endpoints[r.subject].failed.Store(nil)
		r.keep(r.answer)
	case r.err != ErrNotAdmitted && c.open.Err() == nil:
		r.err = c.noteFailure(r.subject, r.err)
	}
	if c.finish(r) {
		select {
		case <-time.After(retryInterval):
		case <-c.open.Done():
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.removePending(r)
	}
}

// finish passes a request's result to its callers. It reports whether the request stays pending as a
// failure, without which each publish would make a request during an outage.
func (c *Client) finish(r *request) (stays bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(r.done)
	if r.subject == aboutUser {
		c.waitingLogins--
	}
	r.failed = r.err != nil && r.subject != aboutUser
	if !r.failed {
		c.removePending(r)
	}
	return r.failed
}

// removePending removes a request, unless another has replaced it. The caller holds mu.
func (c *Client) removePending(r *request) {
	if c.pending[string(r.key)] == r {
		delete(c.pending, string(r.key))
	}
}

func (c *Client) askInTurn(r *request) (answer, error) {
	waiting, cancel := context.WithTimeout(c.open, c.config.Timeout)
	defer cancel()
	turns, semaphores := &c.userTurns, []chan struct{}{c.requests}
	if r.subject == aboutUser {
		turns, semaphores = &c.loginTurns, []chan struct{}{c.logins, c.requests}
	}
	if turns.Take(waiting, r.user) != nil {
		return answer{}, errBusy
	}
	defer turns.Release(r.user)
	for _, s := range semaphores {
		if !fairshare.Acquire(waiting, s) {
			return answer{}, errBusy
		}
		defer func() { <-s }()
	}
	if r.admit != nil && !r.admit() {
		return answer{}, ErrNotAdmitted
	}
	// Under overload, every request starts at the end of its wait, and must still have time to finish.
	ctx, cancel := context.WithTimeout(c.open, c.config.Timeout)
	defer cancel()
	e := &c.endpoints[r.subject]
	status, body, err := e.send(ctx, r.form)
	if err != nil {
		return answer{}, err
	}
	return parseAnswer(status, body, func(reason string) string { return e.redact(reason, r.password) })
}

// noteFailure counts and logs a failure, and returns it with the host.
func (c *Client) noteFailure(s subject, err error) error {
	e := &c.endpoints[s]
	c.failures.Add(1)
	e.failed.Store(new(time.Now()))
	c.warnings.Warn(c.log, "authentication service failed", "host", e.url.Host, "question", s.String(), "error", err)
	return fmt.Errorf("the authentication service at %s: %w", e.url.Host, err)
}

// await starts or joins a request, and waits for its answer for at most the timeout.
func (c *Client) await(ctx context.Context, own *request) (answer, error) {
	timeout := time.NewTimer(c.config.Timeout)
	defer timeout.Stop()
	r, err := c.start(own)
	if err != nil {
		return answer{}, err
	}
	select {
	case <-r.done:
		return r.answer, r.err
	case <-timeout.C:
		err = errTimeout
	case <-ctx.Done():
		err = errors.New("the wait for its answer was ended")
	}
	r.abandoned.Store(true)
	return answer{}, fmt.Errorf("the authentication service at %s: %w", c.endpoints[r.subject].url.Host, err)
}

// hasJustFailed reports whether a request would probably get no answer. While the service hangs, a
// repeated question fails once in each timeout.
func (c *Client) hasJustFailed(s subject) bool {
	return c.endpoints[s].failedWithin(2*c.config.Timeout + retryInterval)
}

// awaitBriefly is await for a caller that has an earlier answer. It does not wait for a service that has
// just failed. The request continues in any case, and its answer reaches the cache.
func (c *Client) awaitBriefly(ctx context.Context, own *request) (_ answer, decided bool) {
	own.repeated = true
	r, err := c.start(own)
	if err != nil || c.hasJustFailed(r.subject) {
		return answer{}, false
	}
	patience := time.NewTimer(time.Until(r.began.Add(repeatPatience)))
	defer patience.Stop()
	select {
	case <-r.done:
		return r.answer, r.err == nil
	case <-patience.C:
	case <-ctx.Done():
	}
	return answer{}, false
}
