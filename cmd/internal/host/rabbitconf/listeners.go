package rabbitconf

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
)

func listenerRules() []rule {
	return []rule{
		{"listeners.tcp listeners.tcp.* listeners.ssl listeners.ssl.*", "`--amqp-addr`, `--amqps-addr`, `--listen`", nil},
		{"mqtt.listeners.tcp mqtt.listeners.tcp.* mqtt.listeners.ssl mqtt.listeners.ssl.*", "`--mqtt-addr`, `--mqtts-addr`, `--listen`", nil},
		{"stomp.listeners.tcp stomp.listeners.tcp.* stomp.listeners.ssl stomp.listeners.ssl.*", "`--stomp-addr`, `--stomps-addr`, `--listen`", nil},
		{"management.tcp.port management.tcp.ip management.ssl.port management.ssl.ip management.listener.port " +
			"management.listener.ip management.listener.ssl", "`--http-addr`, `--listen`", nil},
		{"prometheus.tcp.port prometheus.tcp.ip prometheus.tcp.listener prometheus.ssl.port prometheus.ssl.ip", "`--metrics-addr`, `--listen`", nil},
		{"web_mqtt.tcp.port web_mqtt.tcp.ip web_mqtt.tcp.listener web_mqtt.ssl.port web_mqtt.ssl.ip web_mqtt.ssl.listener",
			"`--listen`, for pages of all origins", nil},
		{"web_stomp.port web_stomp.tcp.port web_stomp.tcp.ip web_stomp.tcp.listener web_stomp.ssl.port web_stomp.ssl.ip web_stomp.ssl.listener",
			"`--listen`, for pages of all origins", nil},
		proxyRule("proxy_protocol *mqtt.proxy_protocol *stomp.proxy_protocol"),
		{strings.Join(tlsPrefixes, "* ") + "*", "See [TLS](#tls)", (*translator).checkTLSOption},
		optional(rule{"connection_max ranch_connection_max", "`--amqp-max-connections`", func(t *translator, e entry) {
			if e == cmp.Or(t.entries["connection_max"], e) && !strings.EqualFold(e.value, "infinity") {
				t.set("amqp-max-connections", strconv.FormatUint(min(max(t.number(e), 1), 1<<30), 10), e)
			}
		}}),
		only("ssl_options", "none", "remove the line"),
		only("ssl_allow_poodle_attack", "false", "remove the line"),
	}
}

func proxyRule(keys string) rule {
	return rule{keys, "Needs the load balancers' addresses in `WARREN_PROXY_PROTOCOL_FROM`", func(t *translator, e entry) {
		if t.isTrue(e.key) {
			t.needs(e, "WARREN_PROXY_PROTOCOL_FROM", "the addresses of the load balancers")
		}
	}}
}

// needs refuses an entry unless a variable of Warren's supplies what is missing.
func (t *translator) needs(e entry, variable, content string) {
	if t.target == WarrenServe || t.site.env[variable] == "" {
		t.refuse(e, "cannot be translated; give "+content+" in "+variable)
	}
}

// isActive reports whether a plugin runs. The settings for warren serve may come without a list of
// plugins, so there a plugin's keys are enough.
func (t *translator) isActive(plugin string) bool { return t.isActiveBy(plugin, plugin+".*") }

// isActiveBy is like isActive, with the patterns of the plugin's keys.
func (t *translator) isActiveBy(plugin, patterns string) bool {
	if slices.Contains(t.plugins, pluginPrefix+plugin) {
		return true
	}
	keys := t.all(patterns)
	if len(keys) > 0 && t.target == WarrenServe && !exists(t.site.PluginsFile()) {
		return true
	} else if len(keys) > 0 {
		t.note(keys[0], "has no effect until the plugin "+pluginPrefix+plugin+" is enabled")
	}
	return false
}

func (t *translator) listeners() {
	amqp := entry{value: "5672"}
	if ip, port := t.site.variable("NODE_IP_ADDRESS"), t.site.variable("NODE_PORT"); ip+port != "" {
		amqp = entry{where: "RABBITMQ_NODE_IP_ADDRESS and RABBITMQ_NODE_PORT", value: strings.TrimPrefix(ip, "auto") + ":" + cmp.Or(port, "5672")}
	}
	t.listen("amqp", "", t.members("listeners.tcp", amqp)...)
	t.listen("amqps", "ssl_options.", t.members("listeners.ssl")...)
	t.managementListeners()
	t.pluginListeners("mqtt", "1883", "15675", "15676")
	t.pluginListeners("stomp", "61613", "15674", "15673")
	t.streamListeners()
	if t.isActive("prometheus") {
		secure := t.webAddress("prometheus.ssl.", "15691", false)
		t.listen("metrics", "", t.webAddress("prometheus.tcp.", "15692", secure == nil)...)
		t.listen("metrics-tls", "prometheus.ssl.", secure...)
	}
	t.set("strict-ipv4", "true", entry{})
	t.set("status-access", "metrics-port", entry{})
	if t.isTrue("prometheus.authentication.enabled") {
		t.set("status-access", "login", entry{})
	}
	for _, name := range []string{"amqp-addr", "amqps-addr", "http-addr"} {
		if _, open := t.Settings[name]; !open && (name != "amqps-addr" || t.tlsGroups != nil) {
			t.set(name, "none", entry{})
		}
	}
}

// pluginListeners opens the ports of a protocol's plugin, and of its plugin for WebSocket.
func (t *translator) pluginListeners(protocol, port, webPort, secureWebPort string) {
	if t.isActive(protocol) {
		t.listen(protocol, "", t.members(protocol+".listeners.tcp", entry{value: port})...)
		t.listen(protocol+"s", "ssl_options.", t.members(protocol+".listeners.ssl")...)
	}
	if web := "web_" + protocol; t.isActive(web) {
		t.listen("web-"+protocol, "", t.webAddress(web+".tcp.", webPort, true)...)
		t.listen("web-"+protocol+"s", web+".ssl.", t.webAddress(web+".ssl.", secureWebPort, false)...)
	}
}

// hasManagement reports whether RabbitMQ would serve its management API.
func (t *translator) hasManagement() bool {
	return slices.Contains(t.plugins, pluginPrefix+"management") ||
		t.target == WarrenServe && !exists(t.site.PluginsFile()) && t.all("management.*") != nil
}

func (t *translator) managementListeners() {
	secure, legacy := t.webAddress("management.ssl.", "15671", false), t.webAddress("management.listener.", "15672", false)
	plain := t.webAddress("management.tcp.", "15672", secure == nil && legacy == nil)
	if !t.hasManagement() {
		t.keepLocal(plain, "management.tcp.ip")
		t.keepLocal(secure, "management.ssl.ip")
		t.keepLocal(legacy, "management.listener.ip")
	}
	t.listen("http", "", plain...)
	t.listen("https", "management.ssl.", secure...)
	if t.isTrue("management.listener.ssl") {
		t.listen("https", "management.listener.ssl_opts.", legacy...)
	} else {
		t.listen("http", "", legacy...)
	}
}

// keepLocal moves a port that RabbitMQ would not open to loopback, unless the site names its address.
func (t *translator) keepLocal(address []entry, ipKey string) {
	if e, named := t.entries[ipKey]; named {
		t.note(e, "opens the management API, although the plugin rabbitmq_management is not enabled")
	} else if address != nil {
		address[0].value = "127.0.0.1:" + address[0].value[strings.LastIndexByte(address[0].value, ':')+1:]
		if t.target == WarrenServe {
			t.note(entry{key: "http-addr"}, "is on loopback, because the plugin rabbitmq_management is not enabled")
		}
	}
}

// confineGuest closes the ports that RabbitMQ would not open to the password guest, unless a messaging
// port accepts it from any local account.
func (t *translator) confineGuest() {
	local := t.Settings["loopback-users"].Values
	onlyLoopback := local == nil || slices.Contains(local, guest)
	accepts := func(p port) bool {
		host, _, _ := net.SplitHostPort(p.address)
		switch ip := net.ParseIP(host); {
		case matches("http* metrics*", p.protocol),
			p.secure && t.requiresCertificate(p.protocol),
			onlyLoopback && ip != nil && !ip.IsLoopback() && !ip.IsUnspecified():
			return false
		}
		return !matches("amqp* stream*", p.protocol) || !slices.Contains(t.Settings["refuse-logins"].Values, "password")
	}
	if !t.hasManagement() && !slices.ContainsFunc(t.ports, accepts) {
		t.add("refuse-logins", "guest-password", entry{})
	}
}

// members returns the entries KEY.NAME, or else the defaults. KEY = none overrides both.
func (t *translator) members(key string, defaults ...entry) []entry {
	if _, closed := t.entries[key]; closed {
		t.choice(key, "none")
		return nil
	}
	if given := t.all(key + ".*"); given != nil {
		return given
	}
	return defaults
}

// webAddress returns the address of a listener that has the keys ip and port. Any key with the prefix
// opens it.
func (t *translator) webAddress(prefix, port string, byDefault bool) []entry {
	given := t.all(prefix + "*")
	switch e, ok := t.entries[prefix+"listener"]; {
	case strings.EqualFold(e.value, "none"), given == nil && !byDefault:
		return nil
	case ok:
		return []entry{e}
	}
	number := t.entries[prefix+"port"]
	if prefix == "web_stomp.tcp." {
		number = cmp.Or(number, t.entries["web_stomp.port"])
	}
	e := cmp.Or(number, cmp.Or(given...))
	e.value = t.text(prefix+"ip", "0.0.0.0") + ":" + t.text(number.key, port) // unlike its other ports, these lack IPv6
	return []entry{e}
}

// port is a translated listener.
type port struct {
	protocol, address string
	secure            bool
}

// listen adds listeners. tlsPrefix begins the keys of their TLS options, if they use TLS.
func (t *translator) listen(protocol, tlsPrefix string, addresses ...entry) {
	seen, given := map[string]bool{}, map[string]bool{}
	for _, e := range addresses {
		address, _ := listenAddress(e.value)
		given[address] = true
	}
	for _, e := range addresses {
		address, ok := listenAddress(e.value)
		if both := strings.TrimPrefix(address, "0.0.0.0"); given[both] {
			address = both
		}
		t.ports = append(t.ports, port{protocol, address, tlsPrefix != ""})
		own, taken := t.Settings[protocol+"-addr"]
		// Only the ports in --listen can close while the node runs, as those of plugins must.
		hasFlag := matches("amqp amqps", protocol) || protocol == "http" && t.site.env["WARREN_HTTP_ADDR"] != "" ||
			t.target == WarrenServe && matches("http mqtt mqtts stomp stomps stream streams metrics", protocol)
		switch {
		case !ok:
			t.refuse(e, "must be PORT or IP:PORT")
		case seen[address], slices.Contains(own.Values, address):
		case hasFlag && !taken:
			t.set(protocol+"-addr", address, e)
		default:
			t.add("listen", protocol+"="+address, e)
		}
		seen[address] = true
		if tlsPrefix != "" && !slices.Contains(t.tlsGroups, tlsPrefix) {
			t.tlsGroups = append(t.tlsGroups, tlsPrefix)
			if t.text(tlsPrefix+"certfile", "") == "" {
				t.refuse(e, "a TLS listener needs "+tlsPrefix+"certfile")
			}
		}
	}
}

// listenAddress converts PORT or IP:PORT. RabbitMQ writes IPv6 addresses without brackets. A result
// without a host serves IPv4 and IPv6.
func listenAddress(text string) (address string, ok bool) {
	at := strings.LastIndexByte(text, ':')
	host := strings.Trim(text[:max(at, 0)], "[]")
	ip := net.ParseIP(host)
	if ip.Equal(net.IPv6unspecified) {
		host = ""
	}
	port, err := strconv.ParseUint(text[at+1:], 10, 16)
	return net.JoinHostPort(host, strconv.Itoa(int(port))), err == nil && (host == "" || ip != nil || isWord(host, ".-"))
}
