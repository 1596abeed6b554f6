package webservice

import (
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

// The tests of whole questions are in broker/internal/test/directory.

func FuzzParseAnswer(f *testing.F) {
	for _, body := range []string{"allow", "ALLOW a  b\n", "allowed", "deny why", "", "\ufeffdeny"} {
		f.Add(200, body)
	}
	f.Fuzz(func(t *testing.T, status int, body string) {
		a, err := parseAnswer(status, body, strings.Clone)
		words := strings.Fields(strings.TrimPrefix(body, "\ufeff"))
		want := (status == 200 || status == 201) && len(body) <= maxAnswerBytes && len(words) > 0 && strings.ToLower(words[0]) == "allow"
		if allows := err == nil && a.denial == nil; allows != want {
			t.Errorf("status %d with %q: allows is %v", status, body, allows)
		}
	})
}

func TestFloodEvictsItsOwnAnswers(t *testing.T) {
	c := newCache()
	keyOf := func(user string, i int) []byte {
		return c.keyOf(nil, aboutTopic, []string{"", user, "", fmt.Sprint(i)})
	}
	for i := range 1000 {
		c.put(keyOf("quiet", i), fmt.Sprint("quiet", i/10), answer{}, time.Hour)
	}
	for i := range maxCached + 20000 {
		c.put(keyOf("flood", i), "flood", answer{}, time.Hour)
	}
	if len(c.entries) != maxCached {
		t.Errorf("the cache has %d entries, want %d", len(c.entries), maxCached)
	}
	for i := range 1000 {
		if _, ok := c.get(keyOf("quiet", i)); !ok {
			t.Fatalf("answer %d of the other users was evicted", i)
		}
	}
}

func TestKeysAreShortDistinctAndHidePasswords(t *testing.T) {
	c, long, seen := newCache(), strings.Repeat("x", 1000), map[string]bool{}
	for s := range subjects + 1 {
		for _, values := range [][2]string{{"ab", "c"}, {"a", "bc"}, {"abc", ""}, {long, "a"}, {long, "b"}, {"a", "password"}} {
			key := string(c.keyOf(nil, s, []string{"", values[0], "", values[1]}))
			if seen[key] || len(key) > maxKeyBytes || s == aboutUser && strings.Contains(key, "password") {
				t.Errorf("subject %d with %.10q has the key %q", s, values, key)
			}
			seen[key] = true
		}
	}
}

func withURL(url string) Config {
	return Config{UserURL: url, VhostURL: url, ResourceURL: url, TopicURL: url}
}

func TestURLsAreCheckedWithoutQuotingThem(t *testing.T) {
	for url, want := range map[string]string{
		"https://auth.example/secret": "", "HTTP://LocalHost:8000/secret": "", "http://[::1]/secret?secret": "",
		"": "is required", "auth.example/secret": "must be a URL", "https://secret:port": "must be a URL",
		"ftp://auth.example/secret": "must be a URL", "http://auth.example/secret": "--auth-http-allow-plain",
		"http://localhost.example/secret": "--auth-http-allow-plain",
	} {
		problems := withURL(url).Problems()
		if got := fmt.Sprint(problems); (problems == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%q: got %s, want %q", url, got, want)
		}
	}
}

func TestRedirectsKeepPasswordsOnTheirHostAndEncrypted(t *testing.T) {
	for _, c := range []struct{ from, location, want string }{
		{"http://auth/user", "https://AUTH:8443/user", "https://AUTH:8443/user"},
		{"https://auth/user", "user/", "https://auth/user/"},
		{"https://auth/user", "http://auth/user", "from HTTPS to HTTP"},
		{"https://auth/user", "//auth@other/user", "another host"},
		{"https://auth/user", "ftp://auth/user", "invalid URL"},
		{"https://auth/user", "", "invalid URL"},
	} {
		from, _ := url.Parse(c.from)
		if got := fmt.Sprint(follow(from, c.location)); !strings.Contains(got, c.want) {
			t.Errorf("from %s to %q: got %s, want %s", c.from, c.location, got, c.want)
		}
	}
}

func TestServiceAndNodeVerifyEachOther(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "allow")
	}))
	service.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	service.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "service").TLS},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool()}
	service.StartTLS()
	defer service.Close()
	files := ca.Write(t, ca.Issue(t, "node"))
	for name, c := range map[string]struct {
		ca, cert, key string
		allowed       bool
	}{
		"both certificates":     {files.CA, files.Cert, files.Key, true},
		"no client certificate": {ca: files.CA},
		"unknown CA":            {cert: files.Cert, key: files.Key},
	} {
		config := withURL(service.URL)
		config.CAFile, config.CertFile, config.KeyFile, config.Timeout = c.ca, c.cert, c.key, time.Minute
		client, err := New(config, new(net.Dialer).DialContext, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client.Login(t.Context(), Attempt{Name: "ann"}); (err == nil) != c.allowed {
			t.Errorf("%s: got the error %v", name, err)
		}
		client.Close()
	}
}
