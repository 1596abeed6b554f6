package server_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// accessNode is a single node that can restart with other settings.
type accessNode struct {
	*nodetest.Node
	t        *testing.T
	cluster  *nodetest.Cluster // nil before the first start
	maxLevel *uint16
	log      nodetest.Log
}

func newAccessNode(t *testing.T) *accessNode { return &accessNode{t: t} }

// restart starts the node, after stopping it if it runs, and waits until it serves clients.
func (n *accessNode) restart(settings broker.Config) *accessNode {
	n.t.Helper()
	configure := func(c *server.Config) { c.Broker, c.Cluster.MaxFeatureLevel = settings, n.maxLevel }
	if n.cluster == nil {
		n.cluster = nodetest.Start(n.t, 1, configure, n.log.Capture)
	} else {
		configure(&n.Config)
		n.Restart()
	}
	n.Node = n.cluster.Leader()
	return n
}

// dial connects from another host, anonymously if user is "".
func (n *accessNode) dial(user, password string) (*client.Connection, error) {
	options := []client.Option{client.WithDialer(n.cluster.Dialer("client"))}
	if user != "" {
		options = append(options, client.WithCredentials(user, password))
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	return client.Dial(ctx, []string{"n1:5670"}, options...)
}

// as runs requests as a user, and fails the test if one of them does.
func (n *accessNode) as(user, password string, do func(context.Context, *client.Connection) error) {
	n.t.Helper()
	c, err := n.dial(user, password)
	if err == nil {
		err = do(n.t.Context(), c)
		_ = c.Close(n.t.Context()) // the request may have ended the connection
	}
	if err != nil {
		n.t.Fatalf("as %q: %v", user, err)
	}
}

func (n *accessNode) expectLogin(user, password string, want bool) {
	n.t.Helper()
	_, err := n.Broker().Authenticate(n.t.Context(), auth.Login{User: user, Secret: password, Peer: "127.0.0.1:1"})
	if (err == nil) != want {
		n.t.Errorf("login of %s with %q: got error %v, want success = %v", user, password, err, want)
	}
}

func (n *accessNode) expectAnonymous(mode string) {
	n.t.Helper()
	_, local := n.Broker().Authenticate(n.t.Context(), auth.Login{Method: auth.Anonymously, Peer: "[::1]:1"})
	c, remote := n.dial("", "")
	if remote == nil {
		_ = c.Close(n.t.Context())
	} else if !errors.Is(remote, client.ErrAccessRefused) || !strings.Contains(remote.Error(), "log in") {
		n.t.Errorf("got %v, want a refusal that says to log in", remote)
	}
	if (local == nil) != (mode != "none") || (remote == nil) != (mode == "any") {
		n.t.Errorf("mode %s: got error %v from loopback and %v from another host", mode, local, remote)
	}
}

var withPassword = broker.Config{DefaultUser: "root", DefaultPassword: "root-secret"}

func TestAnonymousSettingOverridesThePassword(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newAccessNode(t).restart(broker.Config{})
		n.expectAnonymous("loopback")
		n.restart(withPassword).expectAnonymous("none")
		for _, mode := range []string{"any", "loopback", "none"} {
			n.restart(broker.Config{Anonymous: mode}).expectAnonymous(mode)
		}
	})
}

func TestUpgradeStoresTheDefaultUserAsItWas(t *testing.T) {
	for name, deleted := range map[string]bool{"unchanged": false, "deleted": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				n := newAccessNode(t)
				n.maxLevel = new(uint16(fsm.LevelDefaultLogin - 1))
				n.restart(withPassword).expectAnonymous("none")
				if deleted {
					n.as("root", "root-secret", func(ctx context.Context, c *client.Connection) error { return c.DeleteUser(ctx, "root") })
				}
				n.maxLevel = nil
				for _, settings := range []broker.Config{withPassword, {}} {
					n.restart(settings).expectLogin("root", "root-secret", !deleted)
					n.expectLogin("guest", "guest", false)
				}
			})
		})
	}
}

func TestRenamedDefaultUserNeedsAPassword(t *testing.T) {
	config := nodetest.Loopback(t)
	config.Cluster.DataDir = filepath.Join(config.Cluster.DataDir, "new")
	renamed := config
	renamed.Broker.DefaultUser = "admin"
	expectRefusal := func(err error) {
		t.Helper()
		if server.ExitCode(err) != 78 || !strings.Contains(err.Error(), "--default-password-file") {
			t.Errorf("got %v, want status 78 and the remedy", err)
		}
	}
	_, err := server.New(renamed)
	expectRefusal(err)
	if _, err := os.Stat(config.Cluster.DataDir); err == nil {
		t.Error("the refused node created its data directory")
	}
	nodetest.Serve(t, config).Stop()
	used, err := nodetest.Launch(renamed)
	if err == nil {
		err = used.Wait()
	}
	expectRefusal(err)
}

func TestDefaultUserFollowsTheSettings(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newAccessNode(t).restart(withPassword)
		n.as("root", "root-secret", func(ctx context.Context, c *client.Connection) error {
			// Requests that change nothing must leave the user to the settings.
			return errors.Join(
				c.PutUser(ctx, client.User{Name: "root", Password: "root-secret", Tags: []string{"administrator"}}),
				c.PutPermission(ctx, client.Permission{User: "root", Configure: ".*", Write: ".*", Read: ".*"}))
		})
		n.restart(broker.Config{DefaultUser: "other", DefaultPassword: "other-secret"})
		n.expectLogin("other", "other-secret", true)
		n.expectLogin("root", "root-secret", false)
		n.expectLogin("guest", "guest", false)
	})
}

func TestChangedDefaultUserSurvivesRestartsUntilTheSettingChanges(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newAccessNode(t).restart(withPassword)
		n.as("root", "root-secret", func(ctx context.Context, c *client.Connection) error {
			if err := c.PutUser(ctx, client.User{Name: "root", Password: "forgotten", KeepTags: true}); err != nil {
				return err
			}
			return c.PutVhost(ctx, "still-an-administrator")
		})
		n.restart(withPassword)
		n.expectLogin("root", "root-secret", false)
		n.expectLogin("root", "forgotten", true)

		recovery := broker.Config{DefaultUser: "root", DefaultPassword: "recovered"}
		n.restart(recovery)
		n.expectLogin("root", "forgotten", false)
		n.as("root", "recovered", func(ctx context.Context, c *client.Connection) error { return c.DeleteUser(ctx, "root") })
		n.expectLogin("root", "recovered", false)
		n.restart(recovery).expectLogin("root", "recovered", false)
	})
}

func TestAuditLogNamesActionsButNoSecrets(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newAccessNode(t).restart(withPassword)
		n.as("root", "root-secret", func(ctx context.Context, c *client.Connection) error {
			return errors.Join(
				c.PutUser(ctx, client.User{Name: "bob", Password: "bob-secret"}),
				c.PutPermission(ctx, client.Permission{User: "bob", Read: "^q\n"}),
				c.PutVhost(ctx, "v"))
		})
		n.as("bob", "bob-secret", func(ctx context.Context, c *client.Connection) error {
			if err := c.DeleteVhost(ctx, "v"); !errors.Is(err, client.ErrAccessRefused) {
				t.Errorf("got %v for a user without tags, want ErrAccessRefused", err)
			}
			return nil
		})
		n.expectLogin("bob\nforged", "wrong-secret", false)
		log := n.log.String()
		for _, want := range []string{`audit=user.put user=root`, `name=bob password_changed=true`, `read="^q\n"`,
			`audit=vhost.put`, `msg="administrative action failed" audit=vhost.delete user=bob`,
			`msg="login refused" audit=login user="bob\nforged" peer=127.0.0.1:1`} {
			if !strings.Contains(log, want) {
				t.Errorf("the log lacks %s:\n%s", want, log)
			}
		}
		if strings.Contains(log, "-secret") || strings.Contains(log, "argon2") {
			t.Errorf("the log contains a secret:\n%s", log)
		}
	})
}

// Uploads share one budget over the whole cluster, and are written to the log.
func TestUserWithoutWritePermissionCannotUpload(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newAccessNode(t).restart(withPassword)
		for write, want := range map[string]bool{"": false, "^$": false, "^x$": true} {
			n.as("root", "root-secret", func(ctx context.Context, c *client.Connection) error {
				return errors.Join(c.PutUser(ctx, client.User{Name: "bob"}),
					c.PutPermission(ctx, client.Permission{User: "bob", Configure: ".*", Write: write, Read: ".*"}))
			})
			id, failure := n.Broker().Authenticate(t.Context(), auth.Login{Method: auth.ByCertificate, User: "bob"})
			if failure != nil {
				t.Fatal(failure)
			}
			s, err := n.Broker().OperateAs(id, broker.Client{}, "/")
			succeed(t, err)
			err = s.BodyPart(t.Context(), 1, 0, 2, []byte("a"), 0, broker.CompleterFunc(func(fsm.Result) {}))
			s.Close()
			if (err == nil) != want {
				t.Errorf("write pattern %q: got error %v, want success = %v", write, err, want)
			}
		}
	})
}
