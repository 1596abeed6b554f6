package oauth

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func withScopes(t testing.TB, variables claims, scopes ...string) *Token {
	t.Helper()
	token := &Token{}
	noError(t, token.addScopes(scopes, "", variables))
	return token
}

func TestScopeMatching(t *testing.T) {
	variables := claims{"sub": "bob", "odd": "*/%41{sub}", "empty": "", "number": 1.0, "vhost": "claimed",
		"long": strings.Repeat("x", 200)}
	for _, c := range []struct {
		scope, vhost, name string
		want               bool
	}{
		{"read:*/*", "/", "q", true},
		{"read:*/*", "/", "", true},
		{"write:*/*", "/", "q", false},
		{"READ:*/*", "/", "q", false},
		{"read:%2F/q", "/", "q", true},
		{"read:%2f/q", "/", "qq", false},
		{"read:v/q", "vv", "q", false},
		{"read:v/q/key", "v", "q", true},
		{"read:v/a.b", "v", "axb", false},
		{"read:v/a:b", "v", "a:b", true},
		{"read:v/a*a", "v", "a", false},
		{"read:v/*ab", "v", "abab", true},
		{"read:v/%2A", "v", "q", false},
		{"read:v/%2A", "v", "*", true},
		{"read:v/a+b%2B", "v", "a b+", true},
		{"read:v/%zz*", "v", "%zz", false},
		{"read:*", "v", "q", false},
		{"read:*/*/*/*", "v", "q", false},
		{"read:*/{vhost}-{sub}-*", "v", "v-bob-1", true},
		{"read:*/{vhost}-{sub}-*", "w", "v-bob-1", false},
		{"read:*/{vhost}", "v", "claimed", false},
		{"read:*/{vhost}", "*", "q", false},
		{"read:{sub}/*", "bob", "q", true},
		{"read:*/{odd}", "v", "*/%41{sub}", true},
		{"read:*/{odd}", "v", "x/%41{sub}", false},
		{"read:*/%7Bsub}", "v", "{sub}", true},
		{"read:*/a{b", "v", "a{b", true},
		{"read:*/{missing}*", "v", "q", false},
		{"read:*/{empty}*", "v", "q", false},
		{"read:*/{number}*", "v", "1", false},
		{"read:*/{long}{long}", "v", strings.Repeat("x", 400), false},
	} {
		if got := withScopes(t, variables, c.scope).Allows("read", c.vhost, c.name); got != c.want {
			t.Errorf("%s on %q in %q: got %v", c.scope, c.name, c.vhost, got)
		}
	}
}

func TestTopicsNeedARoutingKeyPattern(t *testing.T) {
	token := withScopes(t, claims{"sub": "bob"}, "read:v/*", "write:v/events/{sub}.*", "write:v/blank/")
	for _, c := range []struct {
		permission, vhost, exchange, key string
		want                             bool
	}{
		{"write", "v", "events", "bob.a.b", true},
		{"write", "v", "events", "eve.a", false},
		{"write", "v", "other", "bob.a", false},
		{"write", "w", "events", "bob.a", false},
		{"read", "v", "events", "bob.a", false},
		{"read", "v", "events", "", false},
		{"write", "v", "blank", "", true},
	} {
		if got := token.AllowsTopic(c.permission, c.vhost, c.exchange, c.key); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestTagsGrantNoVhost(t *testing.T) {
	token := withScopes(t, nil, "tag:administrator", "tag:", "tag:a\nb", "tag:administrator", "tag:x", "write:p*/q")
	if !slices.Equal(token.Tags, []string{"administrator", "x"}) || token.HasVhost("/") || !token.HasVhost("prod") {
		t.Errorf("%+v", token)
	}
}

func TestScopeLimitCountsOnlyThisClustersScopes(t *testing.T) {
	var scopes []string
	for i := range maxScopes {
		scope := fmt.Sprintf("read:v/%d", i)
		scopes = append(scopes, "mq."+scope, "mq."+scope, "other."+scope)
	}
	if err := new(Token).addScopes(scopes, "mq.", nil); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	if err := new(Token).addScopes(append(scopes, "mq.tag:x"), "mq.", nil); !errors.Is(err, ErrTooManyScopes) {
		t.Errorf("above the limit: %v", err)
	}
}

func TestWildcardsAgreeWithRegexp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(parts ...string) (s string) {
		for range random.IntN(7) {
			s += parts[random.IntN(len(parts))]
		}
		return s
	}
	for range 5000 {
		source, subject := text("a", "b", "*", "{vhost}"), text("a", "b")
		want := regexp.MustCompile("^" + strings.NewReplacer("*", ".*", "{vhost}", "ab").Replace(source) + "$").MatchString(subject)
		if p, ok := parsePattern(source, nil); !ok || p.match(subject, "ab") != want {
			t.Fatalf("%q on %q: want %v", source, subject, want)
		}
	}
}

func FuzzScope(f *testing.F) {
	for _, scope := range []string{"read:*/*", "write:%2F/{vhost}*{sub}/a*b", "tag:x", "configure:{/%}", "read:a+b/{}"} {
		f.Add(scope, "a*b")
	}
	f.Fuzz(func(t *testing.T, scope, name string) {
		token := withScopes(t, claims{"sub": name}, scope)
		for _, permission := range []string{"configure", "write", "read"} {
			allowed := token.Allows(permission, name, name)
			if allowed && (!strings.HasPrefix(scope, permission+":") || !token.HasVhost(name)) ||
				!allowed && token.AllowsTopic(permission, name, name, name) {
				t.Fatalf("%q is inconsistent for %s on %q", scope, permission, name)
			}
		}
		if name == "" || len(name) > maxPatternBytes {
			return
		}
		for _, literal := range []string{url.QueryEscape(name), "{sub}", "{vhost}"} {
			token := withScopes(t, claims{"sub": name}, "read:*/"+literal)
			if !token.Allows("read", name, name) || token.Allows("read", name, scope) != (scope == name) {
				t.Fatalf("%s does not match exactly %q", literal, name)
			}
		}
	})
}

func BenchmarkAllowsTopic(b *testing.B) {
	token := withScopes(b, claims{"sub": "bob"}, "configure:*/*", "read:*/*/*", "write:prod/events-*/{sub}.*")
	for b.Loop() {
		token.AllowsTopic("write", "prod", "events-eu", "bob.created")
	}
}
