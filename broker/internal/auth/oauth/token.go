package oauth

import (
	"slices"
	"strings"
	"time"
)

// maxScopes limits the distinct permission and tag scopes of a token, and so the cost of a check.
const maxScopes = 512

// Token is a verified token. Its methods are safe for concurrent use and do not check Expires.
type Token struct {
	User    string
	Expires time.Time
	Tags    []string // from the tag scopes, without duplicates

	grants    []grant
	loginOnly bool // not encoded
}

// FromScopes returns a token that never expires, for a user who has logged in by other means. The scopes
// have no prefix, and may contain {username}.
func FromScopes(user string, scopes []string) (*Token, error) {
	t := &Token{User: user, Expires: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}
	return t, t.addScopes(scopes, "", claims{"username": user})
}

// IsLoginOnly reports whether a token from Verify has the permissions of the stored user of its name.
func IsLoginOnly(t *Token) bool { return t.loginOnly }

// Permissions returns a token's permission scopes without their routing keys, for the log.
func Permissions(t *Token) (scopes []string) {
	for _, g := range t.grants {
		scopes = append(scopes, g.permission+":"+g.vhost.String()+"/"+g.resource.String())
	}
	return scopes
}

// grant is a parsed permission scope.
type grant struct {
	permission           string
	vhost, resource, key pattern // key is nil if the scope has no routing key
}

// HasVhost reports whether any permission scope applies to the vhost.
func (t *Token) HasVhost(vhost string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool { return g.vhost.match(vhost, vhost) })
}

// AllowsAny reports whether the token has a permission on anything in a vhost.
func (t *Token) AllowsAny(permission, vhost string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool {
		return g.permission == permission && g.vhost.match(vhost, vhost)
	})
}

// Allows reports whether the token has a permission (configure, write or read) on a queue or
// exchange. The routing key of a scope is ignored.
func (t *Token) Allows(permission, vhost, resource string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool { return g.covers(permission, vhost, resource) })
}

// AllowsTopic reports whether the token has a permission on a routing key of a topic exchange. As
// in RabbitMQ, a scope without a routing key allows none.
func (t *Token) AllowsTopic(permission, vhost, exchange, key string) bool {
	return slices.ContainsFunc(t.grants, func(g grant) bool {
		return g.key != nil && g.covers(permission, vhost, exchange) && g.key.match(key, vhost) &&
			!(permission == "read" && g.key.hasVhost() && HasTopicWildcard(vhost))
	})
}

func (g *grant) covers(permission, vhost, resource string) bool {
	return g.permission == permission && g.vhost.match(vhost, vhost) && g.resource.match(resource, vhost)
}

// addScopes adds the tags and permissions of the scopes that begin with prefix. It ignores invalid
// scopes, which may be meant for another service.
func (t *Token) addScopes(scopes []string, prefix string, variables claims) error {
	seen := map[string]bool{}
	for _, scope := range scopes {
		scope, ok := strings.CutPrefix(scope, prefix)
		if !ok || seen[scope] {
			continue
		}
		seen[scope] = true
		switch kind, rest, _ := strings.Cut(scope, ":"); kind {
		case "tag":
			if validName(rest) {
				t.Tags = append(t.Tags, rest)
			}
		case "configure", "write", "read":
			if g, ok := parseGrant(kind, rest, variables); ok && !t.loginOnly {
				t.grants = append(t.grants, g)
			}
		}
		if len(t.Tags)+len(t.grants) > maxScopes {
			return ErrTooManyScopes
		}
	}
	return nil
}

// parseGrant parses VHOST/NAME or VHOST/NAME/KEY.
func parseGrant(permission, text string, variables claims) (_ grant, ok bool) {
	var patterns [3]pattern
	parts := strings.SplitN(text, "/", len(patterns)+1)
	if len(parts) < 2 || len(parts) > len(patterns) {
		return grant{}, false
	}
	for i, part := range parts {
		if patterns[i], ok = parsePattern(part, variables); !ok {
			return grant{}, false
		}
	}
	if permission == "read" && len(parts) == 3 && insertsTopicWildcard(parts[2], variables) {
		patterns[2] = nil
	}
	return grant{permission: permission, vhost: patterns[0], resource: patterns[1], key: patterns[2]}, true
}
