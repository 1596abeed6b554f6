package oauth

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
)

func TestCheckURL(t *testing.T) {
	for text, want := range map[string]bool{
		"https://id.example/a?b": true, "HTTPS://id.example": true, "http://localhost:8080": true,
		"http://127.0.0.2": true, "http://[::1]:1": true,
		"": false, "id.example": false, "https://": false, "https://:1": false, "ftp://localhost": false,
		"http://id.example": false, "http://localhost.example": false, "http://127.0.0.1.example": false,
		"http://localhost@id.example": false, "https://a:b@id.example": false, "https://id.example/\n": false,
	} {
		if err := CheckURL(text); (err == nil) != want {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestJWKSURLReplacesDiscovery(t *testing.T) {
	issuer := oauthtest.New(t)
	v := newVerifier(t, Config{Issuer: "not a URL", JWKSURL: issuer.JWKSURL, Audience: oauthtest.Audience})
	expect(t, v, changed(issuer, oauthtest.Claims{"iss": "not a URL"}), nil)
	expect(t, v, issuer.Token("bob"), ErrIssuer)
}

func TestCAFile(t *testing.T) {
	issuer := oauthtest.NewTLS(t)
	config := configFor(issuer)
	text, err := os.ReadFile(issuer.CAFile)
	noError(t, err)
	config.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	if _, err := New(config); err == nil || !strings.Contains(err.Error(), config.CAFile) {
		t.Errorf("missing file: %v", err)
	}
	write := func(content string) {
		noError(t, os.WriteFile(config.CAFile, []byte(content), 0o600))
	}
	write("text")
	if _, err := New(config); err == nil || !strings.Contains(err.Error(), "no PEM certificate") {
		t.Errorf("not PEM: %v", err)
	}
	write("\uFEFF" + strings.ReplaceAll(string(text), "\n", "\r\n"))
	expect(t, newVerifier(t, config), issuer.Token("bob"), nil)
	config.CAFile = ""
	expectLogged(t, config, issuer, "certificate")
}

// expectLogged checks that verification is unavailable and that one short log line has the cause.
func expectLogged(t *testing.T, config Config, issuer *oauthtest.Issuer, cause string) {
	t.Helper()
	var log bytes.Buffer
	config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	expect(t, newVerifier(t, config), changed(issuer, oauthtest.Claims{"iss": config.Issuer}), ErrUnavailable)
	if text := log.String(); !strings.Contains(text, cause) || strings.Count(text, "\n") != 1 || len(text) > 2000 {
		t.Errorf("logged %.3000q, want %q", text, cause)
	}
}

func TestBadResponses(t *testing.T) {
	const discovery = `{"issuer":"SELF","jwks_uri":"SELF/keys"}`
	plain, secure := oauthtest.New(t), oauthtest.NewTLS(t)
	for _, c := range []struct{ name, discovery, keys, cause string }{
		{"login page", "<html>", "", "check --oauth-issuer"},
		{"no jwks_uri", `{"issuer":"SELF"}`, "", "--oauth-jwks-url"},
		{"long error page", "404" + strings.Repeat("<p>\n", 10000), "", "404"},
		{"large discovery", strings.Repeat(" ", maxResponseBytes+1), "", "larger than"},
		{"plain jwks_uri", `{"issuer":"SELF","jwks_uri":"` + plain.JWKSURL + `"}`, "", "must use https"},
		{"plain redirect", discovery, "302" + plain.JWKSURL, "must use https"},
		{"redirect loop", discovery, "302SELF/keys", "redirects"},
		{"no keys", discovery, "404", "status 404"},
		{"not a set", discovery, "{}", "not a JWK set"},
		{"large set", discovery, strings.Repeat(" ", maxResponseBytes+1), "larger than"},
		{"many keys", discovery, `{"keys":[` + strings.Repeat("{},", maxKeys) + "{}]}", "more than 100 keys"},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body := c.discovery
				if r.URL.Path == "/keys" {
					body = c.keys
				}
				body = strings.ReplaceAll(body, "SELF", "https://"+r.Host)
				if location, ok := strings.CutPrefix(body, "302"); ok {
					http.Redirect(w, r, location, http.StatusFound)
				} else if strings.HasPrefix(body, "404") {
					http.Error(w, body, http.StatusNotFound)
				} else {
					fmt.Fprint(w, body)
				}
			}))
			defer server.Close()
			// All httptest servers have the same certificate.
			expectLogged(t, Config{Issuer: server.URL, Audience: oauthtest.Audience, CAFile: secure.CAFile}, plain, c.cause)
		})
	}
	if plain.Fetches() != 0 {
		t.Error("keys were fetched without TLS")
	}
}

func TestAbandonedFetchClosesItsConnection(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		noError(t, err)
		defer listener.Close()
		f, err := newFetcher(Config{Issuer: scheme + "://" + listener.Addr().String()})
		noError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		result := make(chan error, 1)
		go func() { _, err := f.fetch(ctx); result <- err }()
		conn, err := listener.Accept()
		noError(t, err)
		defer conn.Close()
		_, _ = conn.Read(make([]byte, 1))
		cancel()
		if err := <-result; err == nil {
			t.Errorf("%s: the fetch succeeded", scheme)
		}
		_, _ = io.Copy(io.Discard, conn) // returns once the fetcher has closed the connection
	}
}

func FuzzParseKeys(f *testing.F) {
	public := oauthtest.NewKey(f)
	text, err := public.Public().MarshalJSON()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(`{"keys":[` + string(text) + `,{"kty":"oct","k":"AAAA"},{"kty":"future"},{"kty":"RSA","n":"AQ","e":"AQ"},null]}`)
	f.Add("-----BEGIN PUBLIC KEY-----\nMAA=\n-----END PUBLIC KEY-----")
	f.Fuzz(func(t *testing.T, body string) {
		keys, _ := parseKeyFile([]byte(body))
		for _, key := range keys {
			if !key.IsPublic() || !key.Valid() {
				t.Fatalf("accepted a key of type %T", key.Key)
			}
		}
	})
}

func TestKeysWithHarmlessMistakes(t *testing.T) {
	key := oauthtest.NewKey(t)
	text, _ := key.Public().MarshalJSON()
	sloppy := strings.Replace(string(text), `","y"`, `=","x5t":"abc=","x5c":["AAAA"],"key_ops":["verify"],"y"`, 1)
	if keys, err := parseKeys([]byte(`{"keys":[` + sloppy + `]}`)); sloppy == string(text) || len(keys) != 1 {
		t.Errorf("%s: got %d keys and %v", sloppy, len(keys), err)
	}
}

func TestDiscoveryIsNotRepeatedAfterItUsedUpTheTime(t *testing.T) {
	var requests []string
	f, err := newFetcher(Config{Issuer: "http://localhost"})
	noError(t, err)
	f.client.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
		if requests = append(requests, r.URL.Path[1:2]); r.URL.Path == "/keys" {
			return nil, context.DeadlineExceeded
		}
		return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader(`{"jwks_uri":"http://localhost/keys"}`))}, nil
	})
	for range 3 {
		_, _ = f.fetch(t.Context())
	}
	if got := strings.Join(requests, ""); got != ".kk.k" {
		t.Errorf("requests for discovery (.) and keys (k): %s", got)
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
