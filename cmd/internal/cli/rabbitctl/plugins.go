package rabbitctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

func pluginCommands() []command {
	const mode = " [--online] [--offline]"
	return []command{
		{"list [PATTERN] [--enabled] [--implicitly-enabled] [--minimal] [--verbose]", "", noNode, withPlugins((*call).listPlugins)},
		{"enable [PLUGIN...] [--all]" + mode, "Enabling plugins on the Warren node {node}:", noNode, withPlugins((*call).changePlugins)},
		{"disable [PLUGIN...] [--all]" + mode, "Disabling plugins on the Warren node {node}:", noNode, withPlugins((*call).changePlugins)},
		{"set [PLUGIN...]" + mode, "Enabling plugins on the Warren node {node}:", noNode, withPlugins((*call).changePlugins)},
		{"is_enabled PLUGIN..." + mode, "Checking the Warren node {node} ...", noNode, withPlugins((*call).pluginsEnabled)},
		{"version", "", noNode, (*call).version},
	}
}

// withPlugins passes the content of enabled_plugins to a command. It reaches the node if that runs.
func withPlugins(run func(c *call, enabled []string) error) func(*call) error {
	return func(c *call) error {
		read := func() error {
			enabled, err := rabbitconf.ReadPlugins(c.site.PluginsFile())
			if err != nil {
				return failure{exitConfig, err.Error()}
			}
			return run(c, enabled)
		}
		if c.has("offline") && c.has("online") {
			return failure{exitUsage, "--online and --offline exclude each other"}
		} else if c.has("offline") {
			return read()
		}
		err := c.reach()
		if err == nil && c.command != "list" && !c.node.Stopped {
			err = c.await()
		}
		switch file, _ := filepath.Abs(c.site.PluginsFile()); {
		case err == nil && c.node.PluginsFile != file:
			return failure{exitConfig, "the node uses " + c.node.PluginsFile + "; name that file in RABBITMQ_ENABLED_PLUGINS_FILE"}
		case err == nil:
			return adminsocket.Exclusive(c.ctx, c.site.DataDir(), read)
		case c.command == "list", errors.Is(err, errDown) && !c.has("online") && c.command != "is_enabled":
			return read()
		}
		return err
	}
}

func (c *call) isOnline() bool { return c.node.PID != 0 && !c.node.Stopped }

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(others, name) })
}

func (c *call) changePlugins(before []string) error {
	named := c.args
	if c.has("all") == (len(named) > 0) && c.command != "set" {
		return failure{exitUsage, "give either the names of plugins or --all"}
	} else if c.has("all") {
		named = union(before, rabbitconf.ProvidedPlugins())
	}
	after := union(before, named)
	switch unknown := slices.DeleteFunc(without(named, before), rabbitconf.IsPlugin); {
	case c.command == "disable": // also those that depend on one
		after = slices.DeleteFunc(without(before, named), func(name string) bool {
			return len(without(named, rabbitconf.ActivePlugins([]string{name}))) < len(named)
		})
		for _, name := range union(c.args, without(before, after)) {
			hasPort := strings.Contains(name, "mqtt") || strings.Contains(name, "stomp") ||
				name == "rabbitmq_stream" || name == "rabbitmq_prometheus"
			if _, absent := rabbitconf.PluginNote(name); !absent && !hasPort {
				c.warn(name + " is built into Warren, and keeps working")
			}
		}
	case len(unknown) > 0:
		return failure{exitSoftware, "{:plugins_not_found, [:" + strings.Join(unknown, ", :") + "]}\nWarren cannot load plugins; see rabbitmq-plugins list"}
	case c.command == "set":
		after = union(named, nil)
	}
	for _, name := range after {
		if note, absent := rabbitconf.PluginNote(name); note.Fatal {
			return failure{exitSoftware, note.String()}
		} else if absent && slices.Contains(named, name) {
			c.warn(name + ": " + note.Reason)
		}
	}
	if err := c.savePlugins(before, after); err != nil {
		return err
	}
	c.reportPlugins(before, after)
	return nil
}

// savePlugins changes the file and the running node, or neither.
func (c *call) savePlugins(before, after []string) error {
	write := func(names []string) error {
		if slices.Equal(before, after) { // the file may be read-only
			return nil
		}
		return rabbitconf.WritePlugins(c.site.PluginsFile(), names)
	}
	if err := write(after); err != nil {
		return failure{exitSoftware, err.Error()}
	} else if !c.isOnline() {
		return nil
	}
	var warnings []string
	if err := c.api.Do(c.ctx, http.MethodPut, adminsocket.PluginsPath, after, &warnings); err != nil {
		return failure{exitSoftware, errors.Join(err, write(before)).Error()}
	}
	for _, text := range warnings {
		c.warn(text)
	}
	return nil
}

func (c *call) reportPlugins(before, after []string) {
	enabled, disabled := without(after, before), without(before, after)
	if c.isJSON() {
		list := func(names []string) json.RawMessage { return encode(append([]string{}, names...)) }
		c.printJSON(object{"enabled": list(enabled), "disabled": list(disabled), "set": list(after)})
		return
	}
	if len(enabled) > 0 {
		c.line("The following plugins have been enabled:\n" + lines("  ", enabled))
	}
	if len(disabled) > 0 {
		c.line("The following plugins have been disabled:\n" + lines("  ", disabled))
	}
	if slices.Equal(before, after) {
		c.line("Plugin configuration unchanged.")
	} else if !c.isOnline() {
		c.line("Offline change; changes will take effect at broker restart.")
	}
}

func (c *call) listPlugins(enabled []string) error {
	pattern, err := regexp.Compile(cmp.Or(c.arg(0), ".*"))
	if err != nil {
		return failure{exitUsage, err.Error()}
	}
	c.announce(`Listing plugins with pattern "` + clean(pattern.String()) + `" ...`)
	if !c.has("minimal") {
		c.announce(" Configured: E = explicitly enabled; e = implicitly enabled\n | Status: * = running on the Warren node {node}\n |/")
	}
	rows := []object{}
	for _, name := range union(rabbitconf.ProvidedPlugins(), enabled) {
		mark, state, star := " ", "not_enabled", " "
		if slices.Contains(enabled, name) {
			mark, state = "E", "enabled"
		} else if slices.Contains(rabbitconf.ActivePlugins(enabled), name) {
			mark, state = "e", "implicit"
		}
		if c.isOnline() && slices.Contains(rabbitconf.ActivePlugins(c.node.Plugins), name) {
			star = "*"
		}
		switch {
		case !pattern.MatchString(name), c.has("enabled") && mark != "E", c.has("implicitly-enabled") && mark == " ":
		case c.isJSON():
			rows = append(rows, object{"name": encode(name), "enabled": encode(state), "running": encode(star == "*"), "version": encode(c.Version)})
		case c.has("minimal"):
			c.line(name)
		default:
			c.line(fmt.Sprintf("[%s%s] %-34s %s", mark, star, name, c.Version))
		}
	}
	if c.isJSON() {
		c.printJSON(object{"plugins": encode(rows), "status": encode(map[bool]string{true: "running", false: "node_down"}[c.isOnline()])})
	}
	return nil
}

func (c *call) pluginsEnabled(enabled []string) error {
	if c.isOnline() {
		enabled = c.node.Plugins
	}
	if missing := without(c.args, rabbitconf.ActivePlugins(enabled)); len(missing) > 0 {
		return failure{exitUnavailable, "Plugin " + missing[0] + " is not enabled on node " + c.node.Name}
	}
	return c.report("Plugin " + clean(strings.Join(c.args, ", ")) + " is enabled on node {node}")
}
