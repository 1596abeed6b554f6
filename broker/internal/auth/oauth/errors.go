package oauth

import (
	"errors"
	"fmt"
)

// ErrUnavailable means that the token may be valid, but the key to verify it cannot be fetched. The
// client should retry. The cause is logged.
var ErrUnavailable = errors.New("the token cannot be verified because the issuer's signing keys are unavailable; try again later")

// The reasons for refusing a token. No message contains a setting or text from the token, so each
// is safe to log and to send to the client.
var (
	ErrTooLarge      = fmt.Errorf("the token is larger than %d KiB; request fewer scopes or claims", MaxTokenBytes>>10)
	ErrMalformed     = errors.New("the token is not a well-formed signed JWT; send the access token exactly as it was issued")
	ErrAlgorithm     = errors.New("the token's signature algorithm is not accepted; the issuer must sign with RSA, ECDSA or Ed25519")
	ErrIssuer        = errors.New("the token is from another issuer; its iss claim must equal the node's --oauth-issuer")
	ErrAudience      = errors.New("the token is for another audience; its aud claim must include the node's --oauth-audience")
	ErrNoExpiry      = errors.New("the token has no expiry time; the issuer must set the exp claim")
	ErrExpired       = errors.New("the token has expired; request a new one")
	ErrNotYetValid   = errors.New("the token is not valid yet; check the clocks of the issuer and the node")
	ErrUnknownKey    = errors.New("the token is signed with a key that the issuer does not publish; request a new token")
	ErrSignature     = errors.New("the token's signature is invalid; send the access token exactly as it was issued")
	ErrNoUser        = errors.New("the token names no user; it needs sub, client_id or a claim from --oauth-user-claims")
	ErrUserName      = fmt.Errorf("the token's user name must be 1 to %d bytes of UTF-8 without control characters", maxNameBytes)
	ErrTooManyScopes = fmt.Errorf("the token has more than %d scopes for this cluster; use wildcards to combine them", maxScopes)
)

// Refusal is one of the reasons with its details.
type Refusal struct {
	reason error
	// Claims describes what did not match. It quotes settings and the token, so it is only for the log.
	Claims string
	// Authentic means that the issuer has signed the token, which therefore is not a guess.
	Authentic bool
}

func refuse(reason error, format string, args ...any) *Refusal {
	return &Refusal{reason: reason, Claims: fmt.Sprintf(format, args...)}
}

func (r *Refusal) Error() string { return r.reason.Error() }
func (r *Refusal) Unwrap() error { return r.reason }
