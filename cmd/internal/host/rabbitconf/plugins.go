package rabbitconf

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
)

const pluginPrefix = "rabbitmq_"

// The plugins that ship with RabbitMQ or are widely used, without their prefix.
const (
	providedPlugins = `amqp1_0 auth_backend_cache auth_backend_http auth_backend_ldap auth_backend_oauth2 auth_mechanism_ssl
		consistent_hash_exchange delayed_message_exchange event_exchange exchange_federation federation federation_common
		federation_management federation_prometheus management management_agent message_deduplication mqtt
		peer_discovery_common peer_discovery_k8s prometheus queue_federation random_exchange shovel shovel_management
		shovel_prometheus stomp stream stream_management web_dispatch web_mqtt web_stomp`
	absentPlugins = `auth_backend_internal_loopback aws jms_topic_exchange lvc_exchange message_timestamp
		peer_discovery_aws peer_discovery_consul peer_discovery_etcd
		recent_history_exchange sharding top tracing trust_store web_mqtt_examples web_stomp_examples`
)

func pluginNames(list string) (names []string) {
	for name := range strings.FieldsSeq(list) {
		names = append(names, pluginPrefix+name)
	}
	return names
}

// ProvidedPlugins returns the plugins whose features Warren has.
func ProvidedPlugins() []string { return pluginNames(providedPlugins) }

// IsPlugin reports whether RabbitMQ has a plugin of this name.
func IsPlugin(name string) bool {
	return slices.Contains(pluginNames(providedPlugins+" "+absentPlugins), name)
}

// PluginNote returns why an enabled plugin has no effect. ok is false if it has one.
func PluginNote(name string) (_ Note, ok bool) {
	n := Note{Where: "enabled_plugins", Key: name, Reason: "Warren does not have this plugin's features"}
	if n.Fatal = name == pluginPrefix+"trust_store"; n.Fatal {
		n.Reason += "; trust only the issuing CA, with ssl_options.cacertfile"
	}
	if name == pluginPrefix+"tracing" {
		n.Reason += "; follow messages with warren trace"
	}
	if name == timestampPlugin {
		n.Reason = "takes effect only when the node starts, as --message-timestamps"
	}
	return n, !slices.Contains(ProvidedPlugins(), name)
}

// ActivePlugins returns those of the enabled plugins and their dependencies that Warren provides.
func ActivePlugins(enabled []string) []string {
	dependencies := [][2]string{{"web_mqtt_examples", "web_mqtt"}, {"web_mqtt", "mqtt"},
		{"web_stomp_examples", "web_stomp"}, {"web_stomp", "stomp"}, {"peer_discovery_k8s", "peer_discovery_common"},
		{"stream_management", "stream management"},
		{"shovel_management", "shovel management"}, {"shovel_prometheus", "shovel prometheus"},
		{"federation_management", "federation management"}, {"federation_prometheus", "federation prometheus"},
		{"management", "management_agent web_dispatch"}, {"prometheus", "management_agent web_dispatch"}}
	for _, d := range dependencies {
		if slices.Contains(enabled, pluginPrefix+d[0]) {
			enabled = slices.Concat(enabled, pluginNames(d[1]))
		}
	}
	return slices.DeleteFunc(ProvidedPlugins(), func(name string) bool { return !slices.Contains(enabled, name) })
}

// PluginsFile returns the path of enabled_plugins.
func (s Site) PluginsFile() string { return s.path("ENABLED_PLUGINS_FILE", "enabled_plugins") }

// Plugins returns the plugins with which a node starts.
func (s Site) Plugins() ([]string, error) {
	switch list := s.variable("ENABLED_PLUGINS"); list {
	case "":
		return ReadPlugins(s.PluginsFile())
	case "ALL":
		return ProvidedPlugins(), nil
	default:
		return parsePlugins("RABBITMQ_ENABLED_PLUGINS", "["+strings.Join(strings.Fields(strings.ReplaceAll(list, ",", " ")), ",")+"].")
	}
}

// ReadPlugins returns the sorted names in an enabled_plugins file, which may be missing.
func ReadPlugins(path string) ([]string, error) {
	text, err := readOptional(path)
	if err != nil {
		return nil, err
	}
	return parsePlugins(path, text)
}

// erlangTerm returns text without comments, and with white space only between two words.
func erlangTerm(text string) string {
	var term []byte
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "%")
		for field := range strings.FieldsSeq(line) {
			if len(term) > 0 && isWord(string(term[len(term)-1:])+field[:1], "") {
				term = append(term, ' ')
			}
			term = append(term, field...)
		}
	}
	return string(term)
}

func parsePlugins(file, text string) (names []string, err error) {
	term := strings.ToLower(erlangTerm(text))
	if term == "" || term == "[]." {
		return nil, nil
	}
	term, opened := strings.CutPrefix(term, "[")
	term, closed := strings.CutSuffix(term, "].")
	for name := range strings.SplitSeq(term, ",") {
		if name = strings.Trim(name, "'"); !opened || !closed || !isWord(name, "") {
			return nil, fmt.Errorf("%s must be a list that ends with a dot, as in \"[rabbitmq_management,rabbitmq_mqtt].\"", file)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// WritePlugins replaces an enabled_plugins file.
func WritePlugins(path string, names []string) error {
	text := []byte("[" + strings.Join(names, ",") + "].\n")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.ReplaceOrOverwrite(path, text, 0o644)
}
