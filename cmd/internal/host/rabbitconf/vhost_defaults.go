package rabbitconf

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

const relaxedKey = "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration"

const vhostDefaultKeys = "default_limits.vhosts.*.* default_policies.operator.*.*"

func vhostRules() []rule {
	return []rule{
		{"default_queue_type", "`--default-queue-type`; `classic` if unset", nil},
		toggle(relaxedKey, "relaxed-redeclare"),
		{vhostDefaultKeys, "`--vhost-defaults`", nil},
		ignored("default_limits.* default_policies.*", "new virtual hosts get no such limit or policy"),
	}
}

// vhostDefault is an entry of --vhost-defaults.
type vhostDefault struct {
	Vhosts string            `json:"vhosts"`
	Limits map[string]uint64 `json:"limits,omitempty"`
	Policy struct {
		Name       string            `json:"name"`
		Pattern    string            `json:"pattern,omitempty"`
		ApplyTo    string            `json:"apply-to,omitempty"`
		Definition map[string]uint64 `json:"definition"`
	} `json:"operator_policy,omitzero"`
}

// vhostDefaults translates what virtual hosts get unless they have their own settings.
func (t *translator) vhostDefaults() {
	kind := t.choice("default_queue_type", "classic", "quorum", "stream", "rabbit_classic_queue", "rabbit_quorum_queue", "rabbit_stream_queue")
	if kind = strings.TrimSuffix(strings.TrimPrefix(kind, "rabbit_"), "_queue"); !matches("quorum stream", kind) {
		kind = "classic"
	}
	if e, given := t.entries["default_queue_type"]; given || t.target == WarrenServe { // see also the seed
		t.set("default-queue-type", kind, e)
	}

	given, groups := t.all(vhostDefaultKeys), map[string][]entry{}
	for _, e := range given {
		group := strings.Join(strings.SplitN(e.key, ".", 4)[:3], ".")
		groups[group] = append(groups[group], e)
	}
	var list []vhostDefault
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		var d vhostDefault
		// An entry without one of its patterns would apply to more queues than intended.
		valid := t.try(func(t *translator) { d = t.vhostDefault(group, groups[group]) })
		if valid && len(d.Limits)+len(d.Policy.Definition) > 0 {
			list = append(list, d)
		}
	}
	if list != nil {
		text, _ := json.Marshal(list) // strings and numbers cannot fail
		t.set("vhost-defaults", string(text), given[0])
		if t.target == WarrenServe {
			t.note(given[0], "does not apply to the virtual host /, which warren serve always has")
		}
	}
}

func (t *translator) vhostDefault(group string, entries []entry) (d vhostDefault) {
	numbers, isPolicy := map[string]uint64{}, strings.HasPrefix(group, "default_policies.")
	for _, e := range entries {
		name := strings.ReplaceAll(e.key[len(group)+1:], "_", "-")
		switch {
		case isPolicy && name == "vhost-pattern", !isPolicy && name == "pattern":
			d.Vhosts = t.pattern(e)
		case isPolicy && name == "queue-pattern":
			d.Policy.Pattern = t.pattern(e)
		case isPolicy && name == "apply-to":
			d.Policy.ApplyTo = t.choice(e.key, "all", "queues", "classic_queues", "quorum_queues", "streams")
		case isPolicy && matches("expires message-ttl", name):
			numbers[name] = t.milliseconds(e)
		case isPolicy && name == "max-length-bytes":
			e.value = strings.NewReplacer("KB", "KiB", "MB", "MiB", "GB", "GiB").Replace(strings.ToUpper(e.value)) // unlike the watermarks
			numbers[name] = min(t.size(e), 1<<50)
		case isPolicy && matches("max-length delivery-limit", name), !isPolicy && matches("max-connections max-queues", name):
			numbers[name] = min(t.number(e), 1<<31-1)
		case matches("max-in-memory-* classic-queues.*", name):
			t.note(e, "ignored: Warren stores and replicates all queues in the same way")
		default:
			t.refuse(e, "unknown setting")
		}
	}
	if isPolicy {
		name := group[strings.LastIndexByte(group, '.')+1:]
		d.Policy.Name, d.Policy.Definition = cmp.Or(name[:min(len(name), fsm.MaxNameBytes)], "default"), numbers
	} else {
		d.Limits = numbers
	}
	return d
}

func (t *translator) pattern(e entry) string {
	if _, err := fsm.CompilePattern(e.value); err != nil {
		t.refuse(e, err.Error())
	}
	return e.value
}

var (
	periodPart  = regexp.MustCompile(`(\d+(?:\.\d+)?)(ms|[smhdwf]|$)`)
	periodUnits = map[string]float64{"": 1, "ms": 1, "s": 1e3, "m": 60e3, "h": 3600e3, "d": 86400e3, "w": 7 * 86400e3, "f": 14 * 86400e3}
)

// milliseconds returns a period such as 1d12h.
func (t *translator) milliseconds(e entry) uint64 {
	var total float64
	for _, part := range periodPart.FindAllStringSubmatch(strings.ToLower(e.value), -1) {
		n, _ := strconv.ParseFloat(part[1], 64)
		total += n * periodUnits[part[2]]
	}
	if total < 1 || periodPart.ReplaceAllString(strings.ToLower(e.value), "") != "" {
		t.refuse(e, "must be a period above zero, such as 30s or 1d")
	}
	return uint64(min(total, 1<<50))
}
