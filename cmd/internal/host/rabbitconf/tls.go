package rabbitconf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// tlsPrefixes begin the keys of the listeners' TLS options. Warren has one set of options for all.
var tlsPrefixes = []string{"ssl_options.", "management.ssl.", "management.listener.ssl_opts.", "prometheus.ssl.", "web_mqtt.ssl.",
	"web_stomp.ssl."}

// tlsRules is the table for what follows a prefix.
func tlsRules() []rule {
	return []rule{
		{"certfile keyfile cacertfile password", "`--tls-cert`, `--tls-key`, `--tls-client-ca`, `--tls-key-password-file`", nil},
		{"verify fail_if_no_peer_cert", "`--tls-client-certs`", nil},
		{"depth", "`--tls-client-depth`", nil},
		{"versions.*", "`--tls-min-version`", nil},
		{"honor_cipher_order honor_ecc_order secure_renegotiate client_renegotiation bypass_pem_cache",
			"Not needed: Warren chooses the cipher, never renegotiates and reloads changed files", nil},
		only("reuse_sessions", "true", "remove the line"),
		only("crl_check", "false", "use short-lived certificates, or end TLS in a proxy"),
		refused("ciphers.*", "remove the list, and allow only tlsv1.3 in versions if you need its ciphers"),
		ignored("log_* *_timeout backlog compress max_keepalive", "Warren tunes and logs its connections itself"),
		refused("*", "remove the line, or end TLS in a proxy"),
	}
}

func (t *translator) checkTLSOption(e entry) {
	prefix := tlsPrefixes[slices.IndexFunc(tlsPrefixes, func(p string) bool { return strings.HasPrefix(e.key, p) })]
	if r := findRule(tlsRules(), e.key[len(prefix):]); r == nil {
		t.refuse(e, "unknown setting; correct or remove it")
	} else if r.apply != nil {
		r.apply(t, e)
	} else if !slices.Contains(t.tlsGroups, prefix) {
		t.note(e, "has no effect, because no listener uses these TLS options")
	}
}

// tls merges the options of all TLS listeners. Files must agree, and the strictest check applies.
func (t *translator) tls() {
	if t.tlsGroups == nil {
		return
	}
	t.set("client-tls", "allow", entry{})
	cert := t.common("certfile", t.tlsGroups)
	key := cmp.Or(t.common("keyfile", t.tlsGroups), cert)
	t.set("tls-cert", cert.value, cert)
	t.set("tls-key", key.value, key)
	if e := t.common("password", t.tlsGroups); e.value != "" {
		t.Secrets["tls-key-password-file"] = e.value
	}
	t.clientCertificates()
	for _, prefix := range t.tlsGroups {
		versions := t.all(prefix + "versions.*")
		allowed := map[string]bool{}
		for _, e := range versions {
			allowed[t.choice(e.key, "tlsv1.3", "tlsv1.2", "tlsv1.1", "tlsv1")] = true
		}
		switch {
		case versions == nil:
		case !allowed["tlsv1.2"] && !allowed["tlsv1.3"]:
			t.refuse(versions[0], "Warren needs tlsv1.2 or tlsv1.3")
		case !allowed["tlsv1.2"]:
			t.set("tls-min-version", "tls1.3", versions[0])
		case len(allowed) > 2 || !allowed["tlsv1.3"]:
			t.note(versions[0], "changed to tlsv1.2 and tlsv1.3")
		}
	}
}

// common returns an option that must be equal in those of the groups that have it.
func (t *translator) common(option string, groups []string) (first entry) {
	for _, prefix := range groups {
		e, ok := t.entries[prefix+option]
		if first = cmp.Or(first, e); ok && e.value != first.value {
			t.refuse(e, "must equal "+first.key+", because Warren has one setting for both")
		}
	}
	return first
}

func (t *translator) clientCertificates() {
	const defaultDepth = 10 // Erlang's
	var verifying, requiring []string
	var depths []uint64
	for _, prefix := range t.tlsGroups {
		required := !t.isFalse(prefix + "fail_if_no_peer_cert") // Erlang's default with verify_peer
		if t.choice(prefix+"verify", "verify_none", "verify_peer") != "verify_peer" {
			if e, given := t.entries[prefix+"fail_if_no_peer_cert"]; given && required {
				t.refuse(e, "needs "+prefix+"verify = verify_peer")
			}
			continue
		}
		if verifying = append(verifying, prefix); required {
			requiring = append(requiring, prefix)
		}
		depths = append(depths, t.number(cmp.Or(t.entries[prefix+"depth"], entry{value: fmt.Sprint(defaultDepth)})))
	}
	ca := t.entries[t.tlsGroups[0]+"cacertfile"] // completes the node's own chain
	t.set("tls-client-certs", "none", entry{})
	if verifying != nil {
		ca = t.common("cacertfile", verifying)
		t.set("tls-client-certs", "optional", t.entries[verifying[0]+"verify"])
		t.set("tls-client-depth", fmt.Sprint(slices.Min(depths)), t.entries[verifying[0]+"depth"])
	}
	if requiring != nil {
		e := t.entries[requiring[0]+"verify"]
		if t.set("tls-client-certs", "required", e); len(requiring) < len(t.tlsGroups) {
			t.note(e, "applies to all TLS ports, so their clients need certificates too")
		}
	}
	if ca.value != "" {
		t.set("tls-client-ca", ca.value, ca)
	}
}
