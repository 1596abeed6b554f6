package config

import (
	"os"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
)

// Definitions holds the setting for the import of definitions at startup.
type Definitions struct {
	LoadDefinitions string `env:"WARREN_LOAD_DEFINITIONS" placeholder:"PATH" group:"Node" help:"Definitions file in RabbitMQ's format, or a directory of .json files, to import when the cluster starts or the contents have changed. The leader imports it, so use the same one on every node."`

	defaultUserChosen bool // a flag, variable or settings file names the default user or its password
}

// AfterApply is Kong's hook after all values are set. It tells a chosen guest from the built-in one.
func (d *Definitions) AfterApply(ctx *kong.Context) error {
	d.defaultUserChosen = os.Getenv("WARREN_DEFAULT_USER")+os.Getenv("WARREN_DEFAULT_PASSWORD") != ""
	for _, p := range ctx.Path {
		if p.Flag != nil && (p.Flag.Name == "default-user" || p.Flag.Name == "default-password") {
			d.defaultUserChosen = true
		}
	}
	return nil
}

func (s *Serve) applyDefinitions(config *server.Config) {
	config.Definitions = server.Definitions{Path: s.LoadDefinitions,
		KeepGuest: s.defaultUserChosen || s.DefaultPasswordFile != ""}
}
