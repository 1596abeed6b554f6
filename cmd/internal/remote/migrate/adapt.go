package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

// delayHeader returns the delay_header of a vhost that Warren has exported. Releases up to 0.6 leave out
// any-exchange.
func delayHeader(vhost object) string { return cmp.Or(vhost.text("delay_header"), "any-exchange") }

// exclude removes the entries that must not be copied. queues are the source's.
func exclude(d definitions, queues []*queue, withShovels bool, r *remarks) {
	gone := map[string]bool{} // labels of queues and exchanges
	for _, q := range queues {
		if reason := q.excluded(); reason != "" {
			gone[q.String()] = true
			r.skipped.add(reason, q.String()+holding(q.messages()))
		}
	}
	d.remove("queues", func(e object) bool { return gone[describe("queues", e)] })
	d.remove("exchanges", func(e object) bool {
		internal := isLinkObject(e.child("arguments"))
		if internal {
			gone[describe("exchanges", e)] = true
			r.skipped.add(linkObjects, describe("exchanges", e))
		}
		return internal
	})
	d.remove("bindings", func(e object) bool {
		return gone[label("exchange", e.text("vhost"), e.text("source"))] ||
			gone[label(e.text("destination_type"), e.text("vhost"), e.text("destination"))]
	})
	d.remove("parameters", func(e object) bool {
		if e.text("component") != "shovel" {
			return false
		}
		if strings.HasPrefix(e.text("name"), shovelPrefix) {
			return true
		}
		if !withShovels {
			r.skipped.add("The source's shovels would compete with their copies. At cut-over, copy them "+
				"with --definitions-only --with-shovels, and delete them at the source.", describe("parameters", e))
		}
		return !withShovels
	})
	d.remove("global_parameters", func(e object) bool {
		name := e.text("name")
		if name == "cluster_name" {
			r.skipped.add("Warren keeps its own cluster name, so that the two can be told apart. Change "+
				"it with PUT /api/cluster-name.", label("name", "", e.text("value")))
		}
		return name == "cluster_name" || name == "internal_cluster_id" || name == "imported_definition_hash_value" ||
			name == "cluster_tags" && string(e["value"]) == "[]"
	})
}

// adapt states the defaults of the source that Warren does not share: queue types, and the
// exchanges on which x-delay acts.
func adapt(d definitions, from overview, queues []*queue, r *remarks) {
	for _, v := range d["vhosts"] {
		if string(v["tracing"]) == "true" {
			r.differences.add("The tracing flag has no effect: Warren publishes nothing to amq.rabbitmq.trace. "+
				"Follow messages with warren trace.", describe("vhosts", v))
		}
		if from.isWarren() {
			v.setText("delay_header", delayHeader(v))
			if kind := from.DefaultQueueType; defaultQueueType(v) == "" && (kind == "quorum" || kind == "stream") {
				v.setText("default_queue_type", kind)
			}
			continue
		}
		v.setText("delay_header", "delayed-exchanges")
		kind := cmp.Or(defaultQueueType(v), from.DefaultQueueType, "classic")
		if kind != "classic" && kind != "quorum" && kind != "stream" {
			r.differences.add("Warren lacks the default queue type "+kind+", and uses classic.", describe("vhosts", v))
			kind = "classic"
		}
		delete(v, "metadata") // repeats the other keys
		v.setText("default_queue_type", kind)
	}
	if from.isWarren() {
		return
	}
	types := map[queueID]string{}
	for _, q := range queues {
		types[q.queueID] = q.Type
	}
	for _, e := range d["queues"] {
		arguments := e.child("arguments")
		if kind := arguments.text("x-queue-type"); kind == "" || kind == "undefined" {
			arguments.setText("x-queue-type", cmp.Or(types[queueID{e.text("vhost"), e.text("name")}], "classic"))
			e.setChild("arguments", arguments)
		}
	}
}

// defaultQueueType returns the default queue type of a vhost's entry, or "" if it has none.
func defaultQueueType(vhost object) string {
	for _, kind := range []string{vhost.text("default_queue_type"), vhost.child("metadata").text("default_queue_type")} {
		if kind != "" && kind != "undefined" {
			return kind
		}
	}
	return ""
}

// merge reduces the source's definitions to the changes that Warren needs.
type merge struct {
	existing  map[entryID]object // Warren's definitions
	inUse     map[string]bool    // Warren's vhosts that have a queue or an exchange
	user      string             // the user that is logged in to Warren
	overwrite bool
	remarks   *remarks
}

func newMerge(warren definitions, user string, overwrite bool, r *remarks) *merge {
	m := &merge{existing: warren.index(), inUse: map[string]bool{}, user: user, overwrite: overwrite, remarks: r}
	for _, section := range []string{"queues", "exchanges"} {
		for _, e := range warren[section] {
			m.inUse[e.text("vhost")] = true
		}
	}
	return m
}

// reduce removes the entries that Warren already has, and returns their number by section.
func (m *merge) reduce(d definitions) (unchanged map[string]int) {
	m.protectLogin(d)
	unchanged = map[string]int{}
	for _, section := range adminapi.Sections {
		d.remove(section, func(e object) bool {
			needed := m.needs(section, e)
			if !needed {
				unchanged[section]++
			}
			return !needed
		})
	}
	return unchanged
}

// protectLogin keeps the import from locking the command out of Warren, or from taking away the
// access that the shovels need. The import gives its user full access to the vhosts that it creates.
func (m *merge) protectLogin(d definitions) {
	for _, section := range []string{"users", "permissions", "topic_permissions"} {
		d.remove(section, func(e object) bool {
			if e.text(sections[section].name) != m.user {
				return false
			}
			m.remarks.differences.add("The user that this command uses on Warren keeps its password, tags " +
				"and permissions there, and has full access to new vhosts. Change it after cut-over if " +
				"applications use it: " + label("user", "", m.user) + ".")
			return true
		})
	}
}

// needs reports whether an entry has to be imported.
func (m *merge) needs(section string, e object) bool {
	current, exists := m.existing[identify(section, e)]
	note := func(text string) { m.remarks.differences.add(text, describe(section, e)) }
	switch keys := sections[section].content; {
	case !exists:
		if m.inUse[e.text("vhost")] || section == "users" && len(m.inUse) > 0 {
			note("Warren is already in use. These are added to it, even if they were deleted there after an earlier run.")
		}
		if section == "users" && isAdministrator(e) {
			note("These users become administrators of Warren, with the passwords that they have at the source.")
		}
		return true
	case section == "vhosts":
		return m.needsVhost(e, current)
	case withPlainArguments(e).canonical(keys) == withPlainArguments(current).canonical(keys):
	case e.text("component") == "shovel": // its passwords may be hidden, so it cannot be compared
		return m.overwrite
	case section == "queues" || section == "exchanges":
		note("These exist in Warren with other properties, which they keep. Delete them there to have them copied.")
	case m.overwrite:
		note("These differ in Warren, and are overwritten.")
		return true
	default:
		note("These differ in Warren, which keeps its own version. Use --overwrite to replace them.")
	}
	return false
}

// needsVhost reports whether a vhost that exists in Warren gets the settings of a new one, which is
// the case while it is empty. If so, it keeps the settings in current that the operator has chosen.
func (m *merge) needsVhost(e, current object) bool {
	kind, wanted := defaultQueueType(current), defaultQueueType(e)
	delay, empty := delayHeader(e), !m.inUse[e.text("name")]
	if empty {
		maps.Copy(e, current)
		delete(e, "metadata")
		e.setText("delay_header", delay)
		if kind = cmp.Or(kind, wanted); kind != "" {
			e.setText("default_queue_type", kind)
		}
	} else if delayHeader(current) != delay {
		m.remarks.differences.add("These vhosts are in use, so x-delay does not act on the same exchanges as at the "+
			"source. To change that, use warren set vhost --delay-header "+delay+".", describe("vhosts", e))
	}
	if kind != wanted {
		m.remarks.differences.add("These vhosts keep a default queue type that is not the source's, which affects "+
			"queues that are declared without a type.", describe("vhosts", e))
	}
	return empty
}

// withPlainArguments returns an entry for comparing: without the argument that only states the usual
// queue type, and with x-max-age in one unit.
func withPlainArguments(e object) object {
	arguments := e.child("arguments")
	if arguments.text("x-queue-type") == "classic" {
		delete(arguments, "x-queue-type")
	}
	if ms, ok := fsm.ParseInterval(arguments.text("x-max-age")); ok {
		arguments.setText("x-max-age", strconv.FormatInt(ms, 10))
	}
	e = maps.Clone(e)
	e.setChild("arguments", arguments)
	return e
}

// isAdministrator reports whether a user's entry has that tag, in a list or a comma-separated string.
func isAdministrator(user object) bool {
	tags := strings.FieldsFunc(string(user["tags"]), func(r rune) bool { return strings.ContainsRune("[]\", \t\r\n", r) })
	return slices.Contains(tags, "administrator")
}
