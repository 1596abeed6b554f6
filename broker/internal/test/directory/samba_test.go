//go:build clients

package directory

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

func TestSamba(t *testing.T) {
	s := startSamba(t)
	t.Run("names", s.testNames)
	t.Run("bind patterns", s.testBindPatterns)
	t.Run("primary group", s.testPrimaryGroup)
	t.Run("many groups", s.testManyGroups)
	t.Run("node", s.testNode)
	t.Run("wrong service password", s.testWrongServicePassword)
}

func expectName(t *testing.T, c *ldap.Client, typed, want string) {
	t.Helper()
	if user, err := login(t.Context(), c, typed, password); err != nil || user.Name != want {
		t.Errorf("%s: got %+v, %v, want %s", typed, user, err, want)
	}
}

var foreignNames = []string{`OTHER\alice`, "alice@other.example", "alice@sub.example.com", "alice@example.com.other",
	`OTHER\alice@example.com`, `EXAMPLE\alice@other.example`, `OTHER\EXAMPLE\alice`, `\alice`, "alice@", `EXAMPLE\`, "@example.com"}

func (s *samba) testNames(t *testing.T) {
	c := s.client(t)
	for typed, want := range map[string]string{"ALICE": "alice", "alice@example.com": "alice", `EXAMPLE\alice`: "alice",
		`example\jdoe`: "JDoe", "jdoe@Example.COM": "JDoe", "john@mail.example": "JDoe",
		"sam@mail.example": "sam"} {
		expectName(t, c, typed, want)
	}
	for _, name := range append(foreignNames, "WS1$", `EXAMPLE\WS1$`, "disabled", `EXAMPLE\ali*`) {
		expectRefused(t, c, name, password)
	}
	expectRefused(t, c, `EXAMPLE\alice`, "wrong")
}

func (s *samba) testBindPatterns(t *testing.T) {
	for _, pattern := range []string{"{username}", "{username}@example.com", `EXAMPLE\{username}`} {
		c := s.client(t, withoutService, func(c *server.LDAP) { c.UserDN = pattern })
		expectName(t, c, `EXAMPLE\jdoe`, "JDoe")
		expectName(t, c, "jdoe@example.com", "JDoe")
		for _, name := range foreignNames {
			expectRefused(t, c, name, password)
		}
	}
	unfiltered := func(c *server.LDAP) { c.UserDN, c.UserFilter = "{username}@example.com", "" }
	_, err := login(t.Context(), s.client(t, withoutService, unfiltered), "alice", password)
	if !errors.Is(err, ldap.ErrRefused) || !strings.Contains(err.Error(), "(uid={username})") {
		t.Errorf("got %v, want a refusal that names the filter", err)
	}
	expectName(t, s.client(t, withoutService, unfiltered, func(c *server.LDAP) { c.NameAttribute = "sAMAccountName" }), "alice", "alice")
}

func expectTags(t *testing.T, c *ldap.Client, name string, want ...string) {
	t.Helper()
	if user := expectLogin(t, c, name); user.Rights == nil || !slices.Equal(user.Rights.Tags, want) {
		t.Errorf("%s has %+v, want the tags %v", name, user.Rights, want)
	}
}

func byMemberOf(c *server.LDAP)  { c.GroupFilter, c.NestedGroups = "", false }
func withNesting(c *server.LDAP) { c.NestedGroups = true }

func (s *samba) testPrimaryGroup(t *testing.T) {
	expectTags(t, s.client(t), "sam", "management") // Domain Users is in Billing
	expectTags(t, s.client(t, byMemberOf, withNesting), "sam", "management")
	grant := func(c *server.LDAP) {
		c.GroupBase, c.Grants = domainDN, append(c.Grants, userDN("Domain Users")+" => tag:monitoring", userDN("Domain Guests")+" => tag:policymaker")
	}
	expectTags(t, s.client(t, grant), "sam", "management", "monitoring")
	expectTags(t, s.client(t, grant, byMemberOf, withNesting), "sam", "management", "monitoring")
	expectTags(t, s.client(t, grant, byMemberOf), "sam", "monitoring")
}

// slowLink delays each write without blocking the next, and counts the round trips that were made
// in sequence.
type slowLink struct {
	net.Conn
	mu      sync.Mutex
	waiting []byte
	trips   int
}

func (l *slowLink) Write(data []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting == nil {
		l.trips++
		time.AfterFunc(20*time.Millisecond, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			_, _ = l.Conn.Write(l.waiting)
			l.waiting = nil
		})
	}
	l.waiting = append(l.waiting, data...)
	return len(data), nil
}

func (s *samba) testManyGroups(t *testing.T) {
	for _, config := range []server.LDAP{s.config(t), s.config(t, byMemberOf, withNesting)} {
		link := new(slowLink)
		c, err := ldap.New(ldap.Config(config), func(_ context.Context, network, address string) (_ net.Conn, err error) {
			link.Conn, err = net.Dial(network, address)
			return link, err
		}, slog.New(slog.DiscardHandler))
		must(t, err)
		expectTags(t, c, "joiner", "administrator", "management")
		c.Close()
		if link.trips > manyGroups/2 {
			t.Errorf("with the filter %q, a login took %d round trips", config.GroupFilter, link.trips)
		}
	}
}

func serveWith(t *testing.T, settings server.LDAP) *nodetest.Process {
	config := nodetest.Loopback(t)
	config.LDAP, config.Cluster.SegmentBytes = settings, 1<<20
	node := nodetest.Serve(t, config)
	nodetest.Await(t, "the feature level", func() bool { return node.Broker().FeatureLevel() == fsm.MaxFeatureLevel() })
	return node
}

// call returns the status and the body of the answer to an HTTP request.
func call(t *testing.T, node *nodetest.Process, user, password, method, path, body string) string {
	request, err := http.NewRequest(method, "http://"+node.HTTPAddr()+path, strings.NewReader(body))
	must(t, err)
	request.SetBasicAuth(user, password)
	request.Header.Set("Content-Type", "application/json")
	r, err := http.DefaultClient.Do(request)
	must(t, err)
	defer r.Body.Close()
	answer, err := io.ReadAll(r.Body)
	must(t, err)
	return r.Status + " " + string(answer)
}

func expectPart(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("got %q, want %q", got, part)
	}
}

func (s *samba) testNode(t *testing.T) {
	node := serveWith(t, s.config(t))
	for _, name := range []string{"alice@example.com", `EXAMPLE\alice`, "ALICE"} {
		conn, err := amqp.DialConfig("amqp://"+node.AMQPAddr(), amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: name, Password: password}}})
		must(t, err)
		expectUserIDs(t, conn, map[string]bool{name: true, "alice": true, "JDoe": false})
		must(t, conn.Close())
	}
	const delegating = `{"password_hash":"","tags":"monitoring,ldap"}`
	expectPart(t, call(t, node, "alice", password, "PUT", "/api/users/jdoe@example.com", delegating), "201 Created")
	expectPart(t, call(t, node, "jdoe@example.com", password, "GET", "/api/whoami", ""), "401 Unauthorized")
	expectPart(t, call(t, node, "alice", password, "PUT", "/api/users/jdoe", delegating), "201 Created")
	expectPart(t, call(t, node, "jdoe@example.com", password, "GET", "/api/whoami", ""), "monitoring")
}

func (s *samba) testWrongServicePassword(t *testing.T) {
	node := serveWith(t, s.config(t, func(c *server.LDAP) { c.BindPassword = "mistyped" }))
	concurrently(10, func(i int) {
		expectPart(t, call(t, node, fmt.Sprint("user", i), password, "GET", "/api/whoami", ""), "503 Service")
	})
	expectPart(t, call(t, node, "guest", "guest", "GET", "/v1/problems", ""), "refuses the service account")
	found, err := s.admin.Search(&goldap.SearchRequest{BaseDN: userDN("warren"), Filter: "(badPwdCount=1)"})
	if err != nil || len(found.Entries) != 1 {
		t.Errorf("the directory has not counted exactly one wrong password: %v", err)
	}
	expectLogin(t, s.client(t), "alice")
}
