package management_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/management"
)

// persona is a user with one tag and one kind of permission entry.
type persona struct {
	tag, kind string
	vhost     string // where the user has an entry; "" for nowhere
	rights    string // the initials of the permissions that the entry grants
}

func personas() (list []persona) {
	for _, tag := range []string{"", "management", "policymaker", "monitoring", "administrator"} {
		list = append(list, persona{tag, "none", "vhome", ""}, persona{tag, "configure", "vhome", "c"},
			persona{tag, "write", "vhome", "w"}, persona{tag, "read", "vhome", "r"},
			persona{tag, "write-read", "vhome", "wr"}, persona{tag, "all", "vhome", "cwr"},
			persona{tag, "other-vhost", "vother", "cwr"}, persona{tag, "no-entry", "", ""})
	}
	return append(list, persona{"impersonator", "all", "vhome", "cwr"})
}

func (p persona) name() string { return "user." + p.tag + "." + p.kind + "." }

func (p persona) pattern(right string) string {
	if strings.Contains(p.rights, right) {
		return "^(vhome-|vother-|amq.default$|aliveness-test$|amq.topic$|mqtt-subscription-vhome-)"
	}
	return ""
}

// rule reports whether a persona may make a request that concerns the vhost vhome.
type rule func(persona) bool

func tagged(p persona) bool       { return p.tag != "" && p.tag != "impersonator" }
func administers(p persona) bool  { return p.tag == "administrator" }
func monitors(p persona) bool     { return p.tag == "monitoring" || administers(p) }
func seesContents(p persona) bool { return tagged(p) && p.vhost == "vhome" || administers(p) }
func seesVhost(p persona) bool    { return seesContents(p) || monitors(p) }
func makesPolicies(p persona) bool {
	return p.tag == "policymaker" && p.vhost == "vhome" || administers(p)
}

// may requires permissions, which even the administrator tag does not replace.
func may(rights string) rule {
	return func(p persona) bool {
		return tagged(p) && p.vhost == "vhome" && strings.Trim(rights, p.rights) == ""
	}
}

// hidden returns the texts that a response to the persona must not contain.
func (p persona) hidden(e *entry) (texts []string) {
	if administers(p) {
		return nil
	}
	texts = []string{"bystander", "user.", webtest.Root, webtest.Hash}
	if !monitors(p) {
		texts = append(texts, "stranger", "n1:5680", "n2:5680", "n3:5680")
	}
	// A consumer, which the monitoring tag shows, names its queue.
	listsConsumers := strings.HasPrefix(e.path, "consumers") || strings.HasPrefix(e.path, "channels/")
	for _, vhost := range []string{"vhome", "vother", "vsecret"} {
		switch {
		case tagged(p) && p.vhost == vhost:
		case !monitors(p):
			texts = append(texts, vhost)
		case !listsConsumers:
			texts = append(texts, vhost+"-")
		}
	}
	return texts
}

// matrix is a world with three vhosts, in each of which the user "stranger" has a connection.
type matrix struct {
	*world
	strangers map[string]*broker.Session // by vhost
	trashID   string                     // of the newest entry; see purgeOne
}

func newMatrix(w *world) *matrix {
	m := &matrix{world: w, strangers: map[string]*broker.Session{}}
	for _, v := range []string{"vhome", "vother", "vsecret"} {
		for _, path := range []string{"vhosts/V", "queues/V/V-q", "queues/V/V-held", "queues/V/V-moved",
			"exchanges/V/V-x", "exchanges/V/V-y"} {
			m.root.Must("PUT", "/api/"+strings.ReplaceAll(path, "V", v), "")
		}
		m.root.Must("POST", "/api/"+strings.ReplaceAll(queueBinding, "vhome", v), "")
		m.root.Must("POST", "/api/"+strings.ReplaceAll(exchangeBinding, "vhome", v), "")
		m.root.Must("PUT", "/api/policies/"+v+"/"+v+"-p", policyBody)
		m.root.Must("PUT", "/api/operator-policies/"+v+"/"+v+"-p", policyBody)
		m.root.Must("PUT", "/api/vhost-limits/"+v+"/max-queues", limitBody)
		m.publish(v, v+"-held")
		m.strangers[v] = nil
	}
	m.root.PutUser("bystander", "")
	m.root.Permit("vsecret", "bystander", "", "", "")
	m.root.Must("PUT", "/api/topic-permissions/vsecret/bystander", topicBody)
	m.root.Must("PUT", "/api/user-limits/bystander/max-channels", limitBody)
	for _, p := range personas() {
		m.root.PutUser(p.name(), p.tag)
		if p.vhost != "" {
			m.root.Permit(p.vhost, p.name(), p.pattern("c"), p.pattern("w"), p.pattern("r"))
		}
	}
	m.reconnect()
	m.t.Cleanup(func() {
		for _, s := range m.strangers {
			s.Close()
		}
	})
	return m
}

// reconnect replaces the stranger's connections that have ended.
func (m *matrix) reconnect() {
	for vhost, s := range m.strangers {
		if s != nil && !hasEnded(s) {
			continue
		}
		if s != nil {
			s.Close()
			m.check(s.Settled(m.t.Context()))
		}
		peer := "strangerhost"
		if vhost != "vhome" {
			peer += "2" + vhost[1:3]
		}
		m.strangers[vhost] = m.occupy("stranger", peer, vhost)
	}
}

// activity differs after any change: it counts the commands written to the log, the deliveries and
// the connections that have ended.
type activity struct{ commands, deliveries, ended uint64 }

func (m *matrix) activity() activity {
	synctest.Wait()
	stats := m.leader.Broker().Stats()
	a := activity{commands: stats.Commands, deliveries: stats.Deliveries}
	for _, s := range m.strangers {
		if hasEnded(s) {
			a.ended++
		}
	}
	return a
}

// try sends an entry's request as a persona and checks the outcome.
func (m *matrix) try(via string, client webtest.Client, p persona, e *entry) {
	method, _, _ := strings.Cut(e.route, " ")
	before := m.activity()
	got := client.As(p.name()).Do(method, "/api/"+strings.Replace(e.path, trashID, m.trashID, 1), e.body)
	changed := m.activity() != before
	fail := func(problem string, detail any) {
		m.t.Errorf("%s %s as %s via the %s: %s %v; response: %d %.300s",
			method, e.path, p.name(), via, problem, detail, got.Status, got.Body)
	}
	want, allowed := 401, e.allowed(p)
	if allowed {
		want = e.status
	} else if tagged(p) {
		want = cmp.Or(e.refusal, 401)
	}
	if got.Status != want {
		fail("want status", want)
	}
	if allowed && !strings.Contains(got.Body, e.shows) {
		fail("the response lacks", e.shows)
	}
	if changed != (allowed && e.prepare != nil && !e.unlogged) {
		fail("the state changed:", changed)
	}
	others := strings.ReplaceAll(got.Body, p.name(), "")
	for _, text := range p.hidden(e) {
		if strings.Contains(others, text) {
			fail("the response reveals", text)
		}
	}
	if changed && e.prepare != nil {
		e.prepare(m)
	}
}

func TestMatrixCoversEveryRoute(t *testing.T) {
	routes := management.Routes()
	for _, route := range routes {
		if !slices.ContainsFunc(entries, func(e entry) bool { return e.route == route }) {
			t.Errorf("the route %q has no entry in the matrix", route)
		}
	}
	for _, e := range entries {
		method, _, _ := strings.Cut(e.route, " ")
		if got := management.RouteOf(method, "/api/"+e.path); got != e.route {
			t.Errorf("the entry for %q reaches the route %q", e.route, got)
		}
	}
}

func TestMatrix(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := newMatrix(w)
		for i := range entries {
			e := &entries[i]
			if e.prepare != nil {
				e.prepare(m)
			}
			for _, p := range personas() {
				m.try("leader", m.direct, p, e)
				m.try("follower", m.relayed, p, e)
			}
			method, _, _ := strings.Cut(e.route, " ")
			before := m.activity()
			m.direct.Expect(method, "/api/"+e.path, e.body, 401, "Login failed")
			m.relayed.Expect(method, "/api/"+e.path, e.body, 401, "Login failed")
			if m.activity() != before {
				t.Errorf("%s changed the state without a login", e.route)
			}
			if t.Failed() {
				return // later entries would repeat the failure
			}
		}
	}, nodetest.WithMQTT)
}

// The matrix checks that lists hide enough. This test checks that they do not hide too much.
func TestListsShowWhatTheUserMaySee(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) { newMatrix(w).checkLists() })
}

func (m *matrix) checkLists() {
	for _, c := range []struct {
		path, text string
		sees       rule
	}{
		{"vhosts", `"name":"vhome"`, seesVhost},
		{"vhosts?columns=name,messages,messages_unacknowledged",
			`"messages":1,"messages_unacknowledged":1,"name":"vsecret"`, monitors},
		{"vhost-limits", "vhome", seesVhost},
		{"user-limits", "bystander", administers},
		{"user-limits/bystander", "max-channels", administers},
		{"queues", "vhome-q", seesContents},
		{"queues", "vsecret-q", administers},
		{"queues", `"owner_pid_details":{"name":"strangerhost:1`,
			func(p persona) bool { return monitors(p) && seesContents(p) }},
		{"queues/vhome/vhome-held", "tag-strangerhost", func(p persona) bool { return monitors(p) && seesContents(p) }},
		{"queues/vhome/vhome-held/messages", "strangerhost:1", func(p persona) bool { return monitors(p) && may("r")(p) }},
		{"exchanges", "vhome-x", seesContents},
		{"bindings", "vhome-x", seesContents},
		{"policies", "vhome-p", seesContents},
		{"operator-policies", "vhome-p", seesContents},
		{"connections", "strangerhost:1", monitors},
		{"channels", "strangerhost:1", monitors},
		{"consumers", "tag-strangerhost", monitors},
		{"overview", `{"channels":3,"connections":3,"consumers":3,"exchanges":35,"queues":12}`, monitors},
		{"overview", `{"channels":0,"connections":0,"consumers":0,"exchanges":9,"queues":4}`,
			func(p persona) bool { return tagged(p) && !monitors(p) && p.vhost != "" }},
		{"overview", `"publish":`, monitors},
	} {
		for _, p := range personas() {
			got := m.relayed.As(p.name()).Do("GET", "/api/"+c.path, "")
			if strings.Contains(got.Body, c.text) != c.sees(p) {
				m.t.Errorf("%s as %s: want %s to be shown: %v; got %.600s", c.path, p.name(), c.text, c.sees(p), got.Body)
			}
		}
	}
}
