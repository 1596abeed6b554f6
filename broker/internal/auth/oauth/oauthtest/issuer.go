package oauthtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Audience is the aud claim of the tokens, and Prefix the scope prefix that Claims adds.
const (
	Audience = "warren"
	Prefix   = Audience + "."
)

// Claims is the payload of a token.
type Claims map[string]any

// Issuer is a running issuer. It is safe for concurrent use and stops when the test ends.
type Issuer struct {
	URL     string // the issuer URL, which is also the iss claim
	JWKSURL string
	CAFile  string // the certificate to trust; set by NewTLS

	t       testing.TB
	mu      sync.Mutex        // guards the fields below
	keys    []jose.JSONWebKey // the private halves of the published keys; the last one signs
	down    bool
	fetches int

	client   Client
	logins   map[string]login // by code or refresh token
	requests []url.Values
}

// New starts an issuer that serves plain HTTP.
func New(t testing.TB) *Issuer { return start(t, (*httptest.Server).Start) }

// NewTLS starts an issuer that serves HTTPS with a self-signed certificate.
func NewTLS(t testing.TB) *Issuer { return start(t, (*httptest.Server).StartTLS) }

func start(t testing.TB, listen func(*httptest.Server)) *Issuer {
	i := &Issuer{t: t}
	i.Rotate()
	server := httptest.NewUnstartedServer(i)
	listen(server)
	t.Cleanup(server.Close)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.URL, i.JWKSURL = server.URL, server.URL+"/keys"
	if certificate := server.Certificate(); certificate != nil {
		i.CAFile = filepath.Join(t.TempDir(), "ca.pem")
		must(t, os.WriteFile(i.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}), 0o600))
	}
	return i
}

// ServeHTTP serves the discovery document, the keys and the endpoints for a client.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case i.down:
		http.Error(w, "the issuer is down", http.StatusServiceUnavailable)
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": i.URL, "jwks_uri": i.JWKSURL,
			"authorization_endpoint": i.URL + "/authorize", "token_endpoint": i.URL + "/token", "revocation_endpoint": i.URL + "/revoke"})
	case r.URL.Path == "/token" || r.URL.Path == "/revoke":
		i.serveClient(w, r)
	case r.URL.Path == "/keys":
		i.fetches++
		var set jose.JSONWebKeySet
		for _, key := range i.keys {
			set.Keys = append(set.Keys, key.Public())
		}
		_ = json.NewEncoder(w).Encode(set)
	default:
		http.NotFound(w, r)
	}
}

// Claims returns the claims of a token for user that is valid for an hour. The scopes are given
// without Prefix, such as "read:*/*" or "tag:management".
func (i *Issuer) Claims(user string, scopes ...string) Claims {
	prefixed := make([]string, len(scopes))
	for n, scope := range scopes {
		prefixed[n] = Prefix + scope
	}
	return Claims{"iss": i.URL, "aud": Audience, "sub": user, "exp": time.Now().Add(time.Hour).Unix(), "scope": prefixed}
}

// Token returns a signed token with the result of Claims.
func (i *Issuer) Token(user string, scopes ...string) string {
	return i.Sign(i.Claims(user, scopes...))
}

// TokenUntil is like Token with the given expiry time, which is rounded down to seconds.
func (i *Issuer) TokenUntil(expires time.Time, user string, scopes ...string) string {
	claims := i.Claims(user, scopes...)
	claims["exp"] = expires.Unix()
	return i.Sign(claims)
}

// Sign returns a token that is signed with the newest key.
func (i *Issuer) Sign(claims Claims) string {
	i.mu.Lock()
	key := i.keys[len(i.keys)-1]
	i.mu.Unlock()
	return Sign(i.t, key, claims)
}

// Rotate publishes a new key and signs later tokens with it. The older keys stay published.
func (i *Issuer) Rotate() { i.Publish(NewKey(i.t)) }

// Publish is like Rotate with the given private key.
func (i *Issuer) Publish(key jose.JSONWebKey) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = append(i.keys, key)
}

// WithdrawOldKeys stops publishing all keys but the newest.
func (i *Issuer) WithdrawOldKeys() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys = i.keys[len(i.keys)-1:]
}

// SetDown starts or ends an outage, during which every request gets status 503.
func (i *Issuer) SetDown(down bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.down = down
}

// Fetches returns how often the keys have been served.
func (i *Issuer) Fetches() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.fetches
}

// NewKey returns a private ES256 key with a random ID.
func NewKey(t testing.TB) jose.JSONWebKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	return jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: string(jose.ES256), Use: "sig"}
}

// Sign returns a token that is signed with key, using the key's algorithm and ID.
func Sign(t testing.TB, key jose.JSONWebKey, claims Claims) string {
	payload, err := json.Marshal(claims)
	must(t, err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	must(t, err)
	signed, err := signer.Sign(payload)
	must(t, err)
	token, err := signed.CompactSerialize()
	must(t, err)
	return token
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
