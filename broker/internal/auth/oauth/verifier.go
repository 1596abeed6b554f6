package oauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/warrenmq/warren/cluster/ratelog"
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
	config   Config
	keys     keyCache
	tokens   tokenCache
	warnings ratelog.Limiter
}

// New returns a Verifier. It does not contact the issuer.
func New(c Config) (*Verifier, error) {
	if c.Issuer == "" && len(c.KeyFiles) == 0 || slices.Contains(c.audiences(), "") {
		return nil, errors.New("OAuth needs both an issuer and an audience")
	}
	if err := c.CheckAliases(); err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	v := &Verifier{config: c, keys: keyCache{log: c.Logger}, warnings: ratelog.Limiter{Burst: 20}}
	if len(c.KeyFiles) > 0 {
		if _, err := readKeyFiles(c.KeyFiles); err != nil {
			return nil, fmt.Errorf("the OAuth keys: %w", err)
		}
		v.keys.fetch = func(context.Context) (published, error) { return readKeyFiles(c.KeyFiles) }
		return v, nil
	}
	f, err := newFetcher(c)
	if err != nil {
		return nil, err
	}
	v.keys.fetch = f.fetch
	if c.Files != nil {
		v.keys.restore(&savedKeys{files: c.Files, dir: c.Dir, source: cmp.Or(c.JWKSURL, c.DiscoveryURL, c.Issuer)})
	}
	return v, nil
}

// Run fetches the signing keys at once, and again before they are too old, until ctx ends.
func (v *Verifier) Run(ctx context.Context) {
	for ctx.Err() == nil {
		wait := refreshInterval
		if v.Refresh(ctx) != nil {
			wait = retryInterval
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// Refresh fetches the signing keys unless a login is doing so, and returns Problem.
func (v *Verifier) Refresh(ctx context.Context) error {
	v.keys.refreshIfIdle(ctx)
	return v.Problem()
}

// Problem returns why the last fetch gave no keys, or nil. It does not wait.
func (v *Verifier) Problem() error { return v.keys.lastProblem() }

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
	ok = ok && time.Now().Before(known.token.Expires)
	if ok {
		keys, _, err := v.keys.current(ctx)
		if err != nil {
			return nil, err
		}
		ok = keys == known.keys && time.Now().Before(known.token.Expires)
	}
	if !ok {
		var err error
		if known, err = v.verify(ctx, raw); err != nil {
			return nil, err
		}
		v.tokens.put(d, len(raw), known)
	}
	token := *known.token
	token.Tags = slices.Clone(token.Tags)
	return &token, nil
}

func (v *Verifier) verify(ctx context.Context, raw string) (verified, error) {
	signed, err := jose.ParseSignedCompact(raw, algorithms)
	if wrong, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return verified{}, refuse(ErrAlgorithm, "alg is %.20q", wrong.Got)
	} else if err != nil {
		return verified{}, ErrMalformed
	}
	claims, err := parseClaims(signed.UnsafePayloadWithoutVerification())
	if err != nil {
		return verified{}, err
	}
	keys, before, err := v.keys.current(ctx)
	if err != nil {
		if _, refusal := claims.expiry(time.Now()); refusal != nil {
			return verified{}, refusal // a retry would not help
		}
		return verified{}, err
	}
	keyID, forged := signed.Signatures[0].Header.KeyID, keys.verify(signed)
	token, audience, refusal := v.identify(claims, keys)
	// A foreign or expired token causes no fetch. Without a key ID, a new key cannot be told from a
	// bad signature.
	if refusal == nil && (forged == ErrUnknownKey || forged != nil && keyID == "") {
		if keys, err = v.keys.after(ctx, before); err != nil {
			return verified{}, err
		}
		forged = keys.verify(signed)
		token, audience, refusal = v.identify(claims, keys)
	}
	switch {
	case refusal != nil:
	case forged != nil:
		refusal = refuse(forged, "kid is %.100q", keyID)
	default:
		refusal = v.authorize(token, claims, audience)
	}
	if refusal != nil {
		refusal.Authentic = forged == nil
		return verified{}, refusal
	}
	return verified{token: token, keys: keys}, nil
}

// identify checks all claims but the scopes.
func (v *Verifier) identify(c claims, keys *keySet) (_ *Token, audience string, _ *Refusal) {
	audience, wrongAudience := c.audience(v.config.AudienceClaim, v.config.audiences())
	expires, wrongTime := c.expiry(time.Now())
	user, wrongUser := c.user(slices.Concat(v.config.UserClaims, []string{"sub", "client_id"}))
	return &Token{User: user, Expires: expires, loginOnly: v.config.StoredPermissions}, audience,
		cmp.Or(c.checkIssuer(v.config.issuers(keys.Issuer)), wrongAudience, wrongTime, wrongUser)
}

// authorize adds the scopes to an authentic token.
func (v *Verifier) authorize(t *Token, c claims, audience string) *Refusal {
	paths, prefix := v.config.scopePaths(), v.config.prefix(audience)
	scopes := withAliases(c.scopes(paths, audience), v.config.ScopeAliases)
	scopes = append(scopes, c.richScopes(v.config.ResourceType, audience)...)
	if err := t.addScopes(scopes, prefix, c); err != nil {
		return refuse(err, "the token of %q has %d scopes", t.User, len(scopes))
	}
	if len(t.Tags)+len(t.grants) == 0 && !t.loginOnly {
		v.warnings.Warn(v.config.Logger, "token has no valid scope for this cluster", "user", t.User,
			"scopes", abbreviate(strings.Join(scopes, " ")), "required_prefix", prefix,
			"claims_read", strings.Join(paths, " "), "claims_present", c.names())
	}
	return nil
}

// verify returns nil if one of the keys made the signature. Key IDs are compared only if both the
// token and the key have one.
func (s *keySet) verify(signed *jose.JSONWebSignature) error {
	header, failure := signed.Signatures[0].Header, ErrUnknownKey
	for _, key := range s.Keys {
		if header.KeyID == "" || key.KeyID == header.KeyID {
			failure = ErrSignature
		} else if key.KeyID != "" {
			continue
		}
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		if _, err := signed.Verify(key.Key); err == nil {
			return nil
		}
	}
	return failure
}
