package config

import "testing"

func TestChosenGuestIsKept(t *testing.T) {
	keeps := func(args ...string) bool { return parse(t, args...).Config(nil, "v").Definitions.KeepGuest }
	if keeps("--load-definitions", "a.json") {
		t.Error("the built-in guest counts as chosen")
	}
	if !keeps("--default-user", "guest") || !keeps("--config", write(t, "a.toml", "default-password = 'guest'")) {
		t.Error("a flag or the settings file does not keep guest")
	}
	t.Setenv("WARREN_DEFAULT_USER", "guest")
	if !keeps() {
		t.Error("a variable does not keep guest")
	}
}
