package localcluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// Access describes how a client connects to a cluster. The zero value uses plain text, and is
// anonymous in the native protocol and the default user in protocols that always need a login.
type Access struct {
	TLS            *tls.Config // nil for plain text
	User, Password string
}

// guest is the name and the password of a node's default user.
const guest = "guest"

// AsDefaultUser returns the access of the default user, who is an administrator.
func (a Access) AsDefaultUser() Access { return Access{a.TLS, guest, guest} }

// Credentials returns the user and password for AMQP and HTTP.
func (a Access) Credentials() (user, password string) {
	if a.User == "" {
		return guest, guest
	}
	return a.User, a.Password
}

// Options returns the options for a native client.
func (a Access) Options() (all []client.Option) {
	if a.TLS != nil {
		all = append(all, client.WithTLS(a.TLS))
	}
	if a.User != "" {
		all = append(all, client.WithCredentials(a.User, a.Password))
	}
	return all
}

// AMQPURL returns the URL of the virtual host "/" at an address.
func (a Access) AMQPURL(address string) string {
	u := url.URL{Scheme: "amqp", User: url.UserPassword(a.Credentials()), Host: address, Path: "/"}
	if a.TLS != nil {
		u.Scheme = "amqps"
	}
	return u.String()
}

// SecureNode is a node that EnableTLS configures.
type SecureNode struct {
	Process *Process // its arguments must end with the flags of a serve command
	ID      string
	Dialed  []string // the HOST:PORT addresses that clients dial
	AMQPS   string   // listen address for AMQP over TLS
}

// EnableTLS creates certificates in the subdirectory "tls" of dir, and makes the nodes require TLS
// from clients and from each other. It returns the configuration for clients.
func EnableTLS(dir string, nodes []SecureNode) (*tls.Config, error) {
	var subjects []pki.Node
	for _, n := range nodes {
		subject := pki.Node{Name: n.ID}
		for _, address := range n.Dialed {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			subject.Hosts = append(subject.Hosts, host)
		}
		subjects = append(subjects, subject)
	}
	authority, err := pki.Init(filepath.Join(dir, "tls"), subjects, pki.Options{})
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(authority.CAFile())
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no certificate", authority.CAFile())
	}
	for _, n := range nodes {
		n.Process.Args = append(n.Process.Args, "--tls-dir", authority.NodeDir(n.ID), "--amqps-addr", n.AMQPS)
	}
	return &tls.Config{RootCAs: roots}, nil
}

// EnableSecret makes the nodes authenticate each other, so that other users of the host cannot join
// them. It generates the secret unless the cluster's directory has one, and must be called before the
// nodes start.
func (n *Nodes) EnableSecret() error {
	file := filepath.Join(n.dir, "cluster.secret")
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		if err := atomicfile.Replace(file, []byte(rand.Text()+"\n"), 0o600); err != nil {
			return fmt.Errorf("write the cluster's secret: %w", err)
		}
	}
	for _, m := range n.all {
		m.Args = append(m.Args, "--cluster-secret-file", file)
	}
	return nil
}

// RequireLogin makes nodes that have not been started refuse anonymous clients.
func RequireLogin(nodes ...*Process) {
	for _, p := range nodes {
		p.Args = append(p.Args, "--anonymous", "none")
	}
}

// ForbiddenPrefix starts the names that the user from CreateUser may not use.
const ForbiddenPrefix = "private."

// The permissions of the user from CreateUser. They use look-ahead, so that a node cannot treat
// them as full access.
const (
	configurePattern = `^(?!amq\.|private\.).+$`
	accessPattern    = `^(?!private\.).+$`
)

// CreateUser stores a user without tags, with a random password and restricted permissions on the
// connection's virtual host. admin is a connection of an administrator.
func CreateUser(ctx context.Context, admin *client.Connection) (user, password string, err error) {
	user, password = "workload", rand.Text()
	for {
		// A new cluster accepts users only after its leader has raised the feature level.
		err = admin.PutUser(ctx, client.User{Name: user, Password: password})
		if !errors.Is(err, client.ErrPreconditionFailed) {
			break
		}
		if !poll.Sleep(ctx, pollInterval) {
			return "", "", fmt.Errorf("create user %s: %w", user, errors.Join(err, ctx.Err()))
		}
	}
	if err == nil {
		err = admin.PutPermission(ctx, client.Permission{User: user, Configure: configurePattern,
			Write: accessPattern, Read: accessPattern})
	}
	if err != nil {
		return "", "", fmt.Errorf("create user %s: %w", user, err)
	}
	return user, password, nil
}
