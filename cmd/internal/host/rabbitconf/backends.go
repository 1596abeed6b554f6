package rabbitconf

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"time"
)

const aliasPrefix = "auth_oauth2.scope_aliases."

func oauthRules() []rule {
	const p, see = "auth_oauth2.", "see docs/secure/oauth.md for Warren's settings"
	return []rule{
		flag(p+"issuer", "oauth-issuer"),
		flag(p+"jwks_uri "+p+"jwks_url", "oauth-jwks-url"),
		list(p+"signing_keys.*", "oauth-keys"),
		{p + "default_key", "Not needed: Warren tries each key", nil},
		flag(p+"https.cacertfile", "oauth-ca"),
		only(p+"https.peer_verification "+p+"https.verify", "verify_peer", "name the issuer's CA in "+p+"https.cacertfile"),
		only(p+"https.hostname_verification", "wildcard", "remove the line"),
		flag(p+"resource_server_id", "oauth-audience"),
		flag(p+"resource_server_type", "oauth-resource-type"),
		flag(p+"scope_prefix", "oauth-scope-prefix"),
		list(p+"preferred_username_claims.*", "oauth-user-claims"),
		{p + "additional_scopes_key", "`--oauth-scope-claims`", func(t *translator, e entry) {
			for claim := range strings.FieldsSeq(e.value) {
				t.add("oauth-scope-claims", claim, e)
			}
		}},
		{p + "verify_aud", "`--oauth-audience-claim`", func(t *translator, e entry) {
			if t.isFalse(e.key) {
				t.set("oauth-audience-claim", "none", e)
			}
		}},
		{aliasPrefix + "*", "`--oauth-scope-aliases`", (*translator).scopeAlias},
		refused(p+"*", see),
	}
}

// scopeAlias translates NAME = SCOPES, or the pair N.alias = NAME and N.scope = SCOPES.
func (t *translator) scopeAlias(e entry) {
	name := strings.TrimPrefix(e.key, aliasPrefix)
	if index, ok := strings.CutSuffix(e.key, ".scope"); ok {
		name = t.text(index+".alias", "")
	}
	// The flag's value is split at commas that follow no backslash, and at its last equals sign.
	switch {
	case strings.HasSuffix(e.key, ".alias"):
	case name == "":
		t.doubt(e, "needs the name of its alias, in the key that ends with .alias")
	case name != strings.TrimSpace(name) || strings.Contains(name, `\,`):
		t.doubt(e, "the name of an alias cannot begin or end with a space, or have a backslash before a comma")
	case strings.Contains(e.value, "=") || strings.Contains(e.value+",", `\,`):
		t.doubt(e, "write an equals sign in a scope as %3D, and a backslash as %5C")
	default:
		t.add("oauth-scope-aliases", name+"="+e.value, e)
	}
}

func ldapRules() []rule {
	const p, see = "auth_ldap.", "see docs/secure/ldap.md for Warren's settings"
	return []rule{
		{p + "servers.* " + p + "port " + p + "use_ssl " + p + "use_starttls", "`--ldap-servers`, `--ldap-starttls`", nil},
		flag(p+"ssl_options.cacertfile", "ldap-ca"),
		only(p+"ssl_options.verify", "verify_peer", "name the directory's CA in "+p+"ssl_options.cacertfile"),
		{p + "user_dn_pattern " + p + "user_bind_pattern", "`--ldap-user-dn`", nil},
		flag(p+"dn_lookup_base", "ldap-user-base"),
		flag(p+"dn_lookup_attribute", "ldap-name-attribute"),
		flag(p+"group_lookup_base", "ldap-group-base"),
		{p + "*_bind.user_dn " + p + "*_bind.password", "`--ldap-bind-dn`, `--ldap-bind-password-file`", nil},
		only(p+"dn_lookup_bind "+p+"other_bind", "as_user", see),
		{p + "queries.*", "Needs [grants](../secure/ldap.md#from-rabbitmq) in `WARREN_LDAP_GRANTS`", nil},
		duration(p+"timeout", "ldap-timeout", time.Millisecond, 100*time.Millisecond, 7*time.Second),
		ignored(p+"log "+p+"connection_pool_size "+p+"idle_timeout", "Warren manages its LDAP connections itself"),
		refused(p+"*", see),
	}
}

// backendSet tells which services check logins besides the stored users.
type backendSet struct{ ldap, http, cached, oauth bool }

// backend returns the short names of what authenticates and what authorizes for a key.
func (t *translator) backend(key string) (authn, authz string) {
	name := func(value string) string {
		return strings.TrimSuffix(strings.TrimPrefix(strings.ToLower(value), "rabbit_auth_backend_"), "2")
	}
	authn = t.text(key+".authn", t.text(key, ""))
	return name(authn), name(t.text(key+".authz", authn))
}

func (t *translator) backends() (set backendSet) {
	given, done := t.all("auth_backends.*"), map[string]bool{}
	slices.SortStableFunc(given, func(a, b entry) int { return cmp.Compare(position(a), position(b)) })
	var internal, service entry
	for _, e := range given {
		key := strings.TrimSuffix(strings.TrimSuffix(e.key, ".authn"), ".authz")
		if done[key] {
			continue
		}
		done[key] = true
		authn, authz := t.backend(key)
		cached := authn == "cache" && authz == authn
		if cached {
			authn, authz = t.backend("auth_cache.cached_backend")
		}
		cacheTime := map[bool]string{false: "0s", true: "15s"}[cached]
		switch stored := authz == "internal"; {
		case authn == "internal" && stored:
			internal = cmp.Or(internal, e)
		case authn == "http" && authz == authn && set.http: // it would repeat the first one's denial
		case authn == "http" && authz == authn && !set.ldap:
			set.http, set.cached, service = true, cached, e
			t.set("auth-http-cache-time", cacheTime, e)
		case authn != authz && (authn == "http" || authz == "http"):
			t.refuse(e, "not supported; the backend http must decide both logins and permissions")
		case authn == "ldap" && (stored || authz == authn) && !set.ldap && !set.http:
			set.ldap, set.cached = true, cached
			t.set("ldap-cache-time", cacheTime, e)
			t.ldap(e, stored)
		case authn == "oauth" && (stored || authz == authn) && !set.oauth:
			if set.oauth = true; stored {
				t.set("oauth-permissions", "stored", e)
			}
			if t.all("auth_oauth2.resource_server_id") == nil {
				t.needs(e, "WARREN_OAUTH_AUDIENCE", "auth_oauth2.resource_server_id, or the audience")
			}
		default:
			t.refuse(e, "not supported; use internal, oauth2 and either ldap or http, each at most once")
		}
	}
	if set.http {
		t.httpAuth(service, internal)
	} else if internal.key == "" && (set.ldap || set.oauth) {
		t.refuse(given[0], "Warren always accepts the passwords of stored users; add internal to auth_backends, and delete "+
			"the users that must not log in")
	}
	return set
}

// ldap translates the keys that depend on each other. With stored, users get their rights from Warren.
func (t *translator) ldap(backend entry, stored bool) {
	const p = "auth_ldap."
	scheme, servers := "ldap://", t.all(p+"servers.*")
	if servers == nil {
		t.needs(backend, "WARREN_LDAP_SERVERS", "auth_ldap.servers, or the servers")
		return
	}
	if t.isTrue(p + "use_ssl") {
		scheme = "ldaps://"
	} else if !t.isTrue(p + "use_starttls") {
		t.set("ldap-starttls", "none", backend)
	}
	for _, e := range servers {
		t.add("ldap-servers", scheme+net.JoinHostPort(e.value, t.text(p+"port", "389")), e)
	}
	binds := []string{p + "dn_lookup_bind.", p + "other_bind."}
	if e := t.common("user_dn", binds); e.key != "" {
		t.set("ldap-bind-dn", e.value, e)
		t.Secrets["ldap-bind-password-file"] = t.common("password", binds).value
	}
	pattern := cmp.Or(t.entries[p+"user_bind_pattern"], t.entries[p+"user_dn_pattern"])
	switch name := strings.ReplaceAll(cmp.Or(pattern.value, "${username}"), "${username}", "{username}"); {
	case strings.Contains(name, "${"):
		t.needs(pattern, "WARREN_LDAP_USER_DN", "the pattern")
	case t.all(binds[0]+"user_dn") == nil:
		t.set("ldap-user-dn", name, cmp.Or(pattern, backend))
	case name != "{username}":
		t.set("ldap-user-filter", "("+t.text(p+"dn_lookup_attribute", "uid")+"="+name+")", pattern)
	}
	switch queries := t.all(p + "queries.*"); {
	case stored:
		t.note(backend, "give the tag ldap to the stored users who log in through LDAP")
	case queries != nil:
		t.needs(queries[0], "WARREN_LDAP_GRANTS", "the rights of groups (docs/secure/ldap.md)")
	default: // the queries are often in advanced.config, so their absence here must not grant everything
		t.needs(backend, "WARREN_LDAP_GRANTS", "the rights of groups (RabbitMQ's default is '* => configure:*/* write:*/* read:*/*')")
	}
}
