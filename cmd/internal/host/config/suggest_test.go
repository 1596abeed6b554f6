package config

import (
	"strings"
	"testing"
)

const tablePage = "docs/start/migrating.md#rabbitmqconf"

func TestMistakenSettingsAreExplained(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"a.toml", `status-acess = "login"`, `did you mean "status-access"?`},
		{"a.yaml", `LOG_LEVLE: info`, `did you mean "log-level"?`},
		{"a.toml", `default_pass = "horse"`, `did you mean "default-password"?`},
		{"a.toml", `default_pass = "horse"`, tablePage},
		{"a.toml", `listeners.tcp.default = 5672`, tablePage},
		{"a.yaml", `vm_memory_high_watermark.relative: 0.4`, tablePage},
		{"a.toml", "# copied\ndefault_pass = horse", tablePage},
		{"a.yaml", "heartbeat = 60\ndefault_pass = horse", tablePage},
		{"rabbitmq.conf", `default_pass = horse`, tablePage},
		{"a.toml", `mqtt.listeners.tcp.default = 1883`, "mqtt-addr"},
		{"a.yaml", `web_mqtt.tcp.port: 15675`, tablePage},
		{"a.yaml", `stream.listeners.tcp.1: 5552`, "stream-addr"},
		{"a.yaml", `web_stomp.tcp.port: 15674`, "stomp-addr"},
		{"advanced.config", `[].`, tablePage},
		{"a.toml", `colour = "red"`, "unknown setting \"colour\"\n"},
		{"a.toml", `tls = "on"`, "unknown setting \"tls\"\n"},
	} {
		got := strings.Join(parse(t, "--config", write(t, c.file, c.text)).Problems(), "\n") + "\n"
		if !strings.Contains(got, c.want) || strings.Contains(got, "horse") {
			t.Errorf("%s with %q: got %q, want %q", c.file, c.text, got, c.want)
		}
	}
}

func TestMistakenVariablesAreExplained(t *testing.T) {
	for _, c := range []struct{ name, want string }{
		{"WARREN_STATUS_ACESS", "did you mean WARREN_STATUS_ACCESS?"},
		{"WARREN_DEFAULT_PASS", "did you mean WARREN_DEFAULT_PASSWORD?"},
		{"WARREN_DISK_FREE_LIMIT", tablePage},
		{"RABBITMQ_DEFAULT_USER", "did you mean WARREN_DEFAULT_USER?"},
		{"RABBITMQ_DEFAULT_PASS", "did you mean WARREN_DEFAULT_PASSWORD?"},
		{"RABBITMQ_DEFAULT_VHOST", tablePage},
		{"RABBITMQ_NODE_PORT", tablePage},
		{"RABBITMQ_URL", ""}, // an application's
		{"RABBITMQ_SERVICE_HOST", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(c.name, "horse")
			got := strings.Join(parseValid(t).Warnings(), "\n")
			if !strings.Contains(got, c.want) || strings.Contains(got, c.name) != (c.want != "") || strings.Contains(got, "horse") {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
