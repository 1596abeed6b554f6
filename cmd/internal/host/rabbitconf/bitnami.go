package rabbitconf

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// bitnami describes the volumes of a service that was written for Bitnami's image. Only they identify
// such a service, because other services pass the same variables for their clients.
type bitnami struct {
	mounted bool
	data    string // RabbitMQ's data directory, or "" if that is on no volume
	conf    string // the directory of the settings files
}

// findBitnami looks for volumes at or below root in the text of /proc/self/mountinfo.
func findBitnami(root, mounts string) bitnami {
	home := root + "/rabbitmq"
	b, data := bitnami{conf: home + "/conf"}, home+"/mnesia"
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 5 {
			continue
		}
		switch point := fields[4]; {
		case point == root, point == home, point == data:
			b.data = max(b.data, data) // a node's own volume takes precedence
		case path.Dir(point) == data && strings.Contains(path.Base(point), "@"):
			b.data = point
		case !strings.HasPrefix(point, home+"/"):
			continue
		}
		b.mounted = true
	}
	return b
}

// readBitnami turns Bitnami's login variables into entries, and reports its other settings.
func (c *Config) readBitnami() error {
	if !c.site.bitnami.mounted {
		return nil
	}
	// Bitnami's well-known login may only take the place of a guest who could log in from anywhere.
	isDefinitions := func(key string) bool { return matches("*load_definitions definitions.*", key) }
	replacesGuest := c.entries["loopback_users.guest"].value == "false" && !slices.ContainsFunc(c.keys, isDefinitions) &&
		c.site.env["WARREN_LOAD_DEFINITIONS"] == ""
	for _, v := range []struct{ name, key, fallback string }{
		{"USERNAME", "default_user", "user"}, {"PASSWORD", "default_pass", "bitnami"}, {"VHOST", "default_vhost", ""},
	} {
		e := entry{key: v.key, value: c.site.variable(v.name), where: variablePrefix + v.name}
		if file := c.site.variable(v.name + "_FILE"); file != "" {
			text, err := readText(file)
			if err != nil {
				return fmt.Errorf("%s_FILE: %w", e.where, err)
			}
			e.value, e.where = strings.TrimRight(text, "\n"), e.where+"_FILE"
		} else if e.value == "" {
			if c.entries[v.key].key != "" || !replacesGuest || v.fallback == "" {
				continue
			}
			e.value = v.fallback
			c.notes = append(c.notes, Note{Where: e.where, Reason: "is not set, so a new node uses Bitnami's well-known default"})
		}
		c.put(e)
	}
	c.noteBitnami()
	return nil
}

// bitnamiVariables has the patterns of the variables that are not translated, and what happens instead.
var bitnamiVariables = [][2]string{
	{"LOAD_DEFINITIONS DEFINITIONS_FILE VHOSTS", "creates nothing; set load_definitions in rabbitmq.conf"},
	{"PLUGINS COMMUNITY_PLUGINS", "enables no plugin; list them in enabled_plugins"},
	{"*_PORT_NUMBER MANAGE*_BIND_IP", "leaves the port as it is; set listeners or management.tcp in rabbitmq.conf"},
	{"MANAGEMENT_ALLOW_WEB_ACCESS", "does not restrict logins from other hosts; set loopback_users in rabbitmq.conf"},
	{"ENABLE_LDAP", "admits no user of the directory; set auth_backends and auth_ldap in rabbitmq.conf"},
	{"NODE_NAME", "does not name the node; set RABBITMQ_NODENAME"},
}

func (c *Config) noteBitnami() {
	for _, name := range slices.Sorted(maps.Keys(c.site.env)) {
		for _, v := range bitnamiVariables {
			if rest, ok := strings.CutPrefix(name, variablePrefix); ok && matches(v[0], rest) {
				c.notes = append(c.notes, Note{Where: name, Reason: v[1]})
			}
		}
	}
	b := c.site.bitnami
	if exists(b.conf) {
		c.notes = append(c.notes, Note{Where: b.conf, Reason: "is not read; mount its files in " + c.site.etc + "/conf.d"})
	}
	if dir := c.site.DataDir(); !strings.HasPrefix(dir, b.data) {
		c.notes = append(c.notes, Note{Where: b.data, Reason: "is not used, because the node's data is in " + dir})
	}
}
