package access

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/protocol/native"
)

// pattern is a permission's text and its meaning, which is stated without a regular expression.
type pattern struct {
	text    string
	matches func(name string) bool
}

var (
	all     = pattern{".*", func(string) bool { return true }}
	nothing = pattern{"", func(string) bool { return false }}
	others  = prefixes(`^other\.`, "other.")
)

func prefixes(text string, list ...string) pattern {
	return pattern{text, func(name string) bool {
		return slices.ContainsFunc(list, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}}
}

func quote(name string) string {
	if name == generated {
		return regexp.QuoteMeta(name) + ".+"
	}
	return regexp.QuoteMeta(name)
}

func only(names ...string) pattern {
	if len(names) == 0 {
		return nothing
	}
	var quoted []string
	for _, name := range names {
		quoted = append(quoted, quote(name))
	}
	return pattern{"^(" + strings.Join(quoted, "|") + ")$", func(name string) bool { return slices.Contains(names, name) }}
}

func allBut(name string) pattern {
	return pattern{"^(?!" + quote(name) + "$)", func(other string) bool { return other != name }}
}

// profile is one column of the matrix: a user and the vhost that it connects to.
type profile struct {
	name     string
	user     string // "" for an anonymous client
	tags     []string
	patterns [3]pattern  // by permission
	topics   *[3]pattern // by permission, for all of restrictedExchanges; nil for no entries
	noEntry  bool        // the user has permissions only in another vhost
	noVhost  bool        // the connection names no vhost
}

// restrictedExchanges get a profile's topic permissions. They have no effect on "orders", which
// does not route by topic.
var restrictedExchanges = []string{"events", "later", "later.bytes", "orders"}

func uniform(p pattern) [3]pattern { return [3]pattern{p, p, p} }

func profiles() (list []profile) {
	add := func(p profile) {
		p.user = subject
		list = append(list, p)
	}
	for bits := range 8 {
		p := profile{patterns: uniform(nothing)}
		for i := range p.patterns {
			if bits>>i&1 == 1 {
				p.patterns[i] = all
			}
		}
		p.name = fmt.Sprintf("configure %q, write %q, read %q",
			p.patterns[configure].text, p.patterns[write].text, p.patterns[read].text)
		add(p)
	}
	add(profile{name: "other names only", patterns: uniform(others)})
	// A generated name is random and may contain any letters, so "gen-" makes it always match.
	add(profile{name: "unanchored", patterns: uniform(pattern{"e[wr]|gen-", func(name string) bool {
		return strings.Contains(name, "ew") || strings.Contains(name, "er") || strings.Contains(name, "gen-")
	}})})
	add(profile{name: "negative look-ahead", patterns: uniform(pattern{`^(?!amq\.).*`, func(name string) bool {
		return !strings.HasPrefix(name, "amq.")
	}})})
	add(profile{name: "positive look-ahead", patterns: uniform(pattern{`^(?=.*s$)[jo]`, func(name string) bool {
		return name == "jobs" || name == "orders"
	}})})
	add(profile{name: "some topics", patterns: uniform(all), topics: &[3]pattern{
		write: prefixes(`^(sent|{username})\.`, "sent.", subject+"."),
		read:  prefixes(`^(seen|{vhost})\.`, "seen.", home+"."),
	}})
	// The empty pattern stands for ^$, so it allows the empty key.
	add(profile{name: "no topics", patterns: uniform(all), topics: &[3]pattern{
		write: {"", func(key string) bool { return key == "" }}, read: nothing}})
	add(profile{name: "impersonator who may write", tags: []string{"impersonator"},
		patterns: [3]pattern{nothing, all, nothing}})
	add(profile{name: "two tags", tags: []string{"monitoring", "policymaker"}, patterns: uniform(others)})
	add(profile{name: "no entry", noEntry: true})
	add(profile{name: "no vhost", noVhost: true, patterns: uniform(all)})
	for _, tag := range []string{"management", "policymaker", "monitoring", "administrator", "impersonator", "unknown"} {
		add(profile{name: tag, tags: []string{tag}, patterns: uniform(nothing)})
		add(profile{name: tag + " without an entry", tags: []string{tag}, noEntry: true})
		add(profile{name: tag + " without a vhost", tags: []string{tag}, noVhost: true, patterns: uniform(all)})
	}
	return append(list,
		profile{name: "default user", user: defaultUser, tags: []string{"administrator"}, patterns: uniform(all)},
		profile{name: "anonymous", tags: []string{"administrator"}, patterns: uniform(all)})
}

// tightProfiles returns a profile with exactly the permissions that a request needs, and one for
// each of them that lacks nothing else. Together they show which names the broker checks.
func tightProfiles(r *request) (list []profile) {
	var names [3][]string
	for _, n := range r.needs {
		names[n.permission] = append(names[n.permission], n.name)
		p := profile{name: fmt.Sprintf("all but %v", n), user: subject, patterns: uniform(all)}
		p.patterns[n.permission] = allBut(n.name)
		list = append(list, p)
	}
	return append(list, profile{name: "only what is needed", user: subject,
		patterns: [3]pattern{only(names[configure]...), only(names[write]...), only(names[read]...)}})
}

// is reports whether the profile has a tag, or one that includes it.
func (p *profile) is(tag string) bool {
	has := func(tag string) bool { return slices.Contains(p.tags, tag) }
	switch tag {
	case "":
		return true
	case "impersonator":
		return has(tag)
	case "management":
		return has(tag) || p.is("policymaker") || p.is("monitoring")
	}
	return has(tag) || has("administrator")
}

func (p *profile) vhost() string {
	if p.noVhost {
		return ""
	}
	return home
}

// connects reports whether the profile may open a native session.
func (p *profile) connects() bool { return !p.noEntry && (!p.noVhost || p.is("management")) }

// expects returns the code that a request must get.
func (p *profile) expects(r *request) native.Code {
	lacks := func(n need) bool { return p.noVhost || !p.patterns[n.permission].matches(n.name) }
	lacksTopic := func(n need) bool { return p.topics != nil && !p.topics[n.permission].matches(n.name) }
	switch {
	case !p.is(r.tag), slices.ContainsFunc(r.needs, lacks), slices.ContainsFunc(r.topics, lacksTopic):
		return native.AccessRefused
	case r.userID != "" && r.userID != p.user && !p.is("impersonator"):
		return native.PreconditionFailed
	case r.needsVhost && p.noVhost:
		return native.NotFound
	}
	return r.refusal
}

func (p *profile) permission() native.Frame {
	if p.noEntry {
		return permitAll("foreign", subject)
	}
	return permit(p.patterns[configure].text, p.patterns[write].text, p.patterns[read].text)
}

// install creates the subject anew, with the profile's rights. For the default user and anonymous
// clients the subject exists only as a target of requests.
func (c *testCluster) install(p *profile) {
	c.t.Helper()
	c.administer(putUser(subject), &native.UserDelete{Name: subject}, putUser(subject, p.tags...), p.permission())
	if p.topics != nil {
		for _, exchange := range restrictedExchanges {
			c.administer(&native.TopicPermissionPut{Vhost: home, User: subject, Exchange: exchange,
				Write: p.topics[write].text, Read: p.topics[read].text})
		}
	}
}
