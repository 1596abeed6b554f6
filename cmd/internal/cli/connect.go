package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
)

// target holds the connection flags shared by all commands that connect to a cluster.
type target struct {
	Servers      []string      `env:"WARREN_SERVERS" sep:"," default:"127.0.0.1:5670" placeholder:"HOST:PORT" help:"Comma-separated addresses of one or more nodes, each as HOST:PORT with the port of --native-addr. The command finds the leader through them."`
	Vhost        string        `env:"WARREN_VHOST" default:"/" overridable:"" help:"Virtual host to connect to."`
	User         string        `env:"WARREN_USER" overridable:"" help:"User to log in as (default: anonymous)."`
	Password     string        `env:"WARREN_PASSWORD" binary:"" overridable:"" help:"Login password. Prefer the environment variable, since other users can see flags."`
	PasswordFile string        `env:"WARREN_PASSWORD_FILE" overridable:"" placeholder:"FILE" help:"File with the login password."`
	Token        string        `env:"WARREN_TOKEN" overridable:"" help:"OAuth 2 access token to log in with. Prefer the environment variable, since other users can see flags."`
	TokenFile    string        `env:"WARREN_TOKEN_FILE" overridable:"" placeholder:"FILE" help:"File with an OAuth 2 access token, which is read again for each reconnection."`
	Timeout      time.Duration `default:"10s" overridable:"" help:"How long to wait for a leader or for each response."`
	connectTLS

	read    sync.Once // sets login and readErr; see credentials
	login   credentials
	readErr error
}

// requestFunc makes a command's requests on a connection.
type requestFunc func(context.Context, *client.Connection) error

// request connects, calls do with a context limited by --timeout, and closes the connection.
func (t *target) request(ctx context.Context, do requestFunc) error {
	return t.withConnection(ctx, func(conn *client.Connection) error { return t.timed(ctx, conn, do) })
}

// administer is like request, for requests that need no access to --vhost.
func (t *target) administer(ctx context.Context, do requestFunc) error {
	return t.withAnyVhost(ctx, func(conn *client.Connection) error { return t.timed(ctx, conn, do) })
}

// timed calls do with a context limited by --timeout.
func (t *target) timed(ctx context.Context, conn *client.Connection, do requestFunc) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return t.explain(do(ctx, conn))
}

// withAnyVhost is like withConnection. If --vhost is refused, it logs in without a virtual host,
// which users with a management tag may do.
func (t *target) withAnyVhost(ctx context.Context, do func(*client.Connection) error) error {
	connected := false
	run := func(conn *client.Connection) error {
		connected = true
		return do(conn)
	}
	err := t.withConnection(ctx, run)
	if connected || !errors.Is(err, client.ErrNotAllowed) {
		return err
	}
	if again := t.withConnection(ctx, run, client.WithVhost("")); connected {
		return again
	}
	return err
}

// withChannel is like request, but passes do an open channel.
func (t *target) withChannel(ctx context.Context, do func(context.Context, *client.Channel) error) error {
	return t.withBoth(ctx, func(ctx context.Context, _ *client.Connection, ch *client.Channel) error { return do(ctx, ch) })
}

// withBoth is like withChannel, but also passes the connection.
func (t *target) withBoth(ctx context.Context, do func(context.Context, *client.Connection, *client.Channel) error) error {
	return t.request(ctx, func(ctx context.Context, conn *client.Connection) error {
		ch, err := conn.Channel(ctx)
		if err != nil {
			return err
		}
		return do(ctx, conn, ch)
	})
}

// withConnection connects, calls do and closes the connection. The timeout applies to connecting
// and closing, but not to do.
func (t *target) withConnection(ctx context.Context, do func(*client.Connection) error, options ...client.Option) error {
	if err := t.checkTimeout(); err != nil {
		return err
	}
	dialing, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	conn, err := t.dial(dialing, options...)
	if err != nil {
		return t.explainDial(err)
	}
	err = do(conn)
	closing, done := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
	defer done()
	if failed := conn.Close(closing); err == nil && failed != nil {
		err = t.explain(failed)
	}
	return err
}

func (t *target) checkTimeout() error {
	if t.Timeout <= 0 {
		return usageErrorf("--timeout %v: must be positive", t.Timeout)
	}
	return nil
}

func (t *target) dial(ctx context.Context, options ...client.Option) (*client.Connection, error) {
	servers, err := t.servers()
	if err != nil {
		return nil, err
	}
	common, err := t.options()
	if err != nil {
		return nil, err
	}
	return client.Dial(ctx, servers, append(common, options...)...)
}

func (t *target) options() ([]client.Option, error) {
	login, err := t.credentials()
	if err != nil {
		return nil, err
	}
	return append(login.options(), client.WithVhost(t.Vhost), client.WithName("warren tool")), nil
}

// servers returns the native addresses to dial.
func (t *target) servers() ([]string, error) { return t.addresses("native", "5670") }

// addresses validates and returns the addresses in --servers, so that a malformed address fails
// immediately instead of being retried. port is the protocol's default port, used in hints.
func (t *target) addresses(protocol, port string) (list []string, err error) {
	for _, s := range t.Servers {
		if s = strings.TrimSpace(s); s == "" {
			continue
		}
		if u, isURL := asURL(s); isURL {
			return nil, usageErrorf("--servers does not accept URLs: give the %s address as HOST:PORT, for example %s", protocol, withPort(u.Hostname(), port))
		}
		_, given, err := net.SplitHostPort(s)
		if err != nil {
			return nil, usageErrorf("--servers %s: must be HOST:PORT, for example %s", s, withPort(s, port))
		}
		if n, err := strconv.ParseUint(given, 10, 16); err != nil || n == 0 {
			return nil, usageErrorf("--servers %s: the port must be a number from 1 to 65535", s)
		}
		list = append(list, s)
	}
	if len(list) == 0 {
		return nil, usageErrorf("--servers must list at least one address")
	}
	return list, nil
}

// asURL reports whether an address was written as a URL. A malformed one gets a placeholder host.
func asURL(address string) (u *url.URL, isURL bool) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		u = &url.URL{Host: "HOST"}
	}
	return u, strings.Contains(address, "://")
}

// withPort joins a host that lacks a port with the given port.
func withPort(host, port string) string {
	if host = strings.Trim(host, "[]"); strings.Count(host, ":") < 2 { // not an IPv6 address
		host = strings.Trim(host, ":")
	}
	return net.JoinHostPort(host, port)
}

// seeClusterStatus ends the error for nodes that know no leader.
const seeClusterStatus = " (see warren cluster status)"

// lastDialError returns the cause of the last failed connection attempt, prefixed with a colon, or
// "" if err does not contain one.
func lastDialError(err error) string {
	if all, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range all.Unwrap() {
			// A node responded, but it knows no leader.
			if e != client.ErrNoLeader && e.Error() == client.ErrNoLeader.Error() {
				return ": the reachable nodes know no leader; a majority of the nodes must be running" + seeClusterStatus
			}
			if !errors.Is(e, client.ErrNoLeader) && !errors.Is(e, context.DeadlineExceeded) {
				return ": " + e.Error()
			}
		}
	}
	return ""
}

// brokerMessage returns the broker's message in err, or "". It contains names that users choose, so
// match only its start or its end.
func brokerMessage(err error) string {
	refused, _ := errors.AsType[*client.Error](err)
	return cmp.Or(refused, new(client.Error)).Message
}

const tlsRequired = "this node requires TLS; "

// explainDial is like explain, but also names the flags that fix a refused login.
func (t *target) explainDial(err error) error {
	switch {
	case t.login.tls == nil && strings.HasPrefix(brokerMessage(err), "NOT_ALLOWED - "+tlsRequired):
		return fmt.Errorf("%w: connect with --tls or --tls-ca", err)
	case !errors.Is(err, client.ErrAccessRefused):
	case t.login.anonymous():
		return fmt.Errorf("%w: log in with --user and WARREN_PASSWORD or --password-file", err)
	case t.login.user != "" && t.login.password == "":
		return fmt.Errorf("%w: give the password in WARREN_PASSWORD or with --password-file", err)
	}
	return t.explain(err)
}

// noLeaderFound returns the error for a dial that has timed out. detail is appended to its text.
func (t *target) noLeaderFound(detail string) error {
	return fmt.Errorf("%w was found within %v through %s%s", client.ErrNoLeader, t.Timeout, strings.Join(t.Servers, ", "), detail)
}

// explain rewrites timeouts, cancellation, refusals and a missing virtual host as actionable
// messages.
func (t *target) explain(err error) error {
	switch last, timedOut := lastDialError(err), errors.Is(err, context.DeadlineExceeded); {
	case err == nil:
		return nil
	case timedOut && (strings.HasPrefix(last, ": NO_LEADER - the LDAP directory is unavailable") ||
		strings.HasPrefix(last, ": NO_LEADER - the authentication service is unavailable")):
		return fmt.Errorf("could not log in within %v%s", t.Timeout, last)
	case timedOut && strings.HasPrefix(last, ": the leader is ") && strings.Contains(last, ", which cannot be reached"):
		return t.noLeaderFound(last + "; if the leader is running, give --servers an address " +
			"that leads to it, such as a port forward")
	case timedOut && errors.Is(err, client.ErrNoLeader):
		return t.noLeaderFound(last)
	case brokerMessage(err) == "NOT_ALLOWED - vhost "+t.Vhost+" not found":
		return fmt.Errorf("%w: select another with --vhost, or create it with warren declare vhost", err)
	case tlsHint(err) != "":
		return fmt.Errorf("%w%s", err, tlsHint(err))
	case timedOut:
		return fmt.Errorf("no response within %v: %w", t.Timeout, err)
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	}
	return err
}
