package oauth

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

const (
	maxResponseBytes = 1 << 20
	maxHeaderBytes   = 64 << 10
	maxCABytes       = 4 << 20
	maxKeys          = 100
	minRSABits       = 2048 // required by RFC 7518
)

var byteOrderMark = []byte("\uFEFF")

// fetcher downloads the issuer's signing keys. It is not safe for concurrent use.
type fetcher struct {
	issuer     string
	configured string // the URL of the keys, if discovery is off
	discovered string // the URL of the keys, from discovery until a fetch fails
	transport  *http.Transport
	client     *http.Client
}

func newFetcher(c Config) (*fetcher, error) {
	first, name := c.Issuer, "issuer"
	if c.JWKSURL != "" {
		first, name = c.JWKSURL, "JWKS URL"
	}
	if err := CheckURL(first); err != nil {
		return nil, fmt.Errorf("the OAuth %s %w", name, err)
	}
	roots, err := readRoots(c.CAFile)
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
	return &fetcher{issuer: c.Issuer, configured: c.JWKSURL, transport: transport, client: &http.Client{Transport: guard}}, nil
}

// readRoots returns the certificates in a PEM file, or nil, which selects the system's roots, if
// path is "".
func readRoots(path string) (*x509.CertPool, error) {
	if path == "" {
		return nil, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxCABytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxCABytes {
		return nil, fmt.Errorf("%s is larger than the limit of %d MiB", path, maxCABytes>>20)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(bytes.TrimPrefix(text, byteOrderMark)) {
		return nil, fmt.Errorf("%s contains no PEM certificate; give the certificate of the CA that signed the issuer's", path)
	}
	return roots, nil
}

// fetch returns the keys that the issuer publishes now.
func (f *fetcher) fetch(ctx context.Context) ([]jose.JSONWebKey, error) {
	defer f.transport.CloseIdleConnections() // also cancels a dial that outlived its request
	if f.configured != "" {
		return f.download(ctx, f.configured)
	}
	if f.discovered == "" {
		location, err := f.discover(ctx)
		if err != nil {
			return nil, fmt.Errorf("discovery: %w", err)
		}
		f.discovered = location
	}
	keys, err := f.download(ctx, f.discovered)
	if err != nil {
		f.discovered = "" // the keys may have moved
	}
	return keys, err
}

func (f *fetcher) discover(ctx context.Context) (string, error) {
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, f.client), f.issuer)
	if err != nil {
		return "", err
	}
	var document struct {
		Keys string `json:"jwks_uri"`
	}
	if err := provider.Claims(&document); err != nil || document.Keys == "" {
		return "", errors.New("the issuer's configuration has no jwks_uri; set --oauth-jwks-url")
	}
	return document.Keys, nil
}

func (f *fetcher) download(ctx context.Context, location string) ([]jose.JSONWebKey, error) {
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
	if err != nil {
		return nil, err
	}
	return parseKeys(body)
}

// parseKeys returns the public signing keys in a JWK set. It skips all other keys, as RFC 7517
// recommends. An empty result is valid, because the issuer may have withdrawn every key.
func parseKeys(body []byte) ([]jose.JSONWebKey, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(bytes.TrimPrefix(body, byteOrderMark), &set); err != nil || set.Keys == nil {
		return nil, errors.New(`the response is not a JWK set, which is a JSON object with a list "keys"`)
	}
	if len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("the JWK set has more than %d keys", maxKeys)
	}
	var keys []jose.JSONWebKey
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(text) != nil || !key.IsPublic() || key.Use != "" && key.Use != "sig" {
			continue
		}
		if public, ok := key.Key.(*rsa.PublicKey); ok && public.N.BitLen() < minRSABits {
			continue
		}
		keys = append(keys, key)
	}
	return keys, nil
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
