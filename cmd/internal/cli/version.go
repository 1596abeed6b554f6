package cli

import (
	"fmt"
	"runtime/debug"
)

// Version overrides the version recorded by the Go toolchain. Release builds set it with the
// linker's -X flag.
var Version = ""

// versionText returns the version that the version command and nodes report.
func versionText() string {
	if Version != "" {
		return Version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return buildVersion(info)
}

// buildVersion returns the module version, or else the commit, or else "devel".
func buildVersion(info *debug.BuildInfo) string {
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	text := "devel"
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			text += "-" + s.Value[:12]
		}
		if s.Key == "vcs.modified" && s.Value == "true" {
			text += "-changed"
		}
	}
	return text
}

type version struct{}

// Run prints the version.
func (version) Run(std Streams) error {
	_, err := fmt.Fprintln(std.Out, "warren", versionText())
	return err
}
