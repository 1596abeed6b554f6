package rabbitconf

import (
	"cmp"
	"net/url"
	"strings"
)

const (
	resourcePrefix = "management.oauth_resource_servers."
	discoveryPath  = ".well-known/openid-configuration"
)

// consoleLoginRules cover the keys that consoleLogin reads.
func consoleLoginRules() []rule {
	const p, a = "management.oauth_", "auth_oauth2."
	return []rule{
		{p + "enabled " + p + "client_id", "`--oauth-client-id`", nil},
		{p + "client_secret", "`--oauth-client-secret-file`", nil},
		{p + "scopes", "`--oauth-client-scopes`", nil},
		{p + "provider_url " + p + "metadata_url", "`--oauth-client-discovery-url`", nil},
		{p + "authorization_endpoint_params.*", "`--oauth-authorization-params`", nil},
		{p + "token_endpoint_params.*", "`--oauth-token-params`", nil},
		{p + "disable_basic_auth", "`--oauth-console-passwords`; without this key, the console keeps its password form", nil},
		{p + "response_type", "Only `code`", nil},
		{p + "initiated_logon_type", "Only `sp_initiated`", nil},
		{resourcePrefix + "*", "Like the keys above, for the resource server in `auth_oauth2.resource_server_id`; others must be disabled", nil},
		{a + "authorization_endpoint " + a + "token_endpoint", "`--oauth-authorization-url`, `--oauth-token-url`", nil},
		{a + "discovery_endpoint_path " + a + "discovery_endpoint_params.*", "`--oauth-discovery-url`", nil},
		ignored(a+"end_session_endpoint", "logging out revokes the refresh token, and the next login asks for credentials"),
	}
}

// consoleLogin translates the console's login at the OAuth 2 provider. tokens tells whether
// auth_backends has oauth2.
func (t *translator) consoleLogin(tokens bool) {
	const p = "management."
	if tokens {
		t.discovery()
	}
	enabled := t.entries[p+"oauth_enabled"]
	if !t.isTrue(p + "oauth_enabled") {
		for _, e := range t.all(p + "oauth_*") {
			if e.key != enabled.key {
				t.note(e, "has no effect, because management.oauth_enabled is not true")
			}
		}
		return
	}
	if !tokens {
		t.refuse(enabled, "needs oauth2 in auth_backends")
		return
	}
	own := t.resourceServer()
	get := func(name string) entry { return cmp.Or(t.entries[own+name], t.entries[p+name]) }
	if t.isTrue(own + "disabled") {
		t.refuse(t.entries[own+"disabled"], "leaves the console without a provider; set management.oauth_enabled to false")
	}
	for _, allowed := range [][2]string{{"oauth_response_type", "code"}, {"oauth_initiated_logon_type", "sp_initiated"}} {
		if e := get(allowed[0]); e.key != "" {
			only(e.key, allowed[1], "register the console for the authorization code flow").apply(t, e)
		}
	}
	if get("oauth_client_id").value == "" {
		t.needs(enabled, "WARREN_OAUTH_CLIENT_ID", "management.oauth_client_id, or the client ID")
	}
	for flag, e := range map[string]entry{"oauth-client-id": get("oauth_client_id"),
		"oauth-authorization-url": t.entries["auth_oauth2.authorization_endpoint"], "oauth-token-url": t.entries["auth_oauth2.token_endpoint"]} {
		if e.value != "" {
			t.set(flag, e.value, e)
		}
	}
	if secret := get("oauth_client_secret").value; secret != "" {
		t.Secrets["oauth-client-secret-file"] = secret
	}
	for scope := range strings.FieldsSeq(get("oauth_scopes").value) {
		t.add("oauth-client-scopes", scope, get("oauth_scopes"))
	}
	for _, endpoint := range []string{"authorization", "token"} {
		prefix := own + "oauth_" + endpoint + "_endpoint_params."
		if t.below(prefix) == nil {
			prefix = p + "oauth_" + endpoint + "_endpoint_params."
		}
		for _, e := range t.below(prefix) {
			t.add("oauth-"+endpoint+"-params", e.key[len(prefix):]+"="+e.value, e)
		}
	}
	provider, issuer := get("oauth_provider_url"), t.text("auth_oauth2.issuer", "")
	if e := get("oauth_metadata_url"); e.value != "" {
		t.set("oauth-client-discovery-url", e.value, e)
	} else if base := strings.TrimSuffix(provider.value, "/"); base != "" && base != strings.TrimSuffix(issuer, "/") {
		t.set("oauth-client-discovery-url", base+"/"+discoveryPath, provider)
	}
	for _, e := range []entry{get("oauth_metadata_url"), provider, t.entries["auth_oauth2.issuer"]} {
		if e.value != "" {
			t.noteBrowserURL(e)
			break
		}
	}
	if e, given := t.entries[p+"oauth_disable_basic_auth"]; !given {
		t.note(enabled, "the console keeps its password form; to remove it, set management.oauth_disable_basic_auth to true")
	} else if t.isTrue(e.key) {
		t.set("oauth-console-passwords", "refuse", e)
	}
}

// noteBrowserURL warns about the provider's URL in e, unless the nodes get their keys from the same host.
// RabbitMQ's nodes need not reach it, because its console redeems the code in the browser.
func (t *translator) noteBrowserURL(e entry) {
	const p = "auth_oauth2."
	hostOf := func(text string) string {
		if u, err := url.Parse(text); err == nil {
			return strings.ToLower(u.Host)
		}
		return ""
	}
	keys := cmp.Or(t.text(p+"jwks_uri", ""), t.text(p+"jwks_url", ""), t.text(p+"issuer", ""))
	if t.text(p+"token_endpoint", t.site.env["WARREN_OAUTH_TOKEN_URL"]) == "" && hostOf(e.value) != hostOf(keys) {
		t.note(e, "every node must reach this URL for logins at the console; if only browsers do, give the nodes' URL for "+
			"tokens in WARREN_OAUTH_TOKEN_URL, and the login page in WARREN_OAUTH_AUTHORIZATION_URL")
	}
}

// below returns the entries whose keys have a prefix, which is not a pattern.
func (t *translator) below(prefix string) (list []entry) {
	for _, key := range t.keys {
		if strings.HasPrefix(key, prefix) {
			list = append(list, t.entries[key])
		}
	}
	return list
}

// resourceServer returns the prefix of the console's keys for the node's audience, and refuses the
// keys for other audiences.
func (t *translator) resourceServer() (own string) {
	const known = "id disabled label oauth_client_id oauth_client_secret oauth_scopes oauth_provider_url oauth_metadata_url " +
		"oauth_response_type oauth_initiated_logon_type oauth_authorization_endpoint_params.* oauth_token_endpoint_params.*"
	own = resourcePrefix + "."
	for _, e := range t.below(resourcePrefix) {
		name, setting, _ := strings.Cut(e.key[len(resourcePrefix):], ".")
		switch prefix := resourcePrefix + name + "."; {
		case !matches(known, setting):
			t.refuse(e, "unknown setting; correct or remove it")
		case strings.EqualFold(t.text(prefix+"id", name), t.text("auth_oauth2.resource_server_id", "")):
			if own = prefix; setting == "label" {
				t.note(e, "ignored: the console has one login button")
			}
		case !t.isTrue(prefix + "disabled"):
			t.refuse(e, "the console logs in only for auth_oauth2.resource_server_id; disable or remove this resource server")
		}
	}
	return own
}

// discovery translates the keys that move the issuer's discovery document.
func (t *translator) discovery() {
	const p = "auth_oauth2.discovery_endpoint_"
	given, query := t.all(p+"path "+p+"params.*"), url.Values{}
	issuer := t.text("auth_oauth2.issuer", "")
	if given == nil {
		return
	} else if issuer == "" {
		t.needs(given[0], "WARREN_OAUTH_DISCOVERY_URL", "auth_oauth2.issuer, or the document's URL")
		return
	}
	for _, e := range t.below(p + "params.") {
		query.Set(e.key[len(p+"params."):], e.value)
	}
	document := strings.TrimSuffix(issuer, "/") + "/" + strings.TrimPrefix(t.text(p+"path", discoveryPath), "/")
	t.set("oauth-discovery-url", strings.TrimSuffix(document+"?"+query.Encode(), "?"), given[0])
}
