package rabbitconf

import (
	"slices"
	"strings"
)

// rule is a row of the table of keys, from which the manual's table is generated.
type rule struct {
	keys  string // space-separated patterns
	doc   string
	apply func(*translator, entry) // nil if a step of Translate reads the keys together
}

// flag copies a value.
func flag(keys, name string) rule {
	return rule{keys, "`--" + name + "`", func(t *translator, e entry) { t.set(name, e.value, e) }}
}

// list collects values.
func list(keys, name string) rule {
	return rule{keys, "`--" + name + "`", func(t *translator, e entry) { t.add(name, e.value, e) }}
}

// toggle copies true or false.
func toggle(key, name string) rule {
	return optional(rule{key, "`--" + name + "`", func(t *translator, e entry) { t.set(name, t.choice(e.key, "false", "true"), e) }})
}

// optional makes an invalid value a warning. It is for keys that released versions ignore.
func optional(r rule) rule {
	return rule{r.keys, r.doc, func(t *translator, e entry) { t.try(func(t *translator) { r.apply(t, e) }) }}
}

// ignored is for a setting without an equivalent. reason says what Warren does instead.
func ignored(keys, reason string) rule {
	return rule{keys, "Ignored: " + reason, func(t *translator, e entry) { t.note(e, "ignored: "+reason) }}
}

// refused is for a setting that the node must not start without.
func refused(keys, alternative string) rule {
	return rule{keys, "Refused: " + alternative, func(t *translator, e entry) { t.refuse(e, "not supported; "+alternative) }}
}

// only accepts the space-separated values that describe what Warren does.
func only(keys, values, alternative string) rule {
	allowed := strings.Fields(values)
	return rule{keys, "Only `" + strings.Join(allowed, "` or `") + "`; otherwise " + alternative, func(t *translator, e entry) {
		if !slices.Contains(allowed, strings.ToLower(e.value)) {
			t.refuse(e, "only "+strings.Join(allowed, " or ")+" is supported; "+alternative)
		}
	}}
}

// rules returns the table. The first row that matches a key applies.
func rules() []rule {
	return slices.Concat(protocolRules(), listenerRules(), streamRules(), loginRules(), consoleLoginRules(), oauthRules(), ldapRules(), httpAuthRules(), []rule{
		flag("load_definitions management.load_definitions definitions.local.path", "load-definitions"),
		only("definitions.import_backend", "local_filesystem local rabbit_definitions_import_local_filesystem", useLocalDefinitions),
		refused("definitions.https.* definitions.tls.*", useLocalDefinitions),
		{"definitions.skip_if_unchanged definitions.hashing.algorithm", "`rabbitmq-server` skips unchanged definitions; `warren serve` does not", (*translator).skipUnchanged},
		{"cluster_partition_handling", "Always `pause_minority`", func(t *translator, e entry) {
			if t.choice(e.key, "pause_minority", "autoheal", "ignore") != "pause_minority" {
				t.note(e, "changed to pause_minority, because only a majority of Warren's nodes serves clients")
			}
		}},
		refused("cluster_partition_handling.*", "remove the line"),
		only("prevent_startup_if_node_was_reset", "false", "remove the line"),
	}, clusterRules(), vhostRules(), webRules(), tuningRules())
}

// findRule returns the first row that matches a key, or nil.
func findRule(table []rule, key string) *rule {
	if i := slices.IndexFunc(table, func(r rule) bool { return matches(r.keys, key) }); i >= 0 {
		return &table[i]
	}
	return nil
}

const useLocalDefinitions = "download the definitions, and name the file in load_definitions"

func (t *translator) skipUnchanged(e entry) {
	if e.key != "definitions.skip_if_unchanged" {
		return
	}
	if t.SkipUnchanged = t.isTrue(e.key); t.SkipUnchanged && t.target == WarrenServe {
		t.note(e, "ignored: warren serve imports the definitions whenever the whole cluster starts")
	}
}
