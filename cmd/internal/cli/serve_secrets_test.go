package cli

import (
	"os"
	"strings"
	"testing"
)

// expectNoPassword runs serve, and checks that its output has want and no part of the test
// passwords. An invalid setting keeps the node from starting.
func expectNoPassword(t *testing.T, want string, args ...string) {
	t.Helper()
	var out strings.Builder
	Main(append([]string{"serve", "--timing=invalid"}, args...), Streams{Out: &out, Err: &out})
	if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "horse") || strings.Contains(got, "012345") {
		t.Errorf("%q: want %q and no password, got:\n%s", args, want, got)
	}
}

func TestSettingsFileErrorsOmitThePassword(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ format, content, want string }{
		{"toml", "node-id = 'a'\ndefault-password = correcthorse", "line 2"},
		{"toml", "default-password = 012345", "in quotes"},
		{"toml", "default_pasword = horse", "line 1"},
		{"toml", "default_pasword = 'horse'", "default_pasword"},
		{"toml", "default-password = 99999999999999999999012345", "line 1"},
		{"toml", `default-password = "horse\u12"`, "line 1"},
		{"toml", "default-password = 'horse'\ndefault-password = 'horse'", "line 2: the setting is already defined"},
		{"toml", "default-password = ['horse']", "in quotes"},
		{"toml", "default-password-file = 'horse'", "no such file"},
		{"yaml", "node-id: a\ndefault-password: *horse", "line 2"},
		{"yaml", "node-id: a\n---\ndefault-password: *horse", "line 3"},
		{"yaml", "node-id: a\n---\n{default-password: a,horse}", "document 2"},
		{"yaml", "horse", "line 1"},
		{"yaml", "default-password: !!int horse", "in quotes"},
		{"yaml", "default-password: horse\ndefault-password: horse", "line 2: the setting is already defined"},
		{"yaml", "{default-password: correct,horse}", "line 1"},
		{"yaml", "default-password=horse: x", "line 1"},
		{"yaml", "node-id: a\n  default-password:horse", "node-id"},
	} {
		name := "settings." + c.format
		must(t, os.WriteFile(name, []byte(c.content), 0o600))
		expectNoPassword(t, c.want, "--config", name)
	}
}

func TestFlagErrorsOmitThePassword(t *testing.T) {
	expectNoPassword(t, "in quotes", "--default-password", "correct", "horse")
	expectNoPassword(t, "argument 3", "--default-password=", "horse")
	expectNoPassword(t, "argument 3", "--default-password=", "--horse")
	expectNoPassword(t, "argument 2", "--default-password horse")
	expectNoPassword(t, "argument 2", "default-password=horse")
	expectNoPassword(t, `did you mean "--default-password"`, "--default-pasword=horse")
	expectNoPassword(t, "no such file", "--default-password-file=horse")
	expectNoPassword(t, "--default-password", "--default-password=horse", "--help")
	for _, flag := range []string{"--node-id", "--segment-size", "--join", "--config", "--data-dir"} {
		expectNoPassword(t, flag, flag, "--default-password=horse")
	}
}

func TestEnvironmentErrorsOmitThePassword(t *testing.T) {
	t.Setenv("WARREN_DEFAULT_PASSWORD", "horse")
	t.Setenv("WARREN_DEFAULT_PASWORD", "horse")
	t.Setenv("WARREN_DEFAULT_PASSWORD: horse", "")
	expectNoPassword(t, "WARREN_DEFAULT_PASWORD")
	expectNoPassword(t, "--default-password", "--help")
	t.Setenv("WARREN_NODE_ID", "a WARREN_DEFAULT_PASSWORD=horse")
	expectNoPassword(t, "--node-id")
}
