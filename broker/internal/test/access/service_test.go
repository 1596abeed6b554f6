package access

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// decide answers as a web service that gives the subject the rights of the current profile.
func (c *testCluster) decide(q webtest.Question) string {
	p, allowed := c.served.Load(), true
	right := map[string]permission{"configure": configure, "write": write, "read": read}[q.Get("permission")]
	name := q.Get("name")
	if strings.HasPrefix(name, generated) {
		name = generated
	}
	switch {
	case q.About == "user" && q.Get("password") != password:
		allowed = false
	case q.Get("username") != subject:
		return "allow administrator"
	case q.About == "user":
		return "allow " + strings.Join(p.tags, " ")
	case q.About == "vhost":
		allowed = (q.Get("vhost") == home) != p.noEntry
	case q.About == "resource":
		allowed = p.patterns[right].matches(name)
	case p.topics != nil && slices.Contains(restrictedExchanges, name):
		allowed = p.topics[right].matches(q.Get("routing_key"))
	}
	if allowed {
		return "allow"
	}
	return "deny"
}

// The service checks every password. The stored user with the subject's name has all rights, which
// must not count.
func TestMatrixWithWebService(t *testing.T) {
	t.Parallel()
	for name, connect := range map[string]func(*testCluster, *profile) (client, outcome){
		"native": func(c *testCluster, p *profile) (client, outcome) { return c.tryNative(subject, p.vhost()) },
		"AMQP":   func(c *testCluster, _ *profile) (client, outcome) { return c.tryAMQP(c.follower(), subject, home) },
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				c.administer(putUser(subject, "administrator", "impersonator"), permitAll(home, subject))
				rows := requests()
				for _, p := range profiles() {
					if p.user != subject || p.noVhost && name == "AMQP" {
						continue
					}
					c.served.Store(&p)
					if conn, o := connect(c, &p); admitted(t, &p, o) {
						c.check(&p, conn, rows...)
					}
				}
			}, func(c *testCluster) {
				c.service = webtest.NewAuthService(c.t, webservice.Config{Only: true, CacheTime: time.Microsecond}, c.decide)
			})
		})
	}
}
