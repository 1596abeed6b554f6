package config

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

func TestMQTTSettings(t *testing.T) {
	for flags, want := range map[string]server.MQTT{
		"--bind 127.0.0.2": {MaxSessionExpiry: 24 * time.Hour, MaxSubscriptions: 65_536, MaxQoS0Bytes: 32 << 20},
		"--mqtt-addr :1883 --mqtt-max-session-expiry 7d --mqtt-max-subscriptions 5 --mqtt-max-qos0-bytes 1MiB --mqtt-text Strict": {
			Addr: ":1883", MaxSessionExpiry: 7 * 24 * time.Hour, MaxSubscriptions: 5, MaxQoS0Bytes: 1 << 20, StrictText: true},
	} {
		if got := parseValid(t, strings.Fields(flags)...).Config(slog.Default(), "").MQTT; got != want {
			t.Errorf("%q: got %+v, want %+v", flags, got, want)
		}
	}
	for flags, want := range map[string]string{
		"--mqtt-addr=1883":                   "must be HOST:PORT",
		"--mqtt-addr=127.0.0.1:5672":         "already used by --amqp-addr",
		"--mqtt-addr=:1 --metrics-addr=:1":   "already used by --metrics-addr",
		"--mqtts-addr=:8883":                 "--mqtts-addr: needs TLS",
		"--mqtt-text=on":                     "lenient, strict",
		"--mqtt-max-keep-alive=5ms":          "whole number",
		"--mqtt-max-session-expiry=0s":       "below the minimum",
		"--mqtt-max-session-expiry=2000000h": "above the maximum",
	} {
		if problems := parse(t, strings.Fields(flags)...).Problems(); len(problems) != 1 || !strings.Contains(problems[0], want) {
			t.Errorf("%s: got the problems %q, want one with %q", flags, problems, want)
		}
	}
}
