package stream_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

func TestBadFramesCloseTheConnection(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		oneOfTwo := frame.Begin(nil, frame.Publish).Uint8(0).Count(2).Uint64(1).Uint32(1).Uint8('x').End()
		for input, want := range map[string]string{
			"\x00\x80\x00\x01": "code 14", "\x00\x10\x00\x01\x00\x0f": "code 14",
			"\x00\x00\x00\x00": "code 13", string(oneOfTwo): "code 13",
			string(frame.Begin(nil, 99).Uint32(1).End()):                            "code 13",
			string(frame.Begin(nil, frame.Metadata).Uint32(1).Count(1 << 30).End()): "code 13",
		} {
			b := c.connect(a.node)
			c.ok(b.DeclarePublisher(0, "", "s"))
			b.Write([]byte(input))
			b.expect(want)
		}
		c.expectStream(first)
		for input, want := range map[string]string{"\x00\x01\x00\x01": "code 14", "AMQP\x00\x00\x09\x01": "code 14",
			string(frame.Begin(nil, frame.Open).Uint32(1).Text("/").End()):   "code 13",
			string(frame.Begin(nil, frame.Delete).Uint32(1).Text("s").End()): "code 13",
		} {
			b := c.dial(a.node)
			b.Write([]byte(input))
			b.expect(want)
		}
	})
}

func TestLogins(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.api().PutUser("u", "")
		c.AwaitConvergence()
		_, err := c.dial(a.node).Open("u", "wrong", "/")
		c.refused(err, frame.AuthenticationFailure)
		_, err = c.dial(a.node).Open("u", webtest.Password, "/")
		c.refused(err, frame.VhostAccessFailure)
		_, err = c.dial(a.node).Open(webtest.Root, webtest.Password, "missing")
		c.refused(err, frame.VhostAccessFailure)
		c.ok(a.Authenticate(webtest.Root, webtest.Password))
		c.refused(a.Authenticate("u", webtest.Password), frame.CannotChangeUser)
	})
}

func TestAnonymousClientActsAsGuest(t *testing.T) {
	for want, configure := range map[error]func(*server.Config){
		nil: func(s *server.Config) { s.Broker.LoopbackUsers = []string{} },
		streamtest.Refusal(frame.AuthenticationFailure): func(s *server.Config) { s.Broker.LoopbackUsers = nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{T: t}
			n := nodetest.Start(t, 1, nodetest.WithStream, configure)
			a := streamtest.New(n.Dial(n.Leader().StreamAddr()), time.Minute)
			defer a.Abort()
			f, err := a.Call(frame.SaslHandshake, func(f frame.Builder) frame.Builder { return f })
			c.ok(err)
			equal(c, fmt.Sprint(f.Texts(1)), "[PLAIN ANONYMOUS]")
			_, err = a.Call(frame.SaslAuthenticate, func(f frame.Builder) frame.Builder { return f.Text("ANONYMOUS").Count(0) })
			equal(c, err, want)
		})
	}
}

func TestProtocolNeedsItsFeatureLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, func(s *server.Config) { s.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelStreamProtocol - 1)) })
		_, err := c.dial(c.Leader()).Open(webtest.Root, webtest.Password, "/")
		equal(c, err, io.EOF)
		equal(c, c.log.Count("once every node is upgraded"), 1)
	})
}

// Clients dial until both answers name the same address.
func TestOpenAndMetadataNameTheSameAddress(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		b := c.dial(a.node)
		properties, err := b.Open(webtest.Root, webtest.Password, "/")
		c.ok(err)
		equal(c, fmt.Sprint(properties), "[advertised_host balancer advertised_port 5552]")
		f, err := b.Call(frame.Metadata, func(f frame.Builder) frame.Builder { return f.Texts([]string{"s", "missing"}) })
		c.ok(err)
		equal(c, fmt.Sprintln(f.Uint32(), f.Uint16(), f.Text(), f.Uint32(), f.Uint32()), "1 0 balancer 5552 2\n")
		equal(c, fmt.Sprintln(f.Text(), f.Uint16(), f.Uint16(), f.Uint32(), f.Uint32()), "s 1 0 2 0\n")
		equal(c, fmt.Sprintln(f.Text(), f.Uint16(), f.Uint16(), f.Uint32(), f.Len()), "missing 2 65535 0 0\n")
	}, func(s *server.Config) { s.Stream.Advertise.Host = "balancer" })
}

func TestEachRequestNeedsItsPermission(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.CreateSuperStream("super", "super-0"))
		query := func(key frame.Key, name string) func(*client) error {
			return func(u *client) error { _, err := u.Query(key, "super-0", name); return err }
		}
		requests := []struct {
			name string
			send func(*client) error
		}{
			{"publish", func(u *client) error { return u.DeclarePublisher(0, "", "s") }},
			{"subscribe", func(u *client) error { return u.Subscribe(0, "s", first, 1) }},
			{"sequence", query(frame.QueryPublisherSequence, "s")},
			{"offset", query(frame.QueryOffset, "s")},
			{"stats", func(u *client) error { return u.named(frame.StreamStats, "s") }},
			{"route", query(frame.Route, "super")},
			{"partitions", func(u *client) error { return u.named(frame.Partitions, "super") }},
			{"create", func(u *client) error { return u.Create("new") }},
			{"delete", func(u *client) error { return u.named(frame.Delete, "new") }},
			{"create-super", func(u *client) error { return u.CreateSuperStream("more", "more-0") }},
			{"delete-super", func(u *client) error { return u.named(frame.DeleteSuperStream, "super") }},
			{"store", func(u *client) error {
				u.StoreOffset("n", "s", 1)
				if u.Close() == io.EOF {
					return streamtest.Refusal(frame.AccessRefused)
				}
				return nil
			}},
		}
		c.api().PutUser("u", "")
		for _, row := range [][4]string{{"", "", "", ""}, {"", ".*", "", "publish route partitions"},
			{"", "", ".*", "subscribe sequence offset stats partitions store"}, {"", "^super$", "^super$", ""},
			{".*", "", "", "create delete delete-super"}} {
			c.api().Permit("%2F", "u", row[0], row[1], row[2])
			c.AwaitConvergence()
			u := c.connectAs(a.node, "u")
			var allowed []string
			for _, r := range requests {
				if r.send(u) != streamtest.Refusal(frame.AccessRefused) {
					allowed = append(allowed, r.name)
				}
			}
			equal(c, strings.Join(allowed, " "), row[3])
		}
		c.refused(a.named(frame.StreamStats, "more-0"), frame.NoStream)
	})
}

func TestRevocationEndsPublishersAndSubscriptions(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.api().PutUser("u", "")
		c.api().Permit("%2F", "u", "", "^s$", "^s$")
		c.AwaitConvergence()
		reader, writer := c.connectAs(a.node, "u"), c.connectAs(a.node, "u")
		c.ok(reader.Subscribe(0, "s", first, 9))
		c.ok(writer.DeclarePublisher(0, "", "s"))
		c.api().Permit("%2F", "u", "", "^s$", "")
		reader.expect("dropped s 6")
		writer.Publish(0, entries(1, "a")...)
		writer.expect("confirm 0 [1]")
		c.api().Permit("%2F", "u", "", "", "")
		writer.expect("dropped s 6")
		reader.expect()
		c.api().Must("DELETE", "/api/users/u", "")
		reader.expectEnd("user")
	})
}

func TestWebServiceDecidesLoginsAndPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := webtest.NewAuthService(t, webservice.Config{}, func(q webtest.Question) string {
			if q.About == "user" && q.Get("password") != webtest.Password || q.About == "resource" && q.Get("name") != "s" {
				return "deny"
			}
			return "allow"
		})
		c := start(t, service.Configure)
		root := c.connect(c.Leader())
		c.ok(errors.Join(root.Create("s"), root.Create("other")))
		_, err := c.dial(c.Followers()[0]).Open("remote", "wrong", "/")
		c.refused(err, frame.AuthenticationFailure)

		a := c.connectAs(c.Followers()[0], "remote")
		c.refused(a.DeclarePublisher(0, "", "other"), frame.AccessRefused)
		c.refused(a.Subscribe(0, "other", first, 1), frame.AccessRefused)
		c.ok(errors.Join(a.DeclarePublisher(0, "", "s"), a.Subscribe(0, "s", first, 0)))
		c.changeLeader()
		a.Publish(0, entries(1, "a")...)
		a.expect("confirm 0 [1]")
		a.Credit(0, 1)
		a.expect("chunk 0 at 0 [a]")
		a.StoreOffset("n", "s", 3)
		equal(c, a.query(frame.QueryOffset, "n"), 3)
		a.StoreOffset("n", "other", 3)
		a.expectEnd("ACCESS_REFUSED")
	})
}

func TestLimitsOfAVhostApply(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-connections", `{"value":1}`)
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-queues", `{"value":1}`)
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-messages", `{"value":2}`)
		_, err := c.dial(a.node).Open(webtest.Root, webtest.Password, "/")
		c.refused(err, frame.VhostAccessFailure)
		c.refused(a.Create("t"), frame.PreconditionFailed)
		c.ok(a.DeclarePublisher(0, "", "s"))
		a.Publish(0, entries(1, "a+b+c")...)
		a.Publish(0, entries(2, "a+b")...)
		a.expect("error 0 [1] 17", "confirm 0 [2]")
	})
}
