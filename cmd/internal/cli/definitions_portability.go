package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxNamesInWarning is the number of entries that one warning names.
const maxNamesInWarning = 20

// portability holds the parts of an export that RabbitMQ may be unable to use.
type portability struct {
	Version string `json:"rabbit_version"`
	portableEntry
	Users, Vhosts, Parameters, Policies, Queues, Exchanges []portableEntry

	// Notes names the objects that JSON cannot represent.
	Notes []struct {
		Section, Vhost, Name, Reason string
		Omitted                      bool
	} `json:"warren_notes"`
}

type portableEntry struct {
	Name, Vhost, Component, Type string
	Definition, Arguments        map[string]json.RawMessage
	Value                        json.RawMessage

	Hash    string           `json:"warren_password_hash"`
	Limits  map[string]int64 `json:"warren_limits"`
	Untyped bool             `json:"warren_untyped"`
}

// Prefixes of the keys that RabbitMQ lacks, in all versions or in some.
var (
	ownPolicyKeys   = []string{"deduplication-", "delayed-retry-multiplier", "delivery-rate", "max-unacked", "fair-key", "deliver-at-header"}
	ownArguments    = []string{"x-deduplication-window", "x-deduplication-size", "x-group-key", "x-delayed-retry-multiplier"}
	ownShovelKeys   = []string{"dest-keep-route", "src-poll"}
	newerPolicyKeys = []string{"delayed-retry-", "consumer-disconnected-timeout"}
)

// unportable collects the names of entries by what RabbitMQ does with them.
type unportable map[string][]string

func (u unportable) addIf(applies bool, effect string, e *portableEntry) {
	switch {
	case !applies:
	case e.Name == "": // the settings in the export of one vhost
		u[effect] = append(u[effect], "this virtual host")
	case e.Vhost == "":
		u[effect] = append(u[effect], fmt.Sprintf("%q", e.Name))
	default:
		u[effect] = append(u[effect], fmt.Sprintf("%q in %q", e.Name, e.Vhost))
	}
}

func hasKey(object map[string]json.RawMessage, prefixes ...string) bool {
	for key := range object {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			return true
		}
	}
	return false
}

func (u unportable) addPolicy(e *portableEntry) {
	own := hasKey(e.Definition, ownPolicyKeys...)
	u.addIf(own, "RabbitMQ refuses policies with keys that only Warren has", e)
	u.addIf(!own && hasKey(e.Definition, newerPolicyKeys...), "RabbitMQ before 4.3 refuses the keys of these policies", e)
	u.addIf(hasKey(e.Definition, "ha-"), "RabbitMQ 4 refuses policies with ha- keys", e)
	u.addDeliveryLimit(e.Definition["delivery-limit"], e)
}

func (u unportable) addDeliveryLimit(limit json.RawMessage, e *portableEntry) {
	u.addIf(strings.HasPrefix(string(limit), "-"),
		"RabbitMQ 3 refuses a negative delivery limit, or drops messages at their first requeue, in", e)
}

// warnings returns one line for each kind of entry that RabbitMQ cannot use as it is.
func (p *portability) warnings() (lines []string) {
	u := unportable{}
	for _, e := range slices.Concat(p.Users, p.Vhosts, []portableEntry{p.portableEntry}) {
		u.addIf(e.Hash != "", "RabbitMQ cannot use argon2id password hashes, so these users need a new password there", &e)
		u.addIf(len(e.Limits) > 0, "RabbitMQ ignores the limits that only Warren has (warren_limits) of", &e)
	}
	for _, e := range p.Policies {
		u.addPolicy(&e)
	}
	for _, e := range p.Parameters {
		var value map[string]json.RawMessage
		_ = json.Unmarshal(e.Value, &value) // a value of another type has no keys
		if e.Component == "operator_policy" && json.Unmarshal(value["definition"], &e.Definition) == nil {
			u.addPolicy(&e)
		}
		u.addIf(e.Component == "shovel", "RabbitMQ needs its shovel plugin for", &e)
		u.addIf(strings.HasPrefix(e.Component, "federation"), "RabbitMQ needs its federation plugin for", &e)
		u.addIf(hasKey(value, ownShovelKeys...), "RabbitMQ lacks dest-keep-route and src-poll of the shovels", &e)
	}
	for _, e := range p.Exchanges {
		u.addIf(strings.HasPrefix(e.Type, "x-"), "RabbitMQ needs a plugin for the exchanges of type "+e.Type, &e)
	}
	for _, e := range slices.Concat(p.Queues, p.Exchanges) {
		u.addIf(e.Untyped && e.Type == "quorum", "RabbitMQ makes quorum queues of these, because of their arguments", &e)
		u.addIf(hasKey(e.Arguments, ownArguments...), "RabbitMQ ignores arguments that only Warren has in", &e)
		u.addDeliveryLimit(e.Arguments["x-delivery-limit"], &e)
	}
	for _, effect := range slices.Sorted(maps.Keys(u)) {
		names := u[effect]
		if more := len(names) - maxNamesInWarning; more > 0 {
			names = append(names[:maxNamesInWarning], fmt.Sprintf("and %d more", more))
		}
		lines = append(lines, effect+": "+strings.Join(names, ", "))
	}
	return lines
}
