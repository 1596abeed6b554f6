package oauth

import (
	"encoding/json"
	"maps"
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

// checkIssuer refuses an iss claim that is not among accepted, unless there are none.
func (c claims) checkIssuer(accepted []string) *Refusal {
	if name, _ := c["iss"].(string); len(accepted) > 0 && !slices.Contains(accepted, name) {
		return refuse(ErrIssuer, "%s; accepted: %q", c.describe("iss"), accepted)
	}
	return nil
}

// audience returns the first of the accepted audiences that a claim names.
func (c claims) audience(claim string, accepted []string) (string, *Refusal) {
	optional := strings.EqualFold(claim, anyAudience)
	if optional || claim == "" {
		claim = "aud"
	}
	list, _ := c[claim].([]any)
	text, _ := c[claim].(string)
	i := slices.IndexFunc(accepted, func(a string) bool {
		return text == a || slices.Contains(list, any(a)) || claim == "aud" && slices.Contains(strings.Split(text, " "), a)
	})
	if i < 0 && !optional {
		return "", refuse(ErrAudience, "%s; accepted: %q; see also --oauth-audience-claim", c.describe(claim), accepted)
	}
	return accepted[max(i, 0)], nil
}

// expiry validates exp and nbf, and returns the expiry time.
func (c claims) expiry(now time.Time) (time.Time, *Refusal) {
	expires, expiresOK := c.time("exp")
	notBefore, notBeforeOK := c.time("nbf")
	switch {
	case !expiresOK || !notBeforeOK:
		return time.Time{}, refuse(ErrMalformed, "exp and nbf must be numbers; %s; %s", c.describe("exp"), c.describe("nbf"))
	case expires.IsZero():
		return time.Time{}, refuse(ErrNoExpiry, "%s", c.describe("exp"))
	case !now.Before(expires):
		return time.Time{}, refuse(ErrExpired, "exp is %v; %s", expires.UTC(), c.describe("sub"))
	case notBefore.After(now.Add(clockSkew)):
		return time.Time{}, refuse(ErrNotYetValid, "nbf is %v; %s", notBefore.UTC(), c.describe("sub"))
	}
	return expires, nil
}

// describe returns a claim's name and shortened value, for the log.
func (c claims) describe(name string) string {
	if c[name] == nil {
		return name + " is missing"
	}
	value, _ := json.Marshal(c[name]) // it came from JSON
	return name + " is " + abbreviate(string(value))
}

// names returns the shortened list of the claims' names, for the log.
func (c claims) names() string { return abbreviate(strings.Join(slices.Sorted(maps.Keys(c)), " ")) }

// time returns a date claim, rounded down to seconds, or the zero time if the claim is absent.
func (c claims) time(name string) (_ time.Time, ok bool) {
	if c[name] == nil {
		return time.Time{}, true
	}
	seconds, ok := c[name].(float64)
	return time.Unix(int64(min(max(seconds, 0), latestTime)), 0), ok
}

// user returns the first non-empty string among the claims at paths.
func (c claims) user(paths []string) (string, *Refusal) {
	for _, path := range paths {
		for _, m := range c.find(path) {
			if name, _ := m.value.(string); validName(name) {
				return name, nil
			} else if name != "" {
				return "", refuse(ErrUserName, "%s is %.300q", path, name)
			}
		}
	}
	return "", refuse(ErrNoUser, "the name must be a string; the token has these claims: %s", c.names())
}

// validName reports whether name can be a user name or a tag. It refuses U+FFFD, which JSON
// decoding substitutes for unpaired surrogates, because different names would become equal.
func validName(name string) bool {
	return name != "" && len(name) <= maxNameBytes &&
		!strings.ContainsFunc(name, func(r rune) bool { return unicode.IsControl(r) || r == utf8.RuneError })
}

// texts appends a JSON value if it is a string, and the strings in it if it is a list.
func texts(found []string, value any) []string {
	switch value := value.(type) {
	case string:
		return append(found, value)
	case []any:
		for _, item := range value {
			found = texts(found, item)
		}
	}
	return found
}

// match is a JSON value at a path.
type match struct {
	value  any
	inList bool // the object that holds the value is an item of a list
}

// find returns the values at a dotted path. A key may itself contain dots, as in
// https://example.com/roles. The path continues into every item of a list.
func (c claims) find(path string) []match { return find(nil, map[string]any(c), path, false) }

func find(found []match, value any, path string, inList bool) []match {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			found = find(found, item, path, true)
		}
	case map[string]any:
		if child, ok := value[path]; ok {
			return append(found, match{child, inList})
		}
		for i := range len(path) {
			if path[i] == '.' {
				found = find(found, value[path[:i]], path[i+1:], false)
			}
		}
	}
	return found
}
