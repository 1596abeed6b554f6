package oauth

import (
	"net/url"
	"slices"
	"strings"
)

// maxPatternBytes limits the literal text of a pattern after claims are substituted. A longer
// pattern could match no name or routing key, which are AMQP short strings.
const maxPatternBytes = 255

// pattern is a wildcard pattern: one or more segments, with a * between each two.
type pattern []segment

// segment is literal text: one or more pieces, with the variable {vhost} between each two.
type segment []string

// parsePattern parses one part of a scope and substitutes the claims in it. It fails for invalid
// percent-encoding, and for a variable that is not a non-empty string claim: treating that as empty
// would turn {team}* into *.
func parsePattern(text string, variables claims) (_ pattern, ok bool) {
	var p pattern
	size := 0
	for rest := range strings.SplitSeq(text, "*") {
		s := segment{""}
		for rest != "" {
			literal, name, after, isVariable := cutVariable(rest)
			literal, err := url.QueryUnescape(literal) // + is a space, as in RabbitMQ
			if err != nil {
				return nil, false
			}
			value := ""
			if isVariable && name != "vhost" {
				if value, _ = variables[name].(string); value == "" {
					return nil, false
				}
			}
			size += len(literal) + len(value)
			if size > maxPatternBytes {
				return nil, false
			}
			s[len(s)-1] += literal + value
			if name == "vhost" {
				s = append(s, "")
			}
			rest = after
		}
		p = append(p, s)
	}
	return p, true
}

// HasTopicWildcard reports whether a name, as part of a binding key, would match other names.
func HasTopicWildcard(name string) bool {
	name = "." + name + "."
	return strings.Contains(name, ".*.") || strings.Contains(name, ".#.")
}

// insertsTopicWildcard reports whether a claim that text names has a topic wildcard.
func insertsTopicWildcard(text string, variables claims) bool {
	for rest := range strings.SplitSeq(text, "*") {
		for rest != "" {
			var name string
			_, name, rest, _ = cutVariable(rest)
			if value, _ := variables[name].(string); name != "vhost" && HasTopicWildcard(value) {
				return true
			}
		}
	}
	return false
}

// cutVariable splits text around its first {name}.
func cutVariable(text string) (before, name, after string, found bool) {
	before, rest, _ := strings.Cut(text, "{")
	if name, after, found = strings.Cut(rest, "}"); !found {
		return text, "", "", false
	}
	return before, name, after, true
}

// match reports whether the pattern matches all of subject. It never backtracks: the leftmost
// occurrence of a segment leaves the most room for the following ones.
func (p pattern) match(subject, vhost string) bool {
	subject, ok := strings.CutPrefix(subject, p[0].text(vhost))
	if !ok || len(p) == 1 {
		return ok && subject == ""
	}
	for _, s := range p[1 : len(p)-1] {
		if _, subject, ok = strings.Cut(subject, s.text(vhost)); !ok {
			return false
		}
	}
	return strings.HasSuffix(subject, p[len(p)-1].text(vhost))
}

func (p pattern) hasVhost() bool {
	return slices.ContainsFunc(p, func(s segment) bool { return len(s) > 1 })
}

func (s segment) text(vhost string) string { return strings.Join(s, vhost) }

func (p pattern) String() string {
	parts := make([]string, len(p))
	for i, s := range p {
		parts[i] = strings.ReplaceAll(s.text("{vhost}"), "/", "%2F")
	}
	return strings.Join(parts, "*")
}
