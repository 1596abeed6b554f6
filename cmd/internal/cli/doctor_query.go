package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	// detectTimeout limits finding out whether a node is running.
	detectTimeout = 3 * time.Second
	// maxStatusBytes limits a node's response.
	maxStatusBytes = 1 << 20
)

// nodeClient reads the /v1 routes of one node.
type nodeClient struct {
	address string
	login   credentials
	// fallback is the login for a node that refuses a request without one.
	fallback credentials
}

// dialAddress returns where this host reaches a listen address. A wildcard listener accepts IPv4
// even if it is written as ::.
func dialAddress(listen string) string {
	if host, port, _ := net.SplitHostPort(listen); host == "" || net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// isNode reports whether a node serves HTTP at the address. Health checks need no login or TLS.
func isNode(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, detectTimeout)
	defer cancel()
	var live struct{ Status string }
	return nodeClient{address: address}.get(ctx, "/healthz/live", &live) == nil && live.Status == "live"
}

// ownNode returns a client of the node with the given settings. What the flags leave open, it takes
// from the settings: the default user's login, and trust in the node's own certificate.
func ownNode(settings server.Config, login *credentials, useTLS *bool) nodeClient {
	n := nodeClient{address: dialAddress(settings.HTTPAddr), login: *login,
		fallback: credentials{user: cmp.Or(settings.Broker.DefaultUser, builtInLogin),
			password: cmp.Or(settings.Broker.DefaultPassword, builtInLogin)}}
	if useTLS != nil && !*useTLS || !settings.ClientTLS.Enabled() {
		return n
	}
	n.login.tls = cmp.Or(login.tls, &tls.Config{}).Clone()
	text, _ := readPEM("--tls-cert", settings.ClientTLS.CertFile) // the settings are valid
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if leaf, err := x509.ParseCertificate(block.Bytes); err == nil {
			trustOnly(n.login.tls, leaf)
			break
		}
	}
	return n
}

// trustOnly makes config accept one certificate, whatever address is dialed.
func trustOnly(config *tls.Config, leaf *x509.Certificate) {
	config.RootCAs = x509.NewCertPool()
	config.RootCAs.AddCert(leaf)
	if len(leaf.DNSNames) > 0 {
		config.ServerName = leaf.DNSNames[0]
	} else if len(leaf.IPAddresses) > 0 {
		config.ServerName = leaf.IPAddresses[0].String()
	}
}

// open returns the successful response for a path. The caller must close its body.
func (n nodeClient) open(ctx context.Context, path string) (*http.Response, error) {
	return n.send(ctx, http.MethodGet, path)
}

// send is like open, for any method.
func (n nodeClient) send(ctx context.Context, method, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, httpURL(n.login.tls, n.address, path), nil)
	if err != nil {
		return nil, err
	}
	n.login.authorize(request)
	response, err := doDirect(request, n.login.tls)
	if err != nil {
		return nil, fmt.Errorf("no response from %s: %w", n.address, err)
	}
	if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNoContent {
		return response, nil
	}
	defer response.Body.Close()
	switch code := response.StatusCode; {
	case code == http.StatusUnauthorized && n.fallback.user != "" && request.Header.Get("Authorization") == "":
		n.login.user, n.login.password = n.fallback.user, n.fallback.password
		return n.send(ctx, method, path)
	case code == http.StatusNotFound:
		return nil, fmt.Errorf("%s has no %s; it may run an older release", n.address, path)
	case code == http.StatusConflict:
		return nil, fmt.Errorf("%s is already recording a CPU profile", n.address)
	}
	refusal := refusalText(response)
	if saysLoginUnchecked(refusal) {
		return nil, loginUnchecked(n.address)
	}
	return nil, fmt.Errorf("%s refused the request: %s", n.address, refusal)
}

// get decodes the JSON at a path into the value that into points to.
func (n nodeClient) get(ctx context.Context, path string, into any) error {
	response, err := n.open(ctx, path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if err := json.NewDecoder(io.LimitReader(response.Body, maxStatusBytes)).Decode(into); err != nil {
		return fmt.Errorf("invalid response from %s: %w", n.address, err)
	}
	return nil
}

// inspect asks the node about its cluster. It needs no leader.
func (n nodeClient) inspect(ctx context.Context) (c diagnosis.Cluster, err error) {
	if err = n.get(ctx, "/v1/cluster", &c.Status); err == nil {
		c.DiagnosticsErr = n.get(ctx, "/v1/diagnostics", &c.Diagnostics)
	}
	return c, err
}

// inspectNative is like inspect for a native address. The figures come from the HTTP address that
// the node advertises.
func inspectNative(ctx context.Context, address string, login *credentials) (c diagnosis.Cluster, err error) {
	if c.Status, err = client.StatusOf(ctx, address, append(login.options(), client.WithName("warren tool"))...); err != nil {
		return c, err
	}
	if address, err = ownHTTP(c.Status); err == nil {
		err = nodeClient{address: address, login: *login}.get(ctx, "/v1/diagnostics", &c.Diagnostics)
	}
	if err != nil {
		c.DiagnosticsErr = fmt.Errorf("%w (see --http)", err)
	}
	return c, nil
}

// ownHTTP returns the HTTP address of the node that has reported a status.
func ownHTTP(s native.ClusterStatus) (string, error) {
	if i := slices.IndexFunc(s.Members, func(m native.MemberStatus) bool { return m.ID == s.NodeID && m.HTTP != "" }); i >= 0 {
		return s.Members[i].HTTP, nil
	}
	return "", errors.New("the node advertises no HTTP address")
}

// firstCluster inspects all addresses at once. It returns the first answer that has a leader and
// figures, or else the best of the others, which is zero if there is none. The error describes the
// addresses that gave no answer.
func firstCluster(ctx context.Context, addresses []string,
	inspect func(context.Context, string) (diagnosis.Cluster, error)) (diagnosis.Cluster, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clusters, failures := make([]diagnosis.Cluster, len(addresses)), make([]error, len(addresses))
	var work sync.WaitGroup
	for i, address := range addresses {
		work.Go(func() {
			if clusters[i], failures[i] = inspect(ctx, address); rank(clusters[i]) == fullRank {
				cancel()
			}
		})
	}
	work.Wait()
	return slices.MaxFunc(clusters, func(a, b diagnosis.Cluster) int { return rank(a) - rank(b) }), joinFailures(failures)
}

// fullRank is the rank of an answer that no other can improve on.
const fullRank = 4

// rank orders answers: none, from outside a cluster, without a leader, without figures, and complete.
func rank(c diagnosis.Cluster) int {
	switch {
	case c.Status.NodeID == "":
		return 0
	case len(c.Status.Members) == 0:
		return 1
	case c.Status.Leader == "":
		return 2
	case len(c.Diagnostics) == 0:
		return 3
	}
	return fullRank
}
