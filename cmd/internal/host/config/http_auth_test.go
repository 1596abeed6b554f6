package config

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

// serviceFlags returns the four URLs below base, followed by the space-separated flags.
func serviceFlags(base, more string) (flags []string) {
	for _, subject := range []string{"user", "vhost", "resource", "topic"} {
		flags = append(flags, "--auth-http-"+subject+"-url= "+base+subject+"\n")
	}
	return append(flags, strings.Fields(more)...)
}

func TestHTTPAuthSettings(t *testing.T) {
	if got := parseValid(t).Config(nil, "v").HTTPAuth; got != (server.HTTPAuth{}) {
		t.Errorf("without settings, got %+v", got)
	}
	want := server.HTTPAuth{UserURL: "https://a/user", VhostURL: "https://a/vhost", ResourceURL: "https://a/resource",
		TopicURL: "https://a/topic", Timeout: 5 * time.Second, CacheTime: time.Minute}
	if got := parseValid(t, serviceFlags("https://a/", "")...).Config(nil, "v").HTTPAuth; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	t.Setenv("WARREN_AUTH_HTTP_METHOD", "GET ")
	s := parseValid(t, serviceFlags("https://a/", "--auth-http-timeout=15s --auth-http-cache-time=0 --auth-http-ca=a "+
		"--auth-http-cert=b --auth-http-key=c --auth-http-allow-plain --auth-http-only")...)
	want.Get, want.Timeout, want.CacheTime, want.AllowPlain, want.Only = true, 15*time.Second, 0, true, true
	want.CAFile, want.CertFile, want.KeyFile = "a", "b", "c"
	if got := s.Config(nil, "v").HTTPAuth; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if hints := s.Hints("a", "b", "", "c"); strings.Contains(hints, "Login") {
		t.Errorf("the hints name the default user, who cannot log in:\n%s", hints)
	}
}

func TestHTTPAuthProblems(t *testing.T) {
	const valid = "https://u:hidden@a/hidden?hidden="
	for _, c := range []struct {
		flags []string
		want  string
	}{
		{[]string{"--auth-http-only"}, "--auth-http-user-url: is required"},
		{serviceFlags(valid, "--auth-http-topic-url="), "--auth-http-topic-url: is required"},
		{serviceFlags("http://a/hidden/", ""), "--auth-http-allow-plain"},
		{serviceFlags("a/hidden/", ""), "must be a URL"},
		{serviceFlags("https://a:hidden/", ""), "must be a URL"},
		{serviceFlags(valid, "--auth-http-method=put"), "must be one of post, get"},
		{serviceFlags(valid, "--auth-http-timeout=0"), "below the minimum"},
		{serviceFlags(valid, "--auth-http-cert=a"), "together with --auth-http-key"},
		{append(serviceFlags(valid, ""), "--auth-http-key=-----BEGIN PRIVATE KEY-----\nhidden"), "not its contents"},
		{serviceFlags(valid, "--ldap-servers=ldaps://a --ldap-user-base=dc=x"), "cannot be combined with --ldap-servers"},
	} {
		got := strings.Join(parse(t, c.flags...).Problems(), "\n")
		if !strings.Contains(got, c.want) || strings.Contains(got, "hidden") {
			t.Errorf("%q: got %q, want %q", c.flags, got, c.want)
		}
	}
}

func TestOnlyAnExplicitSettingLetsAnonymousClientsBypassTheService(t *testing.T) {
	for flags, want := range map[string]string{"": "none", "--anonymous-default=any": "none", "--bind=0.0.0.0": "none",
		"--anonymous=loopback": "loopback"} {
		if got := parseValid(t, serviceFlags("http://localhost/", flags)...).Config(nil, "v").Broker.Anonymous; got != want {
			t.Errorf("%q: got %q, want %q", flags, got, want)
		}
	}
}

func TestMistakesDoNotRevealServiceURLs(t *testing.T) {
	const address = "https://a/hidden"
	t.Setenv("WARREN_AUTH_HTTP_USER_URL", address+"2")
	t.Setenv("WARREN_AUTH_HTTP_URL", address)
	for name, text := range map[string]string{
		"overridden.toml": "auth-http-user-url = '" + address + "'",
		"unquoted.toml":   "auth-http-user-url = " + address,
		"misspelt.toml":   "auth-http-user-path = '" + address + "'",
		"list.yaml":       "auth-http-user-url: ['" + address + "']",
		"nospace.yaml":    "timing: fast\nauth-http-user-url:" + address + ":",
	} {
		s := parse(t, "--config", write(t, name, text))
		if got := strings.Join(append(s.Problems(), s.Warnings()...), "\n"); !strings.Contains(got, name) || strings.Contains(got, "hidden") {
			t.Errorf("%s: got %q", name, got)
		}
	}
	err := WithoutPassword(errors.New("unexpected argument "+address), []string{"--auth-http-user-url", "=", address})
	if strings.Contains(err.Error(), "hidden") {
		t.Errorf("got %q", err)
	}
}
