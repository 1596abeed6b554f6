package rabbitconf

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// erlangPrefixes holds the prefixes of the applications' keys in rabbitmq.conf, where they are not the
// plugin's name.
var erlangPrefixes = map[string]string{"rabbit": "", "auth_backend_ldap": "auth_ldap.", "auth_backend_oauth2": "auth_oauth2.",
	"auth_backend_cache": "auth_cache.", "auth_backend_http": "auth_http."}

// erlangNames holds the names in rabbitmq.conf of the settings that have another one in Erlang.
var erlangNames = map[string]string{
	"tcp_listeners": "listeners.tcp", "ssl_listeners": "listeners.ssl", "tcp_config": "tcp", "ssl_config": "ssl",
	"num_tcp_acceptors": "num_acceptors.tcp", "num_ssl_acceptors": "num_acceptors.ssl",
	"cluster_nodes": "cluster_formation.classic_config.nodes", "local_path": "local.path", "hashing_algorithm": "hashing.algorithm",
	"cors_allow_origins": "cors.allow_origins", "cors_max_age": "cors.max_age",
	"content_security_policy": "csp.policy", "strict_transport_security": "hsts.policy",
	"extra_scopes_source": "additional_scopes_key", "quorum_relaxed_checks_on_redeclaration": relaxedKey,
}

// essential matches the names of settings for logins, ports, TLS and clustering. Any other setting
// that only Erlang's syntax has is taken for tuning, unless changesMessages matches it.
var (
	essential       = regexp.MustCompile(`ssl|tls|auth|user|pass|login|anonymous|cluster|listen|definitions|vhost|permissions|proxy|credential|config`)
	changesMessages = regexp.MustCompile(`shovels|interceptors$|^default_(policies|limits)$`)
)

// erlangTuning has the names that essential matches although they only tune.
const erlangTuning = "kernel.inet_* kernel.net_* *tcp_listen_options quorum_cluster_size track_auth_attempt_source"

// erlangSettings turns the settings of one file or variable into entries.
type erlangSettings struct {
	where    func(line int) string
	entries  []entry
	notes    []Note
	replaced map[string]bool // the keys that are set as a whole
	table    []rule
}

func newErlangSettings(where func(line int) string) *erlangSettings {
	return &erlangSettings{where: where, replaced: map[string]bool{}, table: rules()}
}

// readErlang adds the text of advanced.config or rabbitmq.config.
func (c *Config) readErlang(file, text string) error {
	root, err := parseTerm(file, text)
	if err != nil {
		return err
	}
	s := newErlangSettings(func(line int) string { return fmt.Sprintf("%s:%d", file, line) })
	malformed := func(v term) error {
		return fmt.Errorf("%s: the file must have the form [{application, [{key, value}]}]", s.where(v.line))
	}
	if root.kind != listTerm {
		return malformed(root)
	}
	for _, item := range root.items {
		application, settings, ok := item.pair()
		if !ok || settings.kind != listTerm {
			return malformed(item)
		}
		for _, setting := range settings.items {
			name, value, ok := setting.pair()
			if !ok {
				return malformed(setting)
			}
			s.add(application, name, value)
		}
	}
	c.override(s)
	return nil
}

// override replaces each of the settings as a whole, as RabbitMQ does.
func (c *Config) override(s *erlangSettings) {
	c.keys = slices.DeleteFunc(c.keys, func(key string) bool {
		for prefix := key; prefix != ""; prefix = prefix[:max(0, strings.LastIndexByte(prefix, '.'))] {
			if s.replaced[prefix] {
				delete(c.entries, key)
				return true
			}
		}
		return false
	})
	for _, e := range s.entries {
		c.put(e)
	}
	c.notes = append(c.notes, s.notes...)
}

func confName(name string) string { return cmp.Or(erlangNames[strings.ToLower(name)], name) }

// add converts one setting of an application.
func (s *erlangSettings) add(application, name string, v term) {
	application = strings.TrimPrefix(strings.ToLower(application[:min(len(application), maxKeyBytes)]), pluginPrefix)
	prefix, found := erlangPrefixes[application]
	if !found {
		prefix = application + "."
	}
	key, before := normalKey(prefix+confName(name)), len(s.entries)
	unknown := func(e entry) bool { return findRule(s.table, e.key) == nil }
	n := Note{Where: s.where(v.line), Key: fmt.Sprintf("%.100s", key), Fatal: true}
	switch {
	case changesMessages.MatchString(key) && len(v.items) > 0:
		n.Reason = "not supported in Erlang's syntax; use rabbitmq.conf, or definitions for shovels"
	case key == "ssl.versions":
		n.Reason, n.Fatal = "ignored: the ports use TLS 1.2 and 1.3, unless ssl_options names versions", false
	case s.convert(key, v) && !slices.ContainsFunc(s.entries[before:], unknown):
		s.replaced[key] = true
		return
	case (essential.MatchString(key) || matches("*.tcp *.restrictions trust_store.* peer_discovery*", key)) && !matches(erlangTuning, key):
		n.Reason = "cannot be translated; write it as KEY = VALUE in rabbitmq.conf, or remove it"
	default:
		n.Reason, n.Fatal = "ignored: Warren has no such setting, and uses its defaults", false
	}
	s.entries, s.notes = s.entries[:before], append(s.notes, n)
}

func (s *erlangSettings) put(key, value string, from term) bool {
	s.entries = append(s.entries, entry{normalKey(key), value, s.where(from.line)})
	return true
}

// convert adds the entries for a value, and reports whether rabbitmq.conf can express it.
func (s *erlangSettings) convert(key string, v term) bool {
	first, second, isPair := v.pair()
	switch empty := v.kind == listTerm && len(v.items) == 0; {
	case len(key) > maxKeyBytes:
		return false
	case isPair && first == "encrypted":
		return s.put(key, "encrypted:", v)
	case matches(namedKeys, key):
		return s.doubt(key, v, "the name of a setting cannot have a dot in Erlang's syntax; put a list or a map in the setting")
	case empty && matches("default_user default_pass default_permissions.*", key): // its default would allow more
		return s.doubt(key, v, `must have the form <<"TEXT">>`)
	case matches("auth_ldap.*_query auth_ldap.tag_queries", key):
		return s.put(strings.Replace(key, ".", ".queries.", 1), "", v)
	case empty && matches("*listeners.tcp *listeners.ssl loopback_users stomp.default_user anonymous_login_*", key):
		return s.put(key, "none", v)
	case empty && matches("web_*.tcp", key):
		return s.put(key+".listener", "none", v)
	case empty && key == "default_user_tags":
		return s.put(key+".administrator", "false", v)
	case empty: // the defaults of these lists would allow more
		return !matches("auth_mechanisms auth_backends default_permissions *.versions", key)
	case key == "vm_memory_high_watermark" && v.isScalar():
		return s.put(key+".relative", v.text, v)
	case key == "disk_free_limit" && v.isScalar():
		return s.put(key+".absolute", v.text, v)
	case v.isScalar():
		return s.put(strings.NewReplacer("default_user.login", "default_user", "default_user.passcode", "default_pass",
			".cowboy_opts.", ".").Replace(key), v.text, v)
	case isPair && key == "default_consumer_prefetch":
		if first != "false" {
			s.notes = append(s.notes, Note{Where: s.where(v.line), Key: key, Reason: "applies to each consumer, not to its channel"})
		}
		return s.convert(key, second)
	case isPair && matches("vm_memory_high_watermark disk_free_limit", key):
		return s.convert(key+"."+strings.TrimPrefix(first, "mem_"), second)
	case isPair && matches("*listeners.tcp.* *listeners.ssl.*", key):
		return s.put(key, first+":"+second.text, v)
	case isPair && matches("auth_backends.* auth_cache.cached_backend", key):
		return second.isScalar() && s.put(key+".authn", first, v) && s.put(key+".authz", second.text, v)
	case isPair && matches("auth_ldap.*_bind", key):
		return s.put(key+".user_dn", first, v) && s.convert(key+".password", second)
	case strings.HasSuffix(key, ".ip") && len(v.items) == 4:
		return s.put(key, v.items[0].text+"."+v.items[1].text+"."+v.items[2].text+"."+v.items[3].text, v)
	case v.kind == tupleTerm:
		return key == erlangNames["cluster_nodes"] && len(v.items) == 2 && s.convert(key, v.items[0])
	case matches(namingKeys, key):
		return s.convertNames(key, v.items)
	}
	for n, item := range v.items {
		if !s.convertItem(key, n, item) {
			return false
		}
	}
	return key != "default_permissions" || len(v.items) == 3
}

// convertItem is like convert, for an item of a list.
func (s *erlangSettings) convertItem(key string, n int, item term) bool {
	switch name, value, isPair := item.pair(); {
	case key == "default_permissions":
		return n < 3 && s.convert(key+"."+[]string{"configure", "write", "read"}[n], item)
	case isPair && !matches("*listeners.tcp *listeners.ssl auth_backends", key):
		return s.convert(key+"."+confName(name), value)
	}
	return s.convert(key+"."+strconv.Itoa(n+1), item)
}

// erlangVariables hold the arguments of the node's Erlang runtime.
var erlangVariables = []string{"SERVER_ERL_ARGS", "SERVER_ADDITIONAL_ERL_ARGS", "SERVER_START_ARGS"}

// erlangArgument matches the start of the settings of one of the node's applications.
var erlangArgument = regexp.MustCompile(`(?:^|\s)-(rabbit\w*|kernel)\s`)

var erlangFlag = regexp.MustCompile(`(?:^|\s)[+-][a-zA-Z]\w*`)

// readErlangArguments reads the arguments of the form -APPLICATION KEY VALUE..., and reports the others.
func (c *Config) readErlangArguments() {
	for _, name := range erlangVariables {
		s := newErlangSettings(func(int) string { return variablePrefix + name })
		text, others := setCookie.ReplaceAllString(c.site.variable(name), " "), ""
		for at := erlangArgument.FindStringSubmatchIndex(text); at != nil; at = erlangArgument.FindStringSubmatchIndex(text) {
			others += text[:at[0]] + " "
			application := text[at[2]:at[3]]
			text = s.addArguments(application, text[at[1]:])
			if rest := strings.TrimSpace(text); rest != "" && rest[0] != '-' && rest[0] != '+' {
				others += "-" + application + " "
			}
		}
		c.override(s)
		if others = strings.TrimSpace(others + text); others != "" {
			flags := strings.Fields(strings.Join(erlangFlag.FindAllString(others, 20), " ")) // values may be passwords
			c.notes = append(c.notes, Note{Where: variablePrefix + name, Key: strings.Join(flags, " "), Fatal: essential.MatchString(others),
				Reason: "Warren cannot use these Erlang arguments; write any settings as KEY = VALUE in rabbitmq.conf"})
		}
	}
}

// addArguments converts the pairs of a key and a value at the start of text, and returns the rest.
func (s *erlangSettings) addArguments(application, text string) string {
	for {
		r := &termReader{rest: text}
		key, keyErr := r.term(0)
		value, err := r.term(0)
		read := text[:len(text)-len(r.rest)]
		whole := r.rest == "" || r.rest[0] <= ' ' || strings.TrimRight(read, " \t\n") != read // unlike the 1 of 1GB
		if keyErr != nil || err != nil || !isWord(key.text, "") || !whole {
			return text
		}
		if matches("management.load_definitions management.consumer_timeout management.loopback_users",
			strings.TrimPrefix(application, pluginPrefix)+"."+key.text) {
			s.add("rabbit", key.text, value)
		} else {
			s.add(application, key.text, value)
		}
		text = r.rest
	}
}
