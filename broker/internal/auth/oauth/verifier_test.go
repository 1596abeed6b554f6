package oauth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func configFor(issuer *oauthtest.Issuer) Config {
	return Config{Issuer: issuer.URL, Audience: oauthtest.Audience, CAFile: issuer.CAFile}
}

func newVerifier(t testing.TB, c Config) *Verifier {
	t.Helper()
	v, err := New(c)
	noError(t, err)
	return v
}

func expect(t *testing.T, v *Verifier, raw string, want error) *Token {
	t.Helper()
	token, err := v.Verify(t.Context(), raw)
	if !errors.Is(err, want) || (token == nil) == (want == nil) {
		t.Fatalf("got token %v and error %v, want error %v", token, err, want)
	}
	return token
}

// changed returns a valid token with some claims replaced, or removed if their value is nil.
func changed(issuer *oauthtest.Issuer, changes oauthtest.Claims) string {
	c := issuer.Claims("bob")
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, value any) bool { return value == nil })
	return issuer.Sign(c)
}

func encode(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }

func TestValidToken(t *testing.T) {
	issuer := oauthtest.NewTLS(t)
	v, expires := newVerifier(t, configFor(issuer)), time.Now().Add(time.Hour).Truncate(time.Second)
	raw := issuer.TokenUntil(expires, "bob", "read:v/{sub}", "tag:management")
	for _, text := range []string{raw, raw + "\r\n", raw} {
		token := expect(t, v, text, nil)
		if token.User != "bob" || !token.Expires.Equal(expires) || !slices.Equal(token.Tags, []string{"management"}) ||
			!token.Allows("read", "v", "bob") || !LooksLikeToken(text) {
			t.Fatalf("%+v", token)
		}
		token.User, token.Tags[0] = "eve", "administrator" // must not reach the cache
	}
	if issuer.Fetches() != 1 {
		t.Errorf("%d fetches", issuer.Fetches())
	}
}

func TestClaimChecks(t *testing.T) {
	issuer := oauthtest.New(t)
	v, now := newVerifier(t, configFor(issuer)), time.Now().Unix()
	for _, c := range []struct {
		claim string
		value any
		want  error
	}{
		{"iss", nil, ErrIssuer},
		{"iss", issuer.URL + "/", ErrIssuer},
		{"iss", []string{issuer.URL}, ErrIssuer},
		{"aud", nil, ErrAudience},
		{"aud", "other", ErrAudience},
		{"aud", []any{"other", []string{oauthtest.Audience}}, ErrAudience},
		{"aud", []string{"other", oauthtest.Audience}, nil},
		{"exp", nil, ErrNoExpiry},
		{"exp", 0, ErrExpired},
		{"exp", now - 1, ErrExpired},
		{"exp", -1e300, ErrExpired},
		{"exp", "tomorrow", ErrMalformed},
		{"exp", float64(now) + 3600.5, nil},
		{"exp", now * 1000, nil},
		{"nbf", now + 30, nil},
		{"nbf", now + 240, ErrNotYetValid},
		{"nbf", 1e300, ErrNotYetValid},
		{"nbf", true, ErrMalformed},
		{"sub", nil, ErrNoUser},
		{"sub", "", ErrNoUser},
		{"sub", "a\nb", ErrUserName},
		{"sub", "a\u0085b", ErrUserName},
		{"sub", strings.Repeat("é", 128), ErrUserName},
		{"sub", strings.Repeat("x", 255), nil},
		{"scope", 7, nil},
		{"padding", strings.Repeat("x", MaxTokenBytes), ErrTooLarge},
	} {
		t.Run(fmt.Sprintf("%s=%.20v", c.claim, c.value), func(t *testing.T) {
			raw := changed(issuer, oauthtest.Claims{c.claim: c.value})
			expect(t, v, raw, c.want)
			if !LooksLikeToken(raw) {
				t.Error("the token would be treated as a password")
			}
		})
	}
}

func TestForgedTokens(t *testing.T) {
	issuer, key := oauthtest.New(t), oauthtest.NewKey(t)
	issuer.Publish(key)
	v := newVerifier(t, configFor(issuer))
	bob, eve := strings.Split(issuer.Token("bob"), "."), strings.Split(issuer.Token("eve"), ".")
	other := oauthtest.NewKey(t)
	expect(t, v, oauthtest.Sign(t, other, issuer.Claims("bob")), ErrUnknownKey)
	other.KeyID = key.KeyID
	symmetric := jose.JSONWebKey{Key: make([]byte, 32), KeyID: key.KeyID, Algorithm: "HS256"}
	for raw, want := range map[string]error{
		oauthtest.Sign(t, other, issuer.Claims("bob")):     ErrSignature,
		bob[0] + "." + bob[1] + "." + eve[2]:               ErrSignature,
		bob[0] + "." + bob[1] + ".":                        ErrSignature,
		oauthtest.Sign(t, symmetric, issuer.Claims("bob")): ErrAlgorithm,
		encode(`{"alg":"none"}`) + "." + bob[1] + ".":      ErrAlgorithm,
		bob[0] + "." + encode("null") + "." + bob[2]:       ErrMalformed,
		bob[0] + "." + encode("[]") + "." + bob[2]:         ErrMalformed,
		bob[0] + ".!." + bob[2]:                            ErrMalformed,
		bob[0] + "." + bob[1]:                              ErrMalformed,
		"":                                                 ErrMalformed,
	} {
		expect(t, v, raw, want)
	}
	if issuer.Fetches() != 1 {
		t.Errorf("%d fetches", issuer.Fetches())
	}
}

func TestAlgorithms(t *testing.T) {
	rsaKey, err1 := rsa.GenerateKey(rand.Reader, 2048)
	weakKey, err2 := rsa.GenerateKey(rand.Reader, 1024)
	_, edKey, err3 := ed25519.GenerateKey(rand.Reader)
	noError(t, errors.Join(err1, err2, err3))
	for _, c := range []struct {
		published jose.JSONWebKey
		algorithm string
		want      error
	}{
		{jose.JSONWebKey{Key: rsaKey, KeyID: "k", Algorithm: "RS256"}, "RS256", nil},
		{jose.JSONWebKey{Key: rsaKey, KeyID: "k"}, "PS512", nil},
		{jose.JSONWebKey{Key: edKey}, "EdDSA", nil},
		{jose.JSONWebKey{Key: rsaKey, KeyID: "k", Algorithm: "PS256"}, "RS256", ErrSignature},
		{jose.JSONWebKey{Key: rsaKey, KeyID: "k", Use: "enc"}, "RS256", ErrUnknownKey},
		{jose.JSONWebKey{Key: weakKey, KeyID: "k"}, "RS256", ErrUnknownKey},
	} {
		issuer, key := oauthtest.New(t), c.published
		issuer.Publish(key)
		key.Algorithm = c.algorithm
		expect(t, newVerifier(t, configFor(issuer)), oauthtest.Sign(t, key, issuer.Claims("bob")), c.want)
	}
}

func TestUserClaimOrder(t *testing.T) {
	issuer := oauthtest.New(t)
	config := configFor(issuer)
	config.UserClaims = []string{"name", "profile.email"}
	v, profile := newVerifier(t, config), map[string]string{"email": "b@example.com"}
	for want, changes := range map[string]oauthtest.Claims{
		"Bob":           {"name": "Bob", "profile": profile},
		"b@example.com": {"name": "", "profile": profile},
		"bob":           {"name": 7, "client_id": "app"},
		"app":           {"sub": nil, "client_id": "app"},
	} {
		if got := expect(t, v, changed(issuer, changes), nil).User; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestScopeClaims(t *testing.T) {
	issuer := oauthtest.New(t)
	config := configFor(issuer)
	config.ScopeClaims = []string{"realm_access.roles", "https://example.com/roles", "permissions.scopes", "absent.x"}
	token := expect(t, newVerifier(t, config), changed(issuer, oauthtest.Claims{
		"scope":                     "openid warren.tag:a  tag:unprefixed warren.tag:b",
		"realm_access":              map[string]any{"roles": []any{"warren.tag:c", 1, "team warren.tag:injected"}},
		"https://example.com/roles": "warren.tag:d",
		"permissions":               []map[string][]string{{"scopes": {"warren.tag:e"}}, {"scopes": {"warren.tag:f"}}},
		"roles":                     "warren.tag:unlisted",
	}), nil)
	if got := strings.Join(token.Tags, ""); got != "abcdef" {
		t.Errorf("tags %q", token.Tags)
	}
}

func TestPasswordsDoNotLookLikeTokens(t *testing.T) {
	for _, password := range []string{"", "guest", "..", "a.b.c", "eyJ.b.c", "www.example.com", encode(`{"alg":"RS256"}`)} {
		if LooksLikeToken(password) {
			t.Errorf("%q looks like a token", password)
		}
	}
}

func TestTokenCacheIsBounded(t *testing.T) {
	var c tokenCache
	for i := range 200 {
		c.put(digest{byte(i)}, MaxTokenBytes, verified{})
		if _, ok := c.get(digest{byte(i)}); !ok || len(c.entries) > maxCachedBytes/MaxTokenBytes {
			t.Fatalf("after %d tokens: found %v, %d entries", i+1, ok, len(c.entries))
		}
	}
}

func FuzzClaims(f *testing.F) {
	f.Add(`{"iss":"i","aud":["a"],"exp":1e12,"nbf":1,"sub":"bob","scope":"a.read:*/{sub}","a":[{"b":[{"a":"tag:x"}]}]}`)
	f.Add(`{"authorization_details":[{"type":"t","actions":["read"],"locations":"cluster:*/vhost:v/queue:{x}"}]}`)
	f.Fuzz(func(t *testing.T, payload string) {
		c, err := parseClaims([]byte(payload))
		if err != nil {
			return
		}
		now := time.Unix(1e9, 0)
		if expires, err := c.expiry(now); err == nil && !expires.After(now) {
			t.Fatalf("accepted the expiry time %v", expires)
		}
		if user, err := c.user([]string{"a.b", "sub"}); err == nil && (user == "" || strings.ContainsAny(user, "\x00\n")) {
			t.Fatalf("accepted the user %q", user)
		}
		if audience, err := c.audience("", []string{"a"}); (err == nil) != (audience == "a") {
			t.Fatalf("got the audience %q and %v", audience, err)
		}
		scopes := append(c.scopes([]string{"scope", "a.b"}, "a"), c.richScopes("t", "a")...)
		if err := new(Token).addScopes(scopes, "a.", c); err != nil && err != ErrTooManyScopes {
			t.Fatal(err)
		}
	})
}

func BenchmarkVerify(b *testing.B) {
	issuer := oauthtest.New(b)
	v, raw := newVerifier(b, configFor(issuer)), issuer.Token("bob", "configure:*/*", "write:*/*/*", "read:*/*/*")
	for _, name := range []string{"first", "repeated"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if name == "first" {
					clear(v.tokens.entries)
				}
				if _, err := v.Verify(b.Context(), raw); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestAudienceCheckCanBeDisabled(t *testing.T) {
	issuer := oauthtest.New(t)
	config := configFor(issuer)
	config.AudienceClaim, config.OtherAudiences = "none", []string{"second"}
	v := newVerifier(t, config)
	for audience, want := range map[any]string{nil: "a", "other": "a", "second": "b"} {
		raw := changed(issuer, oauthtest.Claims{"aud": audience, "scope": "warren.tag:a second.tag:b other.tag:c"})
		if got := expect(t, v, raw, nil).Tags; !slices.Equal(got, []string{want}) {
			t.Errorf("audience %v: got the tags %q, want %q", audience, got, want)
		}
	}
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
