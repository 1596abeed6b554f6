package ldap

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
)

var tags = []string{"management", "policymaker", "monitoring", "administrator", "impersonator"}

// grant gives scopes to the members of a group.
type grant struct {
	group  *goldap.DN // nil for every user
	scopes []string
}

// parseGrant parses GROUP => RIGHTS. A DN cannot contain the arrow, because it must escape ">".
func parseGrant(text string) (g grant, err error) {
	group, rights, _ := strings.Cut(text, "=>")
	if group = strings.TrimSpace(group); group == "" || strings.TrimSpace(rights) == "" {
		return grant{}, fmt.Errorf("%q must be GROUP => RIGHTS, where GROUP is a DN or *", text)
	}
	if strings.Contains(rights, "=>") {
		return grant{}, fmt.Errorf("%q has several grants; separate them with a semicolon", text)
	}
	if group != "*" {
		if g.group, err = parseDN(group); err != nil {
			return grant{}, err
		}
	}
	for right := range strings.FieldsSeq(rights) {
		scope, err := parseRight(right)
		if err != nil {
			return grant{}, err
		}
		g.scopes = append(g.scopes, scope)
	}
	return g, nil
}

// parseRight returns the scope for a right. Unlike a scope, a right without a routing key allows all.
func parseRight(right string) (scope string, err error) {
	kind, rest, _ := strings.Cut(right, ":")
	if kind = strings.ToLower(kind); kind == "tag" {
		if rest = strings.ToLower(rest); !slices.Contains(tags, rest) {
			return "", fmt.Errorf("the tag in %q must be one of %s", right, strings.Join(tags, ", "))
		}
		return "tag:" + rest, nil
	}
	if scope = kind + ":" + rest; strings.Count(rest, "/") == 1 {
		scope += "/*"
	}
	if kind == "configure" && strings.Count(rest, "/") > 1 {
		return "", fmt.Errorf("%q has a routing key, which only read and write take; write a / in a name as %%2F", right)
	}
	t, err := oauth.FromScopes("user", []string{scope})
	if err != nil || len(oauth.Permissions(t)) == 0 || slices.ContainsFunc(strings.Split(rest, "/"), mistake.MatchString) {
		return "", fmt.Errorf("%q is not a right; write tag:TAG, or configure, write or read and :VHOST/NAME, "+
			"with spaces between rights, * as the wildcard, {username} for the user and %%2F for the vhost /", right)
	}
	return scope, nil
}

// formatRight is the reverse of parseRight, for one user.
func formatRight(scope, user string) string {
	if strings.Count(scope, "/") == 2 {
		scope = strings.TrimSuffix(scope, "/*")
	}
	return strings.ReplaceAll(scope, userVariable, url.PathEscape(user))
}

// mistake recognizes patterns that are valid but would not match what their author means: an empty one,
// a regular expression, a list, or a variable in RabbitMQ's notation.
var mistake = regexp.MustCompile(`^$|^\.\*$|^\^|\$$|\\\.|[|,]|\$\{`)

// scopesOf returns the scopes of a member of groups.
func (s *settings) scopesOf(groups []*goldap.DN) (scopes []string) {
	for _, g := range s.grants {
		if g.group == nil || slices.ContainsFunc(groups, g.group.EqualFold) {
			scopes = append(scopes, g.scopes...)
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

func (s *settings) grantsToGroups() bool {
	return slices.ContainsFunc(s.grants, func(g grant) bool { return g.group != nil })
}

func (s *settings) inGroupBase(group *goldap.DN) bool {
	return s.groupBase.AncestorOfFold(group) || s.groupBase.EqualFold(group)
}
