package config

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestLogsHoldNoControlCharacters(t *testing.T) {
	const controls = "\x1b\x7f\u009b\u202e\U000e0041"
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		var s Serve
		s.LogFormat = format
		s.Logger(&out).Info("event", "name", "é"+controls, "other", "\x7f")
		var line struct{ Name string }
		if strings.ContainsAny(out.String(), controls) ||
			format == "json" && (json.Unmarshal([]byte(out.String()), &line) != nil || line.Name != "é"+controls) {
			t.Errorf("got %q", out.String())
		}
	}
}
