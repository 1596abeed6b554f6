package oauth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const (
	maxResponseBytes = 1 << 20
	maxHeaderBytes   = 64 << 10
	maxKeys          = 100
	minRSABits       = 2048 // required by RFC 7518

	acceptedKeys = "RSA with at least 2048 bits, ECDSA, Ed25519"
)

var byteOrderMark = []byte("\uFEFF")

// fetcher downloads the issuer's signing keys. It is not safe for concurrent use.
type fetcher struct {
	issuer     string
	document   string    // the URL of the discovery document; "" derives it from issuer
	configured string    // the URL of the keys, if discovery is off
	discovered discovery // kept until a fetch fails
	transport  *http.Transport
	client     *http.Client
}

// discovery is an OpenID Connect discovery document. Its issuer may differ from the URL at which it
// is served, as that of UAA does.
type discovery struct {
	Issuer string `json:"issuer"`
	Keys   string `json:"jwks_uri"`

	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
	Revocation    string `json:"revocation_endpoint"`
}

func newFetcher(c Config) (*fetcher, error) {
	first, name := c.Issuer, "issuer"
	if c.JWKSURL != "" {
		first, name = c.JWKSURL, "JWKS URL"
	} else if c.DiscoveryURL != "" {
		first, name = c.DiscoveryURL, "discovery URL"
	}
	if err := CheckURL(first); err != nil {
		return nil, fmt.Errorf("the OAuth %s %w", name, err)
	}
	roots, err := ReadRoots(c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("the OAuth CA file: %w", err)
	}
	transport := &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		TLSClientConfig:        &tls.Config{RootCAs: roots},
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
	guard := guardedTransport{next: transport, httpsOnly: strings.HasPrefix(strings.ToLower(first), "https:")}
	return &fetcher{issuer: c.Issuer, document: c.DiscoveryURL, configured: c.JWKSURL, transport: transport,
		client: &http.Client{Transport: guard}}, nil
}

// ReadRoots returns the certificates in a PEM file, or nil, which selects the system's roots, if
// path is "".
func ReadRoots(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no PEM certificate; give the certificate of the CA that signed the server's", path)
	}
	return roots, nil
}

// fetch returns the keys that the issuer publishes now.
func (f *fetcher) fetch(ctx context.Context) (p published, err error) {
	defer f.transport.CloseIdleConnections() // also cancels a dial that outlived its request
	d := f.discovered
	f.discovered = discovery{} // after a failure, the keys may have moved
	if f.configured != "" {
		d.Keys = f.configured
	} else if d.Keys == "" {
		if d, err = f.discover(ctx); err != nil {
			return p, fmt.Errorf("discovery: %w", err)
		}
		f.discovered = d // a slow issuer may need the whole next attempt for the keys
	}
	body, err := f.download(ctx, d.Keys)
	if err != nil {
		return p, err
	}
	if p.Keys, err = parseKeys(body); err != nil {
		return p, fmt.Errorf("the response %w", err)
	}
	f.discovered, p.Issuer = d, d.Issuer
	return p, nil
}

func (f *fetcher) discover(ctx context.Context) (d discovery, _ error) {
	issuer, err := url.Parse(f.issuer)
	if err != nil {
		return d, err
	}
	body, err := f.download(ctx, cmp.Or(f.document, issuer.JoinPath(".well-known/openid-configuration").String()))
	if err == nil && (json.Unmarshal(body, &d) != nil || d.Keys == "") {
		err = errors.New("the response is not a JSON object with jwks_uri; check --oauth-issuer, or set --oauth-jwks-url")
	}
	return d, err
}

func (f *fetcher) download(ctx context.Context, location string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, err
	}
	response, err := f.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered with HTTP status %d", request.URL.Redacted(), response.StatusCode)
	}
	body, err := io.ReadAll(response.Body)
	return bytes.TrimPrefix(body, byteOrderMark), err
}

// parseKeys returns the public signing keys in a JWK set. It skips all other keys, as RFC 7517
// recommends. An empty result is valid, because the issuer may have withdrawn every key.
func parseKeys(body []byte) ([]jose.JSONWebKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(body, &set); err != nil || set.Keys == nil {
		return nil, errors.New(`is not a JWK set, which is a JSON object with a list "keys"`)
	}
	if len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("has more than %d keys", maxKeys)
	}
	var keys []jose.JSONWebKey
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(normalizeKey(text)) == nil && canVerify(key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// normalizeKey removes what issuers get wrong in a JWK without affecting the key: certificates,
// thumbprints and the variant of base64. go-jose would refuse such a key.
func normalizeKey(text []byte) []byte {
	var fields map[string]string
	_ = json.Unmarshal(text, &fields) // skips the fields that are not strings
	for name, value := range fields {
		switch name {
		case "kty", "kid", "use", "alg", "crv":
		case "n", "e", "x", "y", "d":
			fields[name] = toBase64URL.Replace(value)
		default:
			delete(fields, name)
		}
	}
	text, _ = json.Marshal(fields)
	return text
}

func canVerify(key jose.JSONWebKey) bool {
	public, isRSA := key.Key.(*rsa.PublicKey)
	return key.IsPublic() && key.Valid() && (key.Use == "" || key.Use == "sig") && (!isRSA || public.N.BitLen() >= minRSABits)
}

// guardedTransport applies the URL rules and the size limit to every request, including redirects
// and URLs from discovery.
type guardedTransport struct {
	next      http.RoundTripper
	httpsOnly bool // the configured URL uses https, so no later one may use http
}

func (g guardedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if g.httpsOnly && request.URL.Scheme != "https" {
		return nil, errors.New("the URL must use https")
	}
	if err := CheckURL(request.URL.String()); err != nil {
		return nil, fmt.Errorf("the URL %w", err)
	}
	response, err := g.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	if err != nil {
		return nil, err
	}
	if len(body) > maxResponseBytes {
		return nil, fmt.Errorf("the response is larger than the limit of %d MiB", maxResponseBytes>>20)
	}
	buffered := *response
	buffered.Body = io.NopCloser(bytes.NewReader(body))
	return &buffered, nil
}
