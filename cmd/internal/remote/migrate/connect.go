package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// route is how the source is reached over AMQP.
type route struct {
	shovels url.URL  // the address that Warren's nodes dial, with credentials
	counter *counter // this process's connections
}

// findRoute chooses the AMQP addresses, and checks that they lead to the source: behind a port
// mapping, the port that the source lists may belong to another broker, such as Warren. One of
// vhosts must be open to the user.
func findRoute(ctx context.Context, o Options, secure sourceTLS, from, to overview, vhosts []string) (route, error) {
	candidates := slices.DeleteFunc([]*url.URL{o.AMQP, deriveAMQP(o.From, from)},
		func(u *url.URL) bool { return u == nil })
	if len(candidates) == 0 {
		return route{}, errors.New("the source lists no AMQP listener: give its address with --from-amqp")
	}
	r := route{shovels: *candidates[0]}
	if _, ok := r.shovels.User.Password(); !ok {
		if name := r.shovels.User.Username(); name != "" && name != o.From.User.Username() {
			return route{}, fmt.Errorf("--from-amqp names the user %q without a password", name)
		}
		r.shovels.User = o.From.User
	}
	if query := parameters(&r.shovels); r.shovels.Scheme == "amqps" && o.CAFile != "" && !query.Has("cacertfile") {
		query.Set("cacertfile", o.CAFile)
		r.shovels.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	}
	var failure error
	for _, address := range candidates {
		r.counter = &counter{address: *address, tls: secure.amqp, timeout: o.Timeout,
			mechanisms: parameters(o.AMQP)["auth_mechanism"]}
		r.counter.address.User = r.shovels.User
		err := r.counter.verify(ctx, from, to, vhosts)
		if err == nil {
			return r, nil
		}
		r.counter.close()
		failure = cmp.Or(failure, fmt.Errorf("AMQP at %s: %w", address.Host, err))
		if dial, ok := errors.AsType[*net.OpError](err); !ok || dial.Op != "dial" {
			break // only an address that this host cannot reach may be meant for the nodes alone
		}
	}
	return route{}, errors.Join(fmt.Errorf("%w (see --from-amqp)", failure), secure.unread)
}

// verify checks that the counter's address leads to the source.
func (c *counter) verify(ctx context.Context, from, to overview, vhosts []string) error {
	for _, vhost := range vhosts {
		name, err := c.clusterName(ctx, vhost)
		switch {
		case deniesVhost(err): // reported with the vhost's queues
			continue
		case errors.Is(err, amqp.ErrCredentials):
			return fmt.Errorf("the login of user %q was refused", c.address.User.Username())
		case err != nil:
			return err
		case name == "" || name == from.Cluster:
			return nil
		case name == to.Cluster:
			return errors.New("this is the Warren cluster to migrate to, not the source")
		}
		return fmt.Errorf("this is the cluster %q, not the source %q", name, from.Cluster)
	}
	return nil
}
