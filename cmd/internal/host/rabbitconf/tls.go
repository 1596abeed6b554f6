package rabbitconf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// tlsPrefixes begin the keys of the listeners' TLS options. Apart from the use of client
// certificates, Warren has one set of options for all.
var tlsPrefixes = []string{"ssl_options.", "management.ssl.", "management.listener.ssl_opts.", "prometheus.ssl.", "web_mqtt.ssl.",
	"web_stomp.ssl."}

// tlsRules is the table for what follows a prefix.
func tlsRules() []rule {
	return []rule{
		{"certfile keyfile cacertfile password", "`--tls-cert`, `--tls-key`, `--tls-client-ca`, `--tls-key-password-file`", nil},
		{"verify fail_if_no_peer_cert", "`--tls-client-certs`, `--tls-port-client-certs`", nil},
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

// tls merges the options of all TLS listeners. Files must agree, and the strictest version and depth apply.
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

// clientCertModes holds the values of --tls-client-certs, the strictest last.
var clientCertModes = []string{"none", "optional", "required"}

// clientCertMode returns the strictest use of client certificates among some groups of options.
func (t *translator) clientCertMode(groups ...string) (mode string, from entry) {
	strictest := 0
	for _, prefix := range groups {
		own, verify := 0, t.entries[prefix+"verify"]
		if strings.EqualFold(verify.value, "verify_peer") {
			own = 2 // Erlang's default
			if strings.EqualFold(t.text(prefix+"fail_if_no_peer_cert", ""), "false") {
				own = 1
			}
		}
		if own > strictest {
			strictest, from = own, verify
		}
	}
	return clientCertModes[strictest], from
}

// tlsPorts names the protocols of --tls-port-client-certs, with the groups of options that they use.
var tlsPorts = []struct{ protocol, groups string }{
	{"amqps", "ssl_options."}, {"mqtts", "ssl_options."}, {"stomps", "ssl_options."}, {"streams", "ssl_options."},
	{"web-mqtts", "web_mqtt.ssl."}, {"web-stomps", "web_stomp.ssl."},
	{"https", "management.ssl. management.listener.ssl_opts."}, {"metrics-tls", "prometheus.ssl."},
}

// portClientCerts sets the strictest mode of the open ports, and an exception for each protocol whose own
// options ask for less. That includes protocols whose plugins may be enabled later.
func (t *translator) portClientCerts() {
	general, from := t.clientCertMode(t.tlsGroups...)
	t.set("tls-client-certs", general, from)
	if t.target == RabbitMQServer && t.site.env["WARREN_TLS_CLIENT_CERTS"] != "" { // it applies to all ports
		return
	}
	for _, p := range tlsPorts {
		groups := slices.DeleteFunc(strings.Fields(p.groups), func(prefix string) bool { return t.below(prefix) == nil })
		if len(groups) == 0 {
			continue
		}
		mode, from := t.clientCertMode(groups...)
		if slices.Index(clientCertModes, mode) < slices.Index(clientCertModes, general) {
			t.add("tls-port-client-certs", p.protocol+"="+mode, from)
		}
		if slices.ContainsFunc(groups, func(prefix string) bool { own, _ := t.clientCertMode(prefix); return own != mode }) {
			t.note(from, "applies to both TLS ports of the management API")
		}
	}
}

// requiresCertificate reports whether the translated settings make a TLS port refuse clients without one.
func (t *translator) requiresCertificate(protocol string) bool {
	isException := func(item string) bool { return strings.HasPrefix(item, protocol+"=") }
	return slices.Contains(t.Settings["tls-client-certs"].Values, "required") &&
		!slices.ContainsFunc(t.Settings["tls-port-client-certs"].Values, isException)
}

func (t *translator) clientCertificates() {
	const defaultDepth = 10 // Erlang's
	var verifying []string
	var depths []uint64
	for _, prefix := range t.tlsGroups {
		required := !t.isFalse(prefix + "fail_if_no_peer_cert")
		if t.choice(prefix+"verify", "verify_none", "verify_peer") != "verify_peer" {
			if e, given := t.entries[prefix+"fail_if_no_peer_cert"]; given && required {
				t.refuse(e, "needs "+prefix+"verify = verify_peer")
			}
			continue
		}
		verifying = append(verifying, prefix)
		depths = append(depths, t.number(cmp.Or(t.entries[prefix+"depth"], entry{value: fmt.Sprint(defaultDepth)})))
	}
	t.portClientCerts()
	ca := t.entries[t.tlsGroups[0]+"cacertfile"] // completes the node's own chain
	if verifying != nil {
		ca = t.common("cacertfile", verifying)
		t.set("tls-client-depth", fmt.Sprint(slices.Min(depths)), t.entries[verifying[0]+"depth"])
	}
	if ca.value != "" {
		t.set("tls-client-ca", ca.value, ca)
	}
}
