package rabbitconf

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Note tells why a setting was left out or changed.
type Note struct {
	Where, Key, Reason string // Key may be ""
	Fatal              bool   // a node must not start without the setting

	unsure bool // see unsureNote
}

// unsureNote refuses a value that could grant a right by mistake, and that the caller leaves out. Released
// versions start with such values, so a node that has data only warns.
func unsureNote(e entry, reason string) Note {
	return Note{Where: e.where, Key: e.key, Reason: reason, Fatal: true, unsure: true}
}

func (n Note) String() string {
	return strings.Join(slices.DeleteFunc([]string{n.Where, n.Key, n.Reason}, func(s string) bool { return s == "" }), ": ")
}

// Setting is the value of a flag of warren serve.
type Setting struct {
	Values []string // one, unless IsList
	IsList bool
	Origin string // the place and key that it comes from; may be ""
}

// Translation is a configuration in Warren's terms.
type Translation struct {
	Settings map[string]Setting // by flag name
	Secrets  map[string]string  // the content of the file that a flag must name, by flag name
	Notes    []Note

	// These are for server.Definitions, and have no flags.
	Seed          string
	SkipUnchanged bool

	Cluster *Cluster // for RabbitMQServer; nil if the node opens no ports for peers
}

// Target is the command that a translation is for.
type Target int

// The targets.
const (
	RabbitMQServer Target = iota // a node whose plugins can change while it runs
	WarrenServe
)

// translator holds one translation in progress.
type translator struct {
	*Config
	Translation
	target    Target
	plugins   []string // the active ones
	memory    uint64   // of the machine or container, in bytes
	tlsGroups []string // the prefixes of the options of the TLS listeners
	ports     []port
}

// Translate converts the configuration with the given enabled plugins, for a host with that many bytes
// of memory.
func (c *Config) Translate(target Target, plugins []string, memory uint64) Translation {
	t := &translator{Config: c, target: target, plugins: ActivePlugins(plugins), memory: memory,
		Translation: Translation{Settings: map[string]Setting{}, Secrets: map[string]string{}, Notes: slices.Clone(c.notes)}}
	t.checkVariables()
	for _, name := range plugins {
		if n, ok := PluginNote(name); ok {
			t.Notes = append(t.Notes, n)
		}
	}
	t.listeners()
	backends := t.backends()
	table := rules()
	for _, key := range c.keys {
		e := c.entries[key]
		group, _, _ := strings.Cut(key, ".")
		switch r := findRule(table, key); {
		case r == nil:
			t.refuse(e, "unknown setting; correct or remove it")
		case strings.HasPrefix(e.value, "encrypted:"):
			t.refuse(e, "Warren cannot decrypt this value; pass it in an environment variable, and write $(NAME) here")
		case group == "auth_oauth2" && !backends.oauth, group == "auth_ldap" && !backends.ldap, group == "auth_http" && !backends.http,
			group == "auth_cache" && !backends.cached:
			t.note(e, "has no effect, because auth_backends does not name its backend")
		case r.apply != nil && t.isOptionalArgument(e.where):
			optional(*r).apply(t, e)
		case r.apply != nil:
			r.apply(t, e)
		}
	}
	t.tls()
	t.logins()
	t.consoleLogin(backends.oauth)
	t.confineGuest()
	t.timestamps(plugins)
	t.defaultUser()
	t.vhostDefaults()
	t.cluster()
	t.streamAddresses()
	t.watermarks()
	for i, n := range t.Notes {
		t.Notes[i].Fatal = n.Fatal && !t.isOptionalArgument(n.Where)
		if n.unsure && target == RabbitMQServer && holdsWarren(t.site.DataDir()) {
			t.Notes[i].Reason, t.Notes[i].Fatal = n.Reason+"; the node runs without this value", false
		}
	}
	return t.Translation
}

var releasedArguments = regexp.MustCompile(`load_definitions +"[^"]+"|loopback_users +\[\]`)

// isOptionalArgument reports whether a place is a variable with Erlang arguments that released
// versions start with. It must therefore not stop a node.
func (t *translator) isOptionalArgument(where string) bool {
	return matches("RABBITMQ_SERVER_*_ARGS", where) && !essential.MatchString(releasedArguments.ReplaceAllString(t.site.env[where], ""))
}

// try runs a step. If the step refuses an entry, its settings are dropped, and the refusal is a warning.
func (t *translator) try(step func(*translator)) (valid bool) {
	settings, before := maps.Clone(t.Settings), len(t.Notes)
	step(t)
	valid = true
	for i := before; i < len(t.Notes); i++ {
		if n := &t.Notes[i]; n.Fatal {
			n.Reason, n.Fatal = n.Reason+"; the node runs without this setting", false
			t.Settings, valid = settings, false
		}
	}
	return valid
}

// matches reports whether one of the space-separated patterns matches key. A * also matches dots.
func matches(patterns, key string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if ok, _ := path.Match(pattern, key); ok {
			return true
		}
	}
	return false
}

// all returns the entries whose keys match the patterns.
func (t *translator) all(patterns string) (list []entry) {
	for _, key := range t.keys {
		if matches(patterns, key) {
			list = append(list, t.entries[key])
		}
	}
	return list
}

// text returns the value of a key, or fallback if the key is absent.
func (t *translator) text(key, fallback string) string {
	if e, ok := t.entries[key]; ok {
		return e.value
	}
	return fallback
}

// choice returns the value of a key, which must be one of the keywords. The first is the default.
func (t *translator) choice(key string, keywords ...string) string {
	value := strings.ToLower(t.text(key, keywords[0]))
	if !slices.Contains(keywords, value) {
		t.refuse(t.entries[key], "must be one of "+strings.Join(keywords, ", "))
	}
	return value
}

func (t *translator) isTrue(key string) bool  { return t.choice(key, "false", "true") == "true" }
func (t *translator) isFalse(key string) bool { return t.choice(key, "true", "false") == "false" }

// number returns the value of an entry as a non-negative integer.
func (t *translator) number(e entry) uint64 {
	n, err := strconv.ParseUint(e.value, 10, 63)
	if err != nil {
		t.refuse(e, "must be a whole number, 0 or more")
	}
	return n
}

func (e entry) origin() string { return Note{Where: e.where, Key: e.key}.String() }

func (t *translator) set(flag, value string, from entry) {
	t.Settings[flag] = Setting{Values: []string{value}, Origin: from.origin()}
}

// add appends to a list.
func (t *translator) add(flag, value string, from entry) {
	s := t.Settings[flag]
	t.Settings[flag] = Setting{Values: append(s.Values, value), IsList: true, Origin: cmp.Or(s.Origin, from.origin())}
}

func (t *translator) note(e entry, reason string) {
	t.Notes = append(t.Notes, Note{Where: e.where, Key: e.key, Reason: reason})
}

func (t *translator) refuse(e entry, reason string) {
	t.Notes = append(t.Notes, Note{Where: e.where, Key: e.key, Reason: reason, Fatal: true})
}

func (t *translator) doubt(e entry, reason string) { t.Notes = append(t.Notes, unsureNote(e, reason)) }
