package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/native"
)

// builtInLogin is the name and password of the default user unless the operator changes them.
const builtInLogin = "guest"

var errNotAdministrator = errors.New("this command needs a user with the administrator tag")

// adminTarget holds the connection flags of the commands that use the management API.
type adminTarget struct {
	target
	HTTP []string `name:"http" sep:"," overridable:"" placeholder:"HOST:PORT" help:"Comma-separated HTTP addresses of nodes (default: the addresses that the nodes in --servers advertise)."`

	tag string // the tag that the command needs, if not administrator
}

// admin returns a client of the cluster's management API. Its requests move to another node, for up
// to --timeout, while one is down or has no leader.
func (t *adminTarget) admin(ctx context.Context) (*adminapi.Client, error) {
	return t.adminPreferring(ctx, leaderFirst)
}

// nodeOrder selects which of the advertised nodes receives a request first.
type nodeOrder int

const (
	leaderFirst nodeOrder = iota
	followersFirst
)

// adminPreferring is like admin. The order does not apply to the addresses in --http.
func (t *adminTarget) adminPreferring(ctx context.Context, order nodeOrder) (*adminapi.Client, error) {
	if err := t.checkTimeout(); err != nil {
		return nil, err
	}
	login, err := t.credentials()
	if err != nil {
		return nil, err
	}
	addresses, err := t.givenHTTP()
	if err == nil && len(addresses) == 0 {
		addresses, err = t.advertisedHTTP(ctx, order)
	}
	if err != nil {
		return nil, err
	}
	config := adminapi.Config{User: login.user, Password: login.password, TLS: login.tls,
		Timeout: t.Timeout, RetryFor: t.Timeout, Explain: t.explainHTTP}
	switch {
	case login.token != "":
		config.Token = login.currentToken
	case login.user == "": // the API accepts neither anonymous clients nor certificates as a login
		config.User, config.Password = builtInLogin, builtInLogin
	}
	for _, address := range addresses {
		config.URLs = append(config.URLs, httpURL(login.tls, address, ""))
	}
	return adminapi.New(config)
}

// givenHTTP validates and returns the addresses in --http.
func (t *adminTarget) givenHTTP() (list []string, err error) {
	for _, address := range t.HTTP {
		if address = strings.TrimSpace(address); address == "" {
			continue
		}
		if err := checkHTTPAddress(address); err != nil {
			return nil, err
		}
		list = append(list, address)
	}
	return list, nil
}

// checkHTTPAddress validates a value of --http.
func checkHTTPAddress(address string) error {
	if u, isURL := asURL(address); isURL || strings.Contains(address, "@") {
		return usageErrorf("--http does not accept URLs: give HOST:PORT, for example %s",
			withPort(u.Hostname(), cmp.Or(u.Port(), "15672")))
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		return usageErrorf("--http %s: must be HOST:PORT, for example %s", address, withPort(address, "15672"))
	}
	return nil
}

// advertisedHTTP asks the cluster for its members' HTTP addresses. Unreachable members come last.
func (t *adminTarget) advertisedHTTP(ctx context.Context, order nodeOrder) (list []string, err error) {
	var status native.ClusterStatus
	err = t.administer(ctx, func(ctx context.Context, conn *client.Connection) (err error) {
		status, err = statusForChange(ctx, conn)
		return err
	})
	if errors.Is(err, errNotAdministrator) && t.tag == "monitoring" {
		return nil, errors.New("this command needs a user with the monitoring tag")
	}
	if errors.Is(err, errNotAdministrator) && t.tag != "" {
		return nil, fmt.Errorf("this command needs a user with the monitoring tag, or --http and the %s tag", t.tag)
	}
	if err != nil {
		return nil, err
	}
	if own := t.login.ownNodeHTTP(ctx, status); own != "" {
		list = []string{own}
	}
	var preferred, others, unreachable []string
	for _, m := range status.Members {
		switch {
		case m.HTTP == "":
		case m.State == native.StateUnreachable:
			unreachable = append(unreachable, m.HTTP)
		case (m.ID == status.Leader) == (order == leaderFirst):
			preferred = append(preferred, m.HTTP)
		default:
			others = append(others, m.HTTP)
		}
	}
	if list = slices.Concat(list, preferred, others, unreachable); len(list) == 0 {
		return nil, errors.New("no node advertises an HTTP address: give one with --http")
	}
	return list, nil
}

// statusForChange asks for the status as the first step of an administrator's command. A refusal names
// the tag that the whole command needs.
func statusForChange(ctx context.Context, conn *client.Connection) (native.ClusterStatus, error) {
	status, err := conn.ClusterStatus(ctx)
	if errors.Is(err, client.ErrAccessRefused) && strings.HasSuffix(brokerMessage(err), " the monitoring tag") {
		err = errNotAdministrator
	}
	return status, err
}

// AfterApply is Kong's hook. The commands for cursors need no administrator.
func (t *streamTarget) AfterApply() error {
	t.tag = "management"
	return nil
}

// explainHTTP names the flags that can fix a failed request.
func (t *adminTarget) explainHTTP(err error) error {
	status := adminapi.Status(err)
	refused := func(start string) bool {
		return status == http.StatusUnauthorized && strings.HasPrefix(err.Error(), start)
	}
	switch {
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("interrupted%.0w", err)
	case status == http.StatusUnauthorized && t.login.user == "" && t.login.token == "":
		return fmt.Errorf("%w (tried as %s): log in with --user and WARREN_PASSWORD or --password-file",
			err, builtInLogin)
	case refused("Login failed") && t.login.user != "" && t.login.password == "":
		return fmt.Errorf("%w: give the password in WARREN_PASSWORD or with --password-file", err)
	case refused("Not administrator"), refused("Not management"):
		return fmt.Errorf("%w: this command needs a user with the %s tag", err, cmp.Or(t.tag, "administrator"))
	case status == http.StatusBadRequest && t.login.tls == nil && strings.HasPrefix(err.Error(), tlsRequired):
		return fmt.Errorf("%w: connect with --tls or --tls-ca", err)
	case status == 0 && adminapi.Temporary(err):
		return fmt.Errorf("%w (see --http and --timeout)", err)
	}
	return explainTLS(err)
}
