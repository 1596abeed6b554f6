package config

import (
	"slices"
	"strings"
	"testing"
)

func TestWebSocketOrigins(t *testing.T) {
	valid := []string{"*", "HTTPS://App.example:443/", "http://[::1]:3000", "chrome-extension://abc", "file://"}
	s := parse(t, "--websocket-origins", strings.Join(valid, " , ")+", ")
	if got := s.Problems(); len(got) > 0 || !slices.Equal(s.WebSocketOrigins, valid) {
		t.Errorf("got %q with the problems %q", s.WebSocketOrigins, got)
	}
	for text, want := range map[string]string{"app.example": "SCHEME://", "localhost:3000": "SCHEME://",
		"https://": "HOST", "https://u@a.example": "HOST", "https://a.example/app": "path", "https://*.example": "wildcard",
		"https://bücher.example": "ASCII", "http://a.example:70000": "65535", "null": "any web page"} {
		got := parse(t, "--websocket-origins", text).Problems()
		if len(got) != 1 || !strings.HasPrefix(got[0], "--websocket-origins: ") || !strings.Contains(got[0], want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
