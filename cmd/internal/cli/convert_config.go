package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

type convertConfig struct {
	File string `arg:"" optional:"" help:"rabbitmq.conf, or its directory. conf.d, enabled_plugins and rabbitmq-env.conf beside it are read too, as are RABBITMQ_ variables. The default is where RabbitMQ looks."`
}

// Run prints a settings file. It fails if that lacks a setting for logins, TLS or clustering.
func (c *convertConfig) Run(std Streams) error {
	locate := rabbitconf.Locate
	if c.File != "" {
		locate = func(environ []string) (rabbitconf.Site, error) { return rabbitconf.Beside(c.File, environ) }
	}
	site, err := locate(os.Environ())
	if err != nil {
		return err
	}
	plugins, err := site.Plugins()
	if err != nil {
		return err
	}
	source, err := site.ReadConfig()
	if err != nil {
		return err
	}
	if len(source.Files) == 0 {
		warn(std.Err, "no rabbitmq.conf was found, so these are RabbitMQ's defaults")
	}
	t := source.Translate(rabbitconf.WarrenServe, plugins, config.TotalMemory())
	if _, err := fmt.Fprint(std.Out, settingsFile(t)); err != nil {
		return err
	}
	if missing := fatalNotes(t); missing != nil {
		return exitError{1, fmt.Errorf("the settings are incomplete:\n  %s", strings.Join(missing, "\n  "))}
	}
	return nil
}

// settingsFile formats a translation as TOML, with its notes as comments and without its passwords.
func settingsFile(t rabbitconf.Translation) string {
	var b strings.Builder
	b.WriteString("# Settings for warren serve --config, translated from RabbitMQ's.\n")
	for _, flag := range slices.Sorted(maps.Keys(t.Settings)) {
		value, _ := json.Marshal(t.Settings[flag].Values) // these strings and lists are also TOML
		if !t.Settings[flag].IsList {
			value = value[1 : len(value)-1]
		}
		fmt.Fprintf(&b, "%s = %s\n", flag, printable.JSON(value))
	}
	for _, flag := range slices.Sorted(maps.Keys(t.Secrets)) {
		fmt.Fprintf(&b, "%s = \"/etc/warren/%s\" # write the password to this file\n", flag, strings.TrimSuffix(flag, "-file"))
	}
	for _, fatal := range []bool{true, false} {
		title := map[bool]string{true: "\n# Left out; resolve these before you start a node:\n", false: "\n# Left out or changed:\n"}[fatal]
		for _, note := range t.Notes {
			if note.Fatal == fatal {
				fmt.Fprintf(&b, "%s# %s\n", title, printable.Text(note.String(), ""))
				title = ""
			}
		}
	}
	return b.String()
}
