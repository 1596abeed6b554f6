package auth

// KeyFilter reports whether a user may publish to one topic exchange with a routing key. It lets a
// node without the user's Access predict the answer of Access.AllowsTopic. Safe for concurrent use.
type KeyFilter func(key string) bool

// KeyPattern returns what Identity.KeyFilter needs to know about an exchange for which LimitsTopics
// is true. It is empty for a token user, whose identity includes the permissions.
func (a *Access) KeyPattern(exchange string) string { return a.topics[exchange][Write].text }

// KeyFilter returns the filter for an exchange. pattern is the result of Access.KeyPattern.
func (id *Identity) KeyFilter(vhost, exchange, pattern string) KeyFilter {
	if token := id.token; id.kind == tokenUser {
		return func(key string) bool { return token.AllowsTopic(Write.String(), vhost, exchange, key) }
	}
	return keyPatterns.get(pattern).matches
}

// keyPatterns keeps connections with the same topic permission from each compiling it.
var keyPatterns patternCache
