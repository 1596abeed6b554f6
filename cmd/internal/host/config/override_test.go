package config

import (
	"slices"
	"testing"
)

func TestVariablesThatOverrideTheFileAreReported(t *testing.T) {
	file := write(t, "a.toml", "data_dir = '/file'\ndefault-password = 'horse'\nsegment-size = '2MiB'\n"+
		"node-id = 'file'\ntiming = 'fast'\n")
	t.Setenv("WARREN_DATA_DIR", "/env")
	t.Setenv("WARREN_DEFAULT_PASSWORD", "staple")
	t.Setenv("WARREN_SEGMENT_SIZE", "2048KiB") // the same value
	t.Setenv("WARREN_NODE_ID", "env")          // the flag overrides both
	t.Setenv("WARREN_LOG_LEVEL", "debug")      // not in the file
	want := []string{
		`WARREN_DATA_DIR="/env" overrides data-dir = "/file" in ` + file,
		"WARREN_DEFAULT_PASSWORD overrides a different default-password in " + file,
	}
	if got := parse(t, "--config", file, "--node-id", "flag").Warnings(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
