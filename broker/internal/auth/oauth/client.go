package oauth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/warrenmq/warren/cluster/ratelog"
)

// grantTimeout limits one exchange, renewal or revocation.
const grantTimeout = 8 * time.Second

// ErrProviderDown means that the provider gave no usable answer. The cause is logged.
var ErrProviderDown = errors.New("this node cannot reach the identity provider; try again later, or see the node's log")

// ClientConfig configures a Client. server.OAuthClient describes the fields.
type ClientConfig struct {
	ID, Secret                               string
	Scopes                                   []string
	AuthorizationParams, TokenParams         url.Values
	DiscoveryURL, AuthorizationURL, TokenURL string
	Required                                 bool
}

// Client obtains tokens for the console's users, by the authorization code flow with PKCE. It keeps
// nothing about a login, and does not verify tokens. It is safe for concurrent use.
//
// An error is ErrProviderDown or the provider's refusal, and may be shown to the user.
type Client struct {
	config   ClientConfig
	log      *slog.Logger
	warnings ratelog.Limiter
	fetcher  *fetcher

	mu        sync.Mutex // guards the fields below; held during discovery
	endpoints discovery
	next      time.Time // of the next discovery
}

// Grant is what the provider has issued.
type Grant struct {
	Access  string
	Refresh Credential // its Text may be ""
	Expires time.Time  // of Access; zero if it is not a valid JWT
}

// Credential is a code or a refresh token.
type Credential struct {
	Text string
	// Basic means that the provider wants the client's secret in a header. A renewal must know that in
	// advance, because Glewlwyd uses up the refresh token before it checks the secret.
	Basic bool
}

// NewClient returns a Client for the issuer in c. It does not contact the issuer.
func NewClient(c Config, client ClientConfig) (*Client, error) {
	source := Config{Issuer: c.Issuer, CAFile: c.CAFile, DiscoveryURL: cmp.Or(client.DiscoveryURL, c.DiscoveryURL)}
	if source.DiscoveryURL == "" && CheckURL(source.Issuer) != nil {
		source.JWKSURL = client.TokenURL // nothing is discovered, so this URL decides whether http is allowed
	}
	f, err := newFetcher(source)
	if err != nil {
		return nil, err
	}
	if len(client.Scopes) == 0 {
		client.Scopes = []string{"openid", "profile"}
	}
	return &Client{config: client, log: cmp.Or(c.Logger, slog.New(slog.DiscardHandler)), fetcher: f,
		warnings: ratelog.Limiter{Burst: 5}}, nil
}

// Required reports whether the console refuses every other way to log in.
func (c *Client) Required() bool { return c.config.Required }

// discover returns the provider's endpoints. While the provider is down, it returns the last ones.
func (c *Client) discover(ctx context.Context) (discovery, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !time.Now().Before(c.next) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout) // other callers wait for it
		defer cancel()
		defer c.fetcher.transport.CloseIdleConnections()
		d, err := c.endpoints, error(nil)
		if c.fetcher.configured == "" {
			if d, err = c.fetcher.discover(ctx); err != nil {
				d = c.endpoints
			}
		}
		d.Authorization, d.Token = cmp.Or(c.config.AuthorizationURL, d.Authorization), cmp.Or(c.config.TokenURL, d.Token)
		wait := retryInterval
		if invalid := cmp.Or(CheckURL(d.Authorization), CheckURL(d.Token)); invalid != nil {
			err = cmp.Or(err, fmt.Errorf("authorization_endpoint and token_endpoint %w", invalid))
			d, wait = discovery{}, fetchInterval
		}
		if err != nil {
			c.warnings.Warn(c.log, "cannot discover the OAuth provider's endpoints; if only browsers reach it, set "+
				"--oauth-authorization-url and --oauth-token-url", "error", abbreviate(err.Error()))
		} else {
			wait = maxKeyAge
		}
		c.endpoints, c.next = d, time.Now().Add(wait)
	}
	if c.endpoints.Token == "" {
		return discovery{}, ErrProviderDown
	}
	return c.endpoints, nil
}

// Begin returns the provider's login page, and the PKCE verifier that Exchange needs. With
// reauthenticate, the provider should ask for credentials even if it remembers the user.
func (c *Client) Begin(ctx context.Context, redirect, state string, reauthenticate bool) (page, verifier string, _ error) {
	d, err := c.discover(ctx)
	if err != nil {
		return "", "", err
	}
	verifier = oauth2.GenerateVerifier()
	options := append(asOptions(c.config.AuthorizationParams), oauth2.S256ChallengeOption(verifier),
		oauth2.SetAuthURLParam("nonce", nonceOf(verifier)))
	if reauthenticate && !c.config.AuthorizationParams.Has("prompt") {
		options = append(options, oauth2.SetAuthURLParam("prompt", "login"))
	}
	config := oauth2.Config{ClientID: c.config.ID, Scopes: c.config.Scopes, RedirectURL: redirect,
		Endpoint: oauth2.Endpoint{AuthURL: d.Authorization}}
	return config.AuthCodeURL(state, options...), verifier, nil
}

// nonceOf derives a login's nonce from its random verifier, which only that browser has.
func nonceOf(verifier string) string { return oauth2.S256ChallengeFromVerifier("nonce " + verifier) }

// hasOtherNonce reports whether a signed ID token is for another login. The signature needs no check,
// because the token comes directly from the provider.
func hasOtherNonce(token *oauth2.Token, nonce string) bool {
	id, _ := token.Extra("id_token").(string)
	parts := strings.Split(id, ".")
	if len(parts) != 3 { // there is none, or it is encrypted
		return false
	}
	var claims struct{ Nonce string }
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	return err != nil || json.Unmarshal(payload, &claims) != nil || claims.Nonce != nonce
}

func asOptions(params url.Values) (options []oauth2.AuthCodeOption) {
	for name := range params {
		options = append(options, oauth2.SetAuthURLParam(name, params.Get(name)))
	}
	return options
}

// Exchange redeems a code. origin is that of the console's page, here and in the other methods.
func (c *Client) Exchange(ctx context.Context, origin, redirect, code, verifier string) (g Grant, _ error) {
	var token *oauth2.Token
	err := c.ask(ctx, origin, Credential{Text: code}, func(ctx context.Context, config *oauth2.Config, _ discovery) (err error) {
		config.RedirectURL = redirect
		token, err = config.Exchange(ctx, code, append(asOptions(c.config.TokenParams), oauth2.VerifierOption(verifier))...)
		g = asGrant(token, config)
		return err
	})
	if err == nil && hasOtherNonce(token, nonceOf(verifier)) {
		return Grant{}, errors.New("the identity provider's ID token lacks the nonce of this login; log in again")
	}
	return g, err
}

// Renew redeems a refresh token. The result has the refresh token to use next.
//
// The request has the scopes and the parameters of the login, without which Entra ID may refuse it. A
// provider that has granted fewer scopes refuses the others, and is asked again without any.
func (c *Client) Renew(ctx context.Context, origin string, refresh Credential) (g Grant, _ error) {
	err := c.ask(ctx, origin, refresh, func(ctx context.Context, config *oauth2.Config, _ discovery) error {
		form := url.Values{"scope": {strings.Join(c.config.Scopes, " ")}}
		maps.Copy(form, c.config.TokenParams)
		form.Set("grant_type", "refresh_token")
		form.Set("refresh_token", refresh.Text)
		// Unlike oauth2.Config, this type sends any form.
		request := clientcredentials.Config{ClientID: config.ClientID, ClientSecret: config.ClientSecret,
			TokenURL: config.Endpoint.TokenURL, AuthStyle: config.Endpoint.AuthStyle, EndpointParams: form}
		token, err := request.Token(ctx)
		if answer, ok := errors.AsType[*oauth2.RetrieveError](err); ok && answer.ErrorCode == "invalid_scope" {
			form.Del("scope")
			token, err = request.Token(ctx)
		}
		g = asGrant(token, config)
		return err
	})
	return g, err
}

func asGrant(token *oauth2.Token, config *oauth2.Config) (g Grant) {
	if token == nil {
		return g
	}
	g.Access = token.AccessToken
	g.Refresh = Credential{Text: token.RefreshToken, Basic: config.Endpoint.AuthStyle == oauth2.AuthStyleInHeader}
	// The claim ends a session. expires_in is optional, and may differ from it.
	if signed, err := jose.ParseSignedCompact(g.Access, algorithms); err == nil {
		if claims, err := parseClaims(signed.UnsafePayloadWithoutVerification()); err == nil {
			g.Expires, _ = claims.expiry(time.Now())
		}
	}
	return g
}

// Revoke invalidates a refresh token, if the provider offers that (RFC 7009).
func (c *Client) Revoke(ctx context.Context, origin string, refresh Credential) error {
	return c.ask(ctx, origin, refresh, func(ctx context.Context, config *oauth2.Config, d discovery) error {
		if d.Revocation == "" {
			return nil
		}
		form := url.Values{"token": {refresh.Text}, "token_type_hint": {"refresh_token"}, "client_id": {config.ClientID}}
		if config.ClientSecret != "" && config.Endpoint.AuthStyle == oauth2.AuthStyleInParams {
			form.Set("client_secret", config.ClientSecret)
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, d.Revocation, strings.NewReader(form.Encode()))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if config.Endpoint.AuthStyle == oauth2.AuthStyleInHeader {
			request.SetBasicAuth(url.QueryEscape(config.ClientID), url.QueryEscape(config.ClientSecret))
		}
		response, err := oauth2.NewClient(ctx, nil).Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode/100 != 2 {
			return &oauth2.RetrieveError{Response: response}
		}
		return nil
	})
}

// ask runs a request to the provider. credential is the code or token that the request carries.
//
// The secret goes in the form, as RabbitMQ's console sends it, and in a header if the provider
// refuses that. oauth2's own detection repeats a request after any error, and a provider revokes a
// grant whose code or refresh token arrives twice.
func (c *Client) ask(ctx context.Context, origin string, credential Credential,
	send func(context.Context, *oauth2.Config, discovery) error) error {
	d, err := c.discover(ctx)
	if err != nil {
		return err
	}
	transport := c.fetcher.client.Transport
	if c.config.Secret == "" {
		transport = withOrigin{transport, origin}
	}
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: transport, CheckRedirect: noRedirect})
	ctx, cancel := context.WithTimeout(ctx, grantTimeout)
	defer cancel()
	defer c.fetcher.transport.CloseIdleConnections() // also cancels a dial that outlived its request

	config := &oauth2.Config{ClientID: c.config.ID, ClientSecret: c.config.Secret,
		Endpoint: oauth2.Endpoint{TokenURL: d.Token, AuthStyle: oauth2.AuthStyleInParams}}
	basic := credential.Basic && c.config.Secret != ""
	if !basic {
		err = send(ctx, config, d)
		basic = c.config.Secret != "" && refusesClient(err)
	}
	if basic {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
		err = send(ctx, config, d)
	}
	if err == nil {
		return nil
	}
	return c.explain(err, credential.Text)
}

// refusesClient reports whether the provider has refused the client's credentials, or their form.
func refusesClient(err error) bool {
	answer, ok := errors.AsType[*oauth2.RetrieveError](err)
	return ok && (answer.ErrorCode == "invalid_client" || answer.ErrorCode == "unauthorized_client" ||
		answer.Response.StatusCode == http.StatusUnauthorized)
}

// explain logs a failed request, and returns the error for the user. A provider may quote the
// request, so neither has a response's body or any secret.
func (c *Client) explain(err error, credential string) error {
	text, refused := err.Error(), false
	if answer, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := answer.Response.StatusCode
		text = fmt.Sprintf("%s answered with HTTP status %d", answer.Response.Request.URL.Path, status)
		temporary := status >= 500 || status == http.StatusTooManyRequests ||
			answer.ErrorCode == "temporarily_unavailable" || answer.ErrorCode == "server_error"
		if refused = answer.ErrorCode != "" && !temporary; refused {
			text = strings.TrimSuffix(answer.ErrorCode+": "+answer.ErrorDescription, ": ")
		}
	}
	for _, secret := range []string{c.config.Secret, url.QueryEscape(c.config.Secret), credential} {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(hidden)")
		}
	}
	c.warnings.Warn(c.log, "request to the OAuth provider failed", "error", abbreviate(text))
	if !refused {
		return ErrProviderDown
	}
	return ProviderRefusal(text)
}

// ProviderRefusal returns the error that shows a provider's text to the user.
func ProviderRefusal(text string) error {
	return errors.New("the identity provider refused the login: " + abbreviate(text))
}

// withOrigin makes a public client's requests look like those of its page. Entra ID requires that
// of a single-page application, as which RabbitMQ's console is registered.
type withOrigin struct {
	next   http.RoundTripper
	origin string
}

func (t withOrigin) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.Header.Set("Origin", t.origin)
	return t.next.RoundTrip(request)
}
