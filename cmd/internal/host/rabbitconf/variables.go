package rabbitconf

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// checkVariables reports the variables that configure RabbitMQ, but not Warren.
func (t *translator) checkVariables() {
	for _, variable := range slices.Sorted(maps.Keys(t.site.env)) {
		e := entry{where: variable, value: t.site.env[variable]}
		switch name, ok := strings.CutPrefix(variable, variablePrefix); {
		case !ok || e.value == "":
		case matches("DEFAULT_*_FILE", name):
			t.refuse(e, "RabbitMQ no longer reads this variable; write default_user or default_pass = $(< FILE) in rabbitmq.conf")
		case matches("*SSL_*FILE *SSL_VERIFY *SSL_DEPTH *SSL_FAIL_IF_NO_PEER_CERT", name):
			t.refuse(e, "RabbitMQ no longer reads this variable; set ssl_options in rabbitmq.conf")
		case name == "VM_MEMORY_HIGH_WATERMARK":
			t.note(e, "RabbitMQ no longer reads this variable; set vm_memory_high_watermark in rabbitmq.conf")
		case matches("USERNAME PASSWORD", name) && !t.site.bitnami.mounted && t.entries["default_pass"].key == "":
			t.note(e, "creates no user; set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS")
		}
	}
}

// readErlangArguments turns the settings that Compose files commonly pass to Erlang into entries, and
// reports the other arguments.
func (c *Config) readErlangArguments() {
	common := regexp.MustCompile(`-rabbit(?:mq_management)? +(load_definitions +"[^"]+"|consumer_timeout +\d+|loopback_users +\[\])`)
	sensitive := regexp.MustCompile(`ssl|tls|auth|user|pass|login|anonymous|cluster|listen|definitions|vhost|permissions|proxy|credential|config`)
	for _, name := range []string{"SERVER_ERL_ARGS", "SERVER_ADDITIONAL_ERL_ARGS", "SERVER_START_ARGS"} {
		text := c.site.variable(name)
		for _, match := range common.FindAllStringSubmatch(text, -1) {
			key, value, _ := strings.Cut(match[1], " ")
			if key == "loopback_users" {
				value = "none"
			}
			c.put(entry{key, strings.Trim(value, ` "`), variablePrefix + name})
		}
		if rest := strings.TrimSpace(common.ReplaceAllString(text, "")); rest != "" {
			c.notes = append(c.notes, Note{Where: variablePrefix + name, Fatal: sensitive.MatchString(rest),
				Reason: "Warren cannot use these Erlang arguments; write any settings as KEY = VALUE in rabbitmq.conf"})
		}
	}
}
