package ldap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	// refusalTime is how long a refused password is not sent again. Clients retry, and each bind counts
	// towards the directory's lockout.
	refusalTime = 10 * time.Second
	// loginTime is how long the broker waits for a login.
	loginTime = 8 * time.Second
	// outageTime is how long an outage is reported if no further login confirms or ends it.
	outageTime = 5 * time.Minute
)

var (
	// ErrRefused means that the name or the password is wrong.
	ErrRefused = errors.New("refused by LDAP")
	// ErrNotAdmitted means that Attempt.Admit has returned false.
	ErrNotAdmitted = errors.New("the login was not admitted")
)

// isFinal reports whether err is the outcome of a login, and not the failure of a server.
func isFinal(err error) bool {
	return err == nil || errors.Is(err, ErrRefused) || errors.Is(err, ErrNotAdmitted)
}

// Attempt is one login.
type Attempt struct {
	Name, Password string
	// Admit is asked after each wait whether the password may still be checked.
	Admit func() bool
	// Mismatch reports a guess for which Login may not return ErrRefused: the name is cached with another
	// password, which would have passed at once, or the refusal comes after Login has returned.
	Mismatch func()
	// Patience, unless zero, is when Login gives up. The lookup goes on, so that a retry finds its result.
	Patience time.Duration
}

// User is the result of a login. It is immutable.
type User struct {
	Name   string       // as the directory spells it
	Rights *oauth.Token // nil if no grant applies
}

// Client checks logins against the servers of one directory. Safe for concurrent use.
type Client struct {
	settings  *settings
	service   serviceAccount
	pools     []*pool
	preferred atomic.Int64 // the index of the pool to try first
	accepted  *cache
	refused   *cache
	turns     fairshare.Turns // by folded name

	mu      sync.Mutex
	pending map[string]*sharedLookup // by the digest of name and password; guarded by mu

	background sync.WaitGroup
	open       context.Context // ends at Close
	cancel     context.CancelFunc

	log        *slog.Logger
	warnings   ratelog.Limiter
	failures   atomic.Uint64
	outage     atomic.Pointer[time.Time] // when all servers last failed; nil if one has decided since
	unreadable atomic.Pointer[string]    // the DN of the user whose lookup last failed; likewise nil
}

// New returns a Client without contacting a server. The caller must close it.
func New(config Config, dial DialFunc, log *slog.Logger) (*Client, error) {
	s, problems := config.parse()
	if problems != nil {
		return nil, errors.Join(problems...)
	}
	roots, err := oauth.ReadRoots(s.CAFile)
	if err != nil {
		return nil, fmt.Errorf("--ldap-ca: %w", err)
	}
	if s.UserDN != "" && !isDN(s.UserDN) && config.UserFilter == "" && config.NameAttribute == "" {
		log.Warn("LDAP users are searched by uid, which Active Directory leaves empty; set --ldap-name-attribute")
	}
	c := &Client{settings: s, log: log, turns: fairshare.Turns{PerKey: maxPerName}, pending: map[string]*sharedLookup{},
		accepted: newCache(s.CacheTime), refused: newCache(min(s.CacheTime, refusalTime))}
	c.service.dn, c.service.password = s.BindDN, s.BindPassword
	c.open, c.cancel = context.WithCancel(context.Background())
	for _, u := range s.urls {
		p := &pool{url: u, dial: dial, timeout: s.Timeout, binding: make(chan struct{}, 1),
			busy: make(chan struct{}, maxConnections), idle: make(chan connection, maxConnections)}
		if u.Scheme == "ldaps" || !s.Plaintext {
			p.tls = &tls.Config{RootCAs: roots, ServerName: u.Hostname()}
		} else {
			log.Warn("passwords are sent to an LDAP server unencrypted; unset --ldap-starttls", "server", u.String())
		}
		c.pools = append(c.pools, p)
	}
	return c, nil
}

// Close closes the connections. Call it after the last login has returned.
func (c *Client) Close() {
	c.cancel()
	c.background.Wait()
	for _, p := range c.pools {
		p.closeIdle()
	}
}

// Failures counts the times that a server could not check a login.
func (c *Client) Failures() uint64 { return c.failures.Load() }

// Unavailable reports whether all servers have failed in the last lookup, and that was recent.
func (c *Client) Unavailable() bool {
	at := c.outage.Load()
	return at != nil && time.Since(*at) < outageTime
}

// Login checks a password. An error other than ErrRefused and ErrNotAdmitted means that the directory
// could not decide. Errors are for the log, not for the client.
func (c *Client) Login(ctx context.Context, a Attempt) (*User, error) {
	if !validName(a.Name) || !validPassword(a.Password) {
		return nil, fmt.Errorf("%w: the name or password is empty, too long or has a control character", ErrRefused)
	}
	if user, mismatch := c.accepted.get(a.Name, a.Password); user != nil {
		return user, nil
	} else if mismatch {
		a.Mismatch()
	}
	if a.Patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.Patience)
		defer cancel()
	}
	return c.await(ctx, a)
}

// maxPerName limits the concurrent lookups of one name, so that an account whose binds hang cannot
// occupy a pool.
const maxPerName = 4

func (c *Client) loginInTurn(a Attempt, minCacheTime func() time.Duration) (*User, error) {
	// Under overload, every lookup starts at the end of its wait, and must still have time to finish.
	waiting, cancel := context.WithTimeout(c.open, max(loginTime-c.settings.Timeout, time.Second))
	defer cancel()
	name := Fold(a.Name)
	if c.turns.Take(waiting, name) != nil {
		return nil, errBusy
	}
	defer c.turns.Release(name)
	if !a.Admit() {
		return nil, ErrNotAdmitted
	}
	if user, _ := c.accepted.get(a.Name, a.Password); user != nil {
		return user, nil
	}
	guess := string(c.refused.digest(a.Name, a.Password)) // a name can have several wrong passwords
	if user, _ := c.refused.get(guess, a.Password); user != nil {
		return nil, fmt.Errorf("%w within the last %v", ErrRefused, refusalTime)
	}
	var e Entry
	err := c.ask(c.open, waiting, func(l lookup) (err error) {
		if !a.Admit() {
			return ErrNotAdmitted
		}
		e, err = l.run(a.Name, a.Password, c.settings.grantsToGroups())
		return err
	})
	if errors.Is(err, ErrRefused) {
		c.refused.put(guess, a.Password, new(User), minCacheTime())
	} else if _, failed := errors.AsType[serverFailures](err); failed {
		c.noteFailure(e.DN)
	}
	if err != nil {
		return nil, err
	}
	user := &User{Name: e.Name}
	if len(e.Scopes) > 0 {
		if user.Rights, err = oauth.FromScopes(e.Name, e.Scopes); err != nil {
			return nil, fmt.Errorf("--ldap-grants gives the user too many rights (%d); combine them with wildcards", len(e.Scopes))
		}
	}
	c.accepted.put(a.Name, a.Password, user, minCacheTime())
	return user, nil
}

// ask runs requests on one server after another until one decides. It waits for a connection until
// waiting ends, which is not the failure of a server.
func (c *Client) ask(ctx, waiting context.Context, requests func(lookup) error) error {
	if err := c.service.paused(); err != nil {
		c.failures.Add(1)
		return err
	}
	var failures serverFailures
	tried := make([]bool, len(c.pools))
	next := func() int64 {
		i := c.preferred.Load()
		for tried[i] {
			i = (i + 1) % int64(len(tried))
		}
		return i
	}
	for len(failures) < len(c.pools) {
		i := next()
		p := c.pools[i]
		if !fairshare.Acquire(waiting, p.busy) {
			return errBusy
		}
		if i != next() { // the server has failed meanwhile
			<-p.busy
			continue
		}
		err := c.askServer(ctx, i, requests)
		<-p.busy
		if isFinal(err) || ctx.Err() != nil {
			return err
		}
		tried[i], failures = true, append(failures, fmt.Sprintf("%s: %v", p.url, err))
		if errors.Is(err, errServiceRefused) { // the servers share the count of failed binds
			break
		}
	}
	return failures
}

// serverFailures is the error of a lookup that no server has decided.
type serverFailures []string

func (f serverFailures) Error() string { return strings.Join(f, "; ") }

// noteFailure records that no server has decided a login. If one has accepted the password, dn is the
// user's. The cause may then be that user's entry, so only a second such user makes it an outage.
func (c *Client) noteFailure(dn string) {
	if previous := c.unreadable.Swap(&dn); dn == "" || previous != nil && *previous != dn {
		c.outage.Store(new(time.Now()))
	}
}

// askServer runs requests on one server, and records which to try first from then on.
func (c *Client) askServer(ctx context.Context, i int64, requests func(lookup) error) error {
	p, start := c.pools[i], time.Now()
	limited, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	err := p.use(limited, func(conn *goldap.Conn) error {
		return requests(lookup{settings: c.settings, conn: conn,
			bindService: func() error { return c.service.bind(limited, conn, p.binding) }})
	})
	if isFinal(err) {
		c.preferred.Store(i)
		c.outage.Store(nil)
		c.unreadable.Store(nil)
	} else if ctx.Err() == nil {
		c.failures.Add(1)
		c.warnings.Warn(c.log, "LDAP server failed", "server", p.url.String(), "error", err)
		if time.Since(start) >= p.timeout { // other logins must not wait for it too
			c.preferred.CompareAndSwap(i, (i+1)%int64(len(c.pools)))
		}
	}
	return err
}
