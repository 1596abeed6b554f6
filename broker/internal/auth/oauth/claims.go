package oauth

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	maxNameBytes = 255          // for user names and tags; the length of an AMQP short string
	clockSkew    = time.Minute  // how far nbf may be in the future
	latestTime   = 253402300799 // the end of the year 9999, in Unix seconds
)

// claims is a token's payload, with the value types of encoding/json.
type claims map[string]any

func parseClaims(payload []byte) (claims, error) {
	var c claims
	if !utf8.Valid(payload) || json.Unmarshal(payload, &c) != nil || c == nil {
		return nil, ErrMalformed
	}
	return c, nil
}

// check validates iss, aud, exp and nbf, and returns the expiry time.
func (c claims) check(issuer, audience string, now time.Time) (time.Time, error) {
	expires, expiresOK := c.time("exp")
	notBefore, notBeforeOK := c.time("nbf")
	audiences, _ := c["aud"].([]any)
	switch {
	case c["iss"] != issuer:
		return time.Time{}, ErrIssuer
	case c["aud"] != audience && !slices.Contains(audiences, any(audience)):
		return time.Time{}, ErrAudience
	case !expiresOK || !notBeforeOK:
		return time.Time{}, ErrMalformed
	case expires.IsZero():
		return time.Time{}, ErrNoExpiry
	case !now.Before(expires):
		return time.Time{}, ErrExpired
	case notBefore.After(now.Add(clockSkew)):
		return time.Time{}, ErrNotYetValid
	}
	return expires, nil
}

// time returns a date claim, rounded down to seconds, or the zero time if the claim is absent.
func (c claims) time(name string) (_ time.Time, ok bool) {
	if c[name] == nil {
		return time.Time{}, true
	}
	seconds, ok := c[name].(float64)
	return time.Unix(int64(min(max(seconds, 0), latestTime)), 0), ok
}

// user returns the first non-empty string among the claims at paths.
func (c claims) user(paths []string) (string, error) {
	for _, path := range paths {
		for _, value := range find(nil, map[string]any(c), path) {
			if name, _ := value.(string); validName(name) {
				return name, nil
			} else if name != "" {
				return "", ErrUserName
			}
		}
	}
	return "", ErrNoUser
}

// validName reports whether name can be a user name or a tag. It refuses U+FFFD, which JSON
// decoding substitutes for unpaired surrogates, because different names would become equal.
func validName(name string) bool {
	return name != "" && len(name) <= maxNameBytes &&
		!strings.ContainsFunc(name, func(r rune) bool { return unicode.IsControl(r) || r == utf8.RuneError })
}

// scopes returns the scopes in the claims at paths. A string is split at spaces. A list item is
// not, so that a role or group with a space in its name cannot add a scope.
func (c claims) scopes(paths []string) (scopes []string) {
	for _, path := range paths {
		for _, value := range find(nil, map[string]any(c), path) {
			switch value := value.(type) {
			case string:
				scopes = slices.AppendSeq(scopes, strings.SplitSeq(value, " "))
			case []any:
				for _, item := range value {
					if scope, ok := item.(string); ok {
						scopes = append(scopes, scope)
					}
				}
			}
		}
	}
	return scopes
}

// find appends the values at a dotted path below a JSON value. A key may itself contain dots, as in
// https://example.com/roles. The path continues into every item of a list.
func find(found []any, value any, path string) []any {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			found = find(found, item, path)
		}
	case map[string]any:
		if child, ok := value[path]; ok {
			return append(found, child)
		}
		for i := range len(path) {
			if path[i] == '.' {
				found = find(found, value[path[:i]], path[i+1:])
			}
		}
	}
	return found
}
