package config

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/agnivade/levenshtein"
)

// maxTypos is the edit distance up to which a name counts as a misspelling of a known one.
const maxTypos = 2

const rabbitMQAdvice = "; translate RabbitMQ's settings with warren convert-config (docs/start/migrating.md#rabbitmqconf)"

// rabbitMQKeys are the first parts of keys that rabbitmq.conf has and Warren lacks.
const rabbitMQKeys = `(listeners|num_acceptors|management|prometheus|ssl_\w+|auth_\w+|tcp_listen_options|` +
	`default_(pass|vhost|permissions|user_tags|queue_type)|definitions|cluster_(formation|name|partition_handling)|` +
	`vm_memory_\w+|total_memory_\w+|disk_free_limit|proxy_protocol|log|heartbeat|handshake_timeout|` +
	`(frame|channel|connection)_max|collect_statistics\w*|queue_\w+_locator|(quorum|classic)_queue|(web_)?(mqtt|stomp)|stream)`

var (
	rabbitMQKey  = regexp.MustCompile(`(?i)^` + rabbitMQKeys + `(\.|$)`)
	rabbitMQLine = regexp.MustCompile(`(?m)^\s*` + rabbitMQKeys + `(\.\S+)?\s*=`)

	// rabbitMQVariable matches the variables of RabbitMQ's server and image, but not those of its clients.
	rabbitMQVariable = regexp.MustCompile(`^RABBITMQ_(DEFAULT_\w+|NODE\w+|\w*CONFIG_FILES?|MNESIA_\w+|ERLANG_COOKIE|` +
		`SSL_\w+|VM_MEMORY_\w+)$`)
)

// nearest returns the known name that name misspells, or else the shortest one of which it is more
// than the first half. It returns "" if there is none.
func nearest(name string, known []string) (found string) {
	best := len(name)
	for _, candidate := range known {
		distance := levenshtein.ComputeDistance(name, candidate)
		if distance < best && (distance <= maxTypos || strings.HasPrefix(candidate, name)) {
			found, best = candidate, distance
		}
	}
	return found
}

// flagName returns the flag that a key of the settings file stands for.
func flagName(key string) string { return strings.ReplaceAll(strings.ToLower(key), "_", "-") }

func unknownSetting(key string, flags []string) error {
	advice := ""
	if rabbitMQKey.MatchString(key) {
		advice = rabbitMQAdvice
		if strings.Contains(flagName(key), "stomp") {
			return fmt.Errorf("unknown setting %q; STOMP has stomp-addr and stomps-addr%s", key, advice)
		}
		if strings.HasPrefix(flagName(key), "stream") {
			return fmt.Errorf("unknown setting %q; the stream protocol has stream-addr, streams-addr and advertise-stream%s", key, advice)
		}
		if strings.Contains(flagName(key), "mqtt") {
			return fmt.Errorf("unknown setting %q; MQTT has mqtt-addr, mqtts-addr, mqtt-max-keep-alive and mqtt-max-session-expiry%s", key, advice)
		}
	}
	if similar := nearest(flagName(key), flags); similar != "" {
		advice += fmt.Sprintf("; did you mean %q?", similar)
	}
	return fmt.Errorf("unknown setting %q%s", key, advice)
}
