package identity

// provider is an issuer with equivalent settings for both brokers. In all its texts, ORIGIN stands for
// the URL of the mock server, and KEYFILE for a PEM file with its public key.
type provider struct {
	name               string
	path, issuer, keys string // the issuer's path, its name in the discovery document, and the keys' path
	warren             string // "" takes the settings from the manual
	audiences          []string
	rabbit             []string // settings of each of RabbitMQ's resource servers
	claims             string   // common to the tokens, besides iss and exp
	tokens             []token
}

// token is further claims, where null removes one, and what they allow; see node.rights. rabbit is
// RabbitMQ's result if it differs, which the manual must say.
type token struct{ claims, want, rabbit string }

const (
	tenant      = "11111111-1111-1111-1111-111111111111"
	application = "22222222-2222-2222-2222-222222222222"
)

var providers = []provider{{
	name: "Keycloak", path: "/realms/prod", issuer: "ORIGIN/realms/prod", keys: "/realms/prod/protocol/openid-connect/certs",
	audiences: []string{"warren"},
	rabbit: []string{"additional_scopes_key = realm_access.roles resource_access.warren.roles",
		"preferred_username_claims.1 = preferred_username", "scope_prefix = warren."},
	claims: `"aud":["warren","account"],"sub":"f1c3","typ":"Bearer","azp":"app","preferred_username":"ann","scope":"profile email"`,
	tokens: []token{
		{claims: `"scope":"email warren.read:*/* warren.tag:management"`, want: "read ann[management]"},
		{claims: `"realm_access":{"roles":["offline_access","warren.write:*/*"]},"resource_access":{"warren":{"roles":["warren.read:%2F/q"]}}`, want: "write read"},
		{claims: `"resource_access":{"account":{"roles":["warren.read:*/*"]}}`},
		{claims: `"realm_access":{"roles":["team warren.read:*/*"]}`},
		{claims: `"authorization":{"permissions":[{"rsname":"a","scopes":["warren.read:*/*"]},{"rsname":"b"},{"scopes":["warren.write:*/*"]}]}`, want: "write read"},
		{claims: `"authorization":{"permissions":[{"scopes":["warren.read:*/* warren.write:*/*"]},{"scopes":"warren.configure:*/*"}]}`, want: "configure write read", rabbit: "configure write read dead-letter"},
		{claims: `"aud":"account","scope":"warren.read:*/*"`},
		{claims: `"aud":null,"scope":"warren.read:*/*"`},
	},
}, {
	name: "Entra ID", path: "/" + tenant + "/v2.0", issuer: "ORIGIN/" + tenant + "/v2.0", keys: "/" + tenant + "/discovery/v2.0/keys",
	audiences: []string{application, "api://" + application},
	rabbit:    []string{"additional_scopes_key = roles", "scope_prefix = warren."},
	claims:    `"aud":"` + application + `","sub":"x9","tid":"` + tenant + `","ver":"2.0","roles":["warren.read:*/*"]`,
	tokens: []token{
		{claims: `"azp":"app"`, want: "read"},
		{claims: `"ver":"1.0","iss":"https://sts.windows.net/` + tenant + `/","aud":"api://` + application + `"`, want: "read"},
		{claims: `"_claim_names":{"groups":"src1"}`, want: "read"},
		{claims: `"iss":"https://sts.windows.net/` + application + `/"`, rabbit: "read"},
	},
}, {
	name: "Okta", path: "/oauth2/default", issuer: "ORIGIN/oauth2/default", keys: "/oauth2/default/v1/keys",
	audiences: []string{"api://default"},
	rabbit: []string{"additional_scopes_key = scp groups", "scope_prefix = warren.",
		"scope_aliases.admin = warren.tag:administrator warren.configure:*/* warren.write:*/*/* warren.read:*/*/*"},
	claims: `"ver":1,"aud":"api://default","cid":"0oa1","sub":"ann@example.com","scp":["openid"]`,
	tokens: []token{
		{claims: `"scp":["warren.write:*/*/k"]`, want: "write topic"},
		{claims: `"groups":["Everyone","admin"]`, want: "configure write topic read dead-letter ann@example.com[administrator]"},
		{claims: `"groups":["Admin","not admin"]`},
	},
}, {
	name: "Auth0", issuer: "ORIGIN/", keys: "/.well-known/jwks.json",
	audiences: []string{"https://warren.example.com"},
	rabbit:    []string{"additional_scopes_key = permissions", "scope_prefix = warren."},
	claims:    `"aud":["https://warren.example.com","ORIGIN/userinfo"],"sub":"auth0|1","scope":"openid"`,
	tokens: []token{
		{claims: `"permissions":["warren.read:*/*","warren.tag:monitoring"]`, want: "read auth0|1[monitoring]"},
		{claims: `"sub":"a@clients","gty":"client-credentials","scope":"warren.write:*/*","permissions":[]`, want: "write"},
	},
}, {
	name: "Cognito", path: "/eu-west-1_EXAMPLE", issuer: "ORIGIN/eu-west-1_EXAMPLE", keys: "/eu-west-1_EXAMPLE/.well-known/jwks.json",
	rabbit: []string{"resource_server_id = cognito", "verify_aud = false", "scope_prefix = warren/",
		"scope_aliases.1.alias = warren/read:all", "scope_aliases.1.scope = warren/read:*/*/*",
		"scope_aliases.2.alias = warren/write:all", "scope_aliases.2.scope = warren/write:*/*/*"},
	claims: `"sub":"1example23456789","client_id":"1example23456789","token_use":"access","scope":"warren/read:all"`,
	tokens: []token{
		{claims: `"scope":"warren/read:all warren/write:all"`, want: "write topic read"},
		{claims: `"client_id":"2example34567890"`, want: "read"},
		{claims: `"client_id":"other"`, rabbit: "read"}, // RabbitMQ has no such check
	},
}, {
	name: "UAA", path: "/uaa", issuer: "ORIGIN/uaa/oauth/token", keys: "/uaa/token_keys",
	warren: `oauth-issuer = "ORIGIN/uaa"
		oauth-issuer-aliases = ["alias"]
		oauth-audience = "mq"
		oauth-scope-claims = "extra a.b"
		oauth-resource-type = "broker"
		oauth-scope-aliases = ["CN=dev,O=x=mq.read:*/{team}"]`,
	audiences: []string{"mq"},
	rabbit: []string{"additional_scopes_key = extra a.b", "resource_server_type = broker", "scope_prefix = mq.",
		"scope_aliases.1.alias = CN=dev,O=x", "scope_aliases.1.scope = mq.read:*/{team}"},
	claims: `"aud":["mq"],"sub":"app","scope":["mq.write:*/*"]`,
	tokens: []token{
		{claims: `"iss":"alias","aud":"other mq","iat":"now"`, want: "write"},
		{claims: `"sub":7,"client_id":"c","extra":"mq.tag:management"`, want: "write c[management]"},
		{claims: `"extra":{"mq":["read:*/*"],"other":["configure:*/*"]}`, want: "write read"},
		{claims: `"a":{"b":{"mq":"x read:*/*"}}`, want: "write read"},
		{claims: `"a":[{"b":[{"mq":["read:*/*"]}]}]`, want: "write read"},
		{claims: `"extra":[["mq.read:*/*"]]`, want: "write read"},
		{claims: `"extra":["CN=dev,O=x"],"team":"q"`, want: "write read"},
		{claims: `"extra":["CN=dev,O=x"],"team":"*"`, want: "write", rabbit: "write read"},
		{claims: detail(`"read"`, `"cluster:mq"`), want: "read"},
		{claims: detail(`["write","monitoring","impersonator"]`, `["vrn/cluster:m*/vhost:%2F/exchange:amq.topic/routing-key:k"]`), want: "topic app[monitoring]"},
		{claims: detail(`["read","administrator"]`, `["cluster:other","vhost:*","cluster:mq/queue:q/exchange:e"]`)},
		{claims: detail(`"read"`, `"cluster:mq/queue:"`), rabbit: "read"},
		{claims: detail(`"read"`, `"cluster:mq/queue:q:1"`), rabbit: "read"},
		{claims: `"authorization_details":[{"type":"other","actions":"read","locations":"cluster:mq"}]`, want: "write"},
		{claims: `"exp":1`},
		{claims: `"exp":null`, rabbit: "write"},
		{claims: `"nbf":9999999999`, rabbit: "write"},
		{claims: `"iss":null`, rabbit: "write"},
		{claims: `"sub":null`, rabbit: "write"},
	},
}, {
	name: "key file and stored permissions",
	warren: `oauth-keys = ['KEYFILE']
		oauth-audience = "login"
		oauth-permissions = "Stored"`,
	audiences: []string{"login"}, rabbit: []string{"scope_prefix = login."},
	claims: `"iss":null,"aud":"login","sub":"stored"`,
	tokens: []token{
		{claims: `"scope":null`, want: "read stored[management]"},
		{claims: `"scope":"login.write:*/* login.tag:monitoring"`, want: "read stored[management monitoring]"},
		{claims: `"sub":"missing"`},
	},
}}

func detail(actions, locations string) string {
	return `"scope":null,"authorization_details":[{"type":"broker","actions":` + actions + `,"locations":` + locations + `}]`
}
