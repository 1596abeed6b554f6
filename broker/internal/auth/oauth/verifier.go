package oauth

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

// MaxTokenBytes is the maximum size of an encoded token.
const MaxTokenBytes = 32 << 10

// algorithms are the accepted signature algorithms. All are asymmetric, so a published key cannot
// be used to sign.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// LooksLikeToken reports whether a secret has the form of a signed JWT: three parts separated by
// dots, of which the first encodes a JSON object with an algorithm.
func LooksLikeToken(s string) bool {
	s = strings.TrimSpace(s)
	if strings.Count(s, ".") != 2 {
		return false
	}
	encoded, _, _ := strings.Cut(s, ".")
	header, err := base64.RawURLEncoding.DecodeString(encoded[:min(len(encoded), MaxTokenBytes)])
	return err == nil && len(header) > 0 && header[0] == '{' && strings.Contains(string(header), `"alg"`)
}

// Verifier verifies the tokens of one issuer. It is safe for concurrent use.
type Verifier struct {
	issuer, audience, prefix string
	userClaims, scopeClaims  []string
	keys                     keyCache
	tokens                   tokenCache
}

// New returns a Verifier. It does not contact the issuer.
func New(c Config) (*Verifier, error) {
	if c.Issuer == "" || c.Audience == "" {
		return nil, errors.New("OAuth needs both an issuer and an audience")
	}
	f, err := newFetcher(c)
	if err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Verifier{
		issuer: c.Issuer, audience: c.Audience, prefix: c.ScopePrefix,
		userClaims:  slices.Concat(c.UserClaims, []string{"sub", "client_id"}),
		scopeClaims: slices.Concat([]string{"scope"}, c.ScopeClaims),
		keys:        keyCache{fetch: f.fetch, log: c.Logger},
	}, nil
}

// Verify checks a token's signature and claims. White space around the token is ignored. The error
// is ErrUnavailable if the token could not be judged, and otherwise one of the reasons for refusal.
//
// Verify blocks for some seconds if it needs keys from the issuer. A call that has started a fetch
// completes it, within fetchTimeout, even if ctx ends.
func (v *Verifier) Verify(ctx context.Context, raw string) (*Token, error) {
	raw = strings.TrimSpace(raw)
	if len(raw) > MaxTokenBytes {
		return nil, ErrTooLarge
	}
	d := sha256.Sum256([]byte(raw))
	known, ok := v.tokens.get(d)
	if ok && time.Now().Before(known.token.Expires) {
		keys, _, err := v.keys.current(ctx)
		if err != nil {
			return nil, err
		}
		ok = keys == known.keys
	}
	if !ok {
		var err error
		if known, err = v.verify(ctx, raw); err != nil {
			return nil, err
		}
		v.tokens.put(d, len(raw), known)
	}
	if !time.Now().Before(known.token.Expires) {
		return nil, ErrExpired
	}
	token := *known.token
	token.Tags = slices.Clone(token.Tags)
	return &token, nil
}

func (v *Verifier) verify(ctx context.Context, raw string) (verified, error) {
	signed, err := jose.ParseSignedCompact(raw, algorithms)
	if _, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return verified{}, ErrAlgorithm
	} else if err != nil {
		return verified{}, ErrMalformed
	}

	// The claims are checked before the signature, so that a foreign or expired token causes no
	// fetch and gets the precise reason, which go-oidc reports only as text.
	claims, err := parseClaims(signed.UnsafePayloadWithoutVerification())
	if err != nil {
		return verified{}, err
	}
	expires, err := claims.check(v.issuer, v.audience, time.Now())
	if err != nil {
		return verified{}, err
	}

	signature := &signatureCheck{cache: &v.keys, signed: signed}
	config := &oidc.Config{ClientID: v.audience, SupportedSigningAlgs: []string{signed.Signatures[0].Header.Algorithm}}
	if _, err := oidc.NewVerifier(v.issuer, signature, config).Verify(ctx, raw); err != nil {
		if signature.err != nil {
			return verified{}, signature.err
		}
		if _, ok := errors.AsType[*oidc.TokenExpiredError](err); ok {
			return verified{}, ErrExpired
		}
		return verified{}, ErrMalformed
	}

	token := &Token{Expires: expires}
	if token.User, err = claims.user(v.userClaims); err != nil {
		return verified{}, err
	}
	if err := token.addScopes(claims.scopes(v.scopeClaims), v.prefix, claims); err != nil {
		return verified{}, err
	}
	return verified{token: token, keys: signature.keys}, nil
}

// signatureCheck is the oidc.KeySet for one token. It records the outcome, because go-oidc does not
// wrap a key set's errors.
type signatureCheck struct {
	cache  *keyCache
	signed *jose.JSONWebSignature
	keys   *keySet // the keys last tried
	err    error
}

// VerifySignature implements oidc.KeySet.
func (s *signatureCheck) VerifySignature(ctx context.Context, _ string) (payload []byte, _ error) {
	var before uint64
	if s.keys, before, s.err = s.cache.current(ctx); s.err != nil {
		return nil, s.err
	}
	payload, s.err = s.keys.verify(s.signed)
	// Without a key ID, a new key cannot be told from a bad signature.
	if errors.Is(s.err, ErrUnknownKey) || s.err != nil && s.signed.Signatures[0].Header.KeyID == "" {
		if s.keys, s.err = s.cache.after(ctx, before); s.err == nil {
			payload, s.err = s.keys.verify(s.signed)
		}
	}
	return payload, s.err
}

// verify returns the payload if one of the keys made the signature. A token without a key ID is
// tried with every key.
func (s *keySet) verify(signed *jose.JSONWebSignature) ([]byte, error) {
	header, failure := signed.Signatures[0].Header, ErrUnknownKey
	for _, key := range s.keys {
		if header.KeyID != "" && key.KeyID != header.KeyID {
			continue
		}
		failure = ErrSignature
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		if payload, err := signed.Verify(key.Key); err == nil {
			return payload, nil
		}
	}
	return nil, failure
}
