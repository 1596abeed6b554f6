package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const deadLetterKeyNote = "Warren checks x-dead-letter-routing-key when a queue is declared. "

// noteLogins reports where clients that work at the source need a setting or a permission in Warren.
func (r *remarks) noteLogins(u usage, d definitions, queues []*queue) {
	note := r.differences.add
	tokens := slices.Contains(u.plugins, "rabbitmq_auth_backend_oauth2")
	if tokens {
		note("Warren accepts tokens from one issuer, with an asymmetric signature, a matching iss, an exp and a " +
			"user name. It closes a connection whose token expires. See docs/secure/oauth.md.")
	}
	if slices.Contains(u.plugins, "rabbitmq_auth_backend_ldap") {
		note("LDAP settings and queries are not copied; translate them with docs/secure/ldap.md. A stored user logs in " +
			"through LDAP only if it has the tag ldap and no password.")
	}
	if slices.Contains(u.plugins, "rabbitmq_auth_backend_http") {
		note("The settings for HTTP authentication are not copied; translate them with warren convert-config. The service " +
			"is not asked about stored users, unless --auth-http-only is set. See docs/secure/http-auth.md.")
	}
	if slices.Contains(u.plugins, "rabbitmq_auth_mechanism_ssl") {
		note("A certificate's user is its common name by default. For RabbitMQ's default, set --tls-user-from " +
			"distinguished-name. Warren checks no revocation list. See docs/secure/tls-clients.md.")
	}
	for _, user := range d["users"] {
		if strings.Contains(user.text("name"), `=\<\<`) {
			note("Warren writes the value of each certificate attribute as text. Create these users again under the "+
				"name that a refused login logs.", describe("users", user))
		}
	}
	keys := deadLetterKeys(d, queues)
	for _, q := range queues {
		if tokens && keys[deadLetterExchange(q)] != nil && q.Arguments[deadLetterKey] != nil {
			note(deadLetterKeyNote+"A token that declares these needs a scope write:VHOST/EXCHANGE/KEY.", q.String())
		}
	}
	for _, p := range d["topic_permissions"] {
		vhost, user := p.text("vhost"), p.text("user")
		variables := strings.NewReplacer("{username}", regexp.QuoteMeta(user), "{vhost}", regexp.QuoteMeta(vhost))
		pattern, err := regexp.Compile(variables.Replace(p.text("write")))
		for _, q := range keys[queueID{vhost, p.text("exchange")}] {
			if key := q.Arguments.text(deadLetterKey); err != nil || p.text("write") == "" || !pattern.MatchString(key) {
				note(deadLetterKeyNote+"If these users declare such queues, their topic permissions must allow the keys.",
					fmt.Sprintf("user %q, such as %q of %v", user, key, q))
				break
			}
		}
	}
}

const deadLetterKey = "x-dead-letter-routing-key"

func deadLetterExchange(q *queue) queueID {
	return queueID{q.Vhost, q.Arguments.text("x-dead-letter-exchange")}
}

// deadLetterKeys returns the queues that dead-letter with a routing key, by topic exchange.
func deadLetterKeys(d definitions, queues []*queue) map[queueID][]*queue {
	isTopic := map[queueID]bool{}
	for _, x := range d["exchanges"] {
		isTopic[queueID{x.text("vhost"), x.text("name")}] = x.text("type") == "topic" ||
			x.child("arguments").text("x-delayed-type") == "topic"
	}
	found := map[queueID][]*queue{}
	for _, q := range queues {
		if x := deadLetterExchange(q); q.Arguments[deadLetterKey] != nil && (isTopic[x] || x.Name == "amq.topic") {
			found[x] = append(found[x], q)
		}
	}
	return found
}
