package management

import (
	"encoding/json"
	"maps"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/fsm"
)

// options describes the query parameters and body keys of a destructive request. RabbitMQ ignores
// unknown ones. Warren refuses those that the client may have meant to restrict what is destroyed.
type options struct {
	flags     []string // boolean query parameters
	texts     []string // other query parameters
	keys      []string // accepted body keys whose value must not be null
	nullable  []string // body keys for which null counts as absent
	redundant []string // body keys that are ignored without a warning, as identityKeys always are
	mode      string   // the value that RabbitMQ's web UI sends in the body key "mode" for this request
	// single marks a request for one setting, of which no option could select a part. It ignores unknown
	// options, except conditions and misspellings.
	single bool
}

var (
	identityKeys = []string{"vhost", "name", "component", "warnings", "user_who_performed_action"}
	// neutralOptions restrict no request. Clients add some of them to every one.
	neutralOptions = []string{"_", "t", "ts", "nocache", "pretty", "format", "columns", "disable_stats",
		"enable_queue_totals", "timeout", "nowait", "force", "reason", "comment", "description"}
	// condition matches the names of options that ask for a request not to take effect in some cases.
	condition = regexp.MustCompile(`(?i)^(if|unless|only|dry|check|validate|simulate|preview|noop)`)

	singleOptions = options{single: true, redundant: []string{"user", "username"}}

	queueFields           = []string{"queue", "type", "durable", "auto_delete", "exclusive", "arguments", "node"}
	deleteQueueOptions    = options{flags: []string{"if-empty", "if-unused"}, texts: []string{"if-id", "upto"}, redundant: queueFields, mode: "delete"}
	purgeOptions          = options{texts: []string{"if-id", "upto"}, redundant: queueFields, mode: "purge"}
	pauseOptions          = options{single: true, texts: []string{"if-id"}, redundant: singleOptions.redundant}
	deleteExchangeOptions = options{flags: []string{"if-unused"},
		redundant: []string{"exchange", "type", "durable", "auto_delete", "internal", "arguments"}}
	deleteVhostOptions = options{redundant: []string{"tags", "tracing", "default_queue_type", "metadata"}}
	closeOptions       = options{redundant: []string{"reason", "username"}}
	putLimitOptions    = options{single: true, nullable: []string{"value"}, redundant: []string{"user", "username", "kind"}}

	// A policy is destructive: its length limit or TTL drops messages that are already queued.
	putPolicyOptions = options{single: true, keys: []string{"pattern", "definition", "apply-to"}, nullable: []string{"priority"}}

	// A misspelled key in these requests could clear a password or leave a user unrestricted.
	putUserOptions = options{
		single:    true,
		keys:      []string{"tags"},
		nullable:  []string{"password", "password_hash", "hashing_algorithm", "limits", "administrator", "permissions"},
		redundant: []string{"user", "username"},
	}
	putPermissionOptions = options{
		single:    true,
		keys:      []string{"configure", "write", "read"},
		redundant: []string{"user", "username", "scope"},
	}
	putTopicPermissionOptions = options{
		single:    true,
		keys:      []string{"exchange", "write", "read"},
		redundant: []string{"user", "username"},
	}

	deleteUsersOptions = options{keys: []string{"users"}}
	// Ignoring the key "exchange" here would delete the topic permissions of all exchanges.
	deleteTopicPermissionsOptions = options{redundant: []string{"user", "username"}}
	deleteTopicPermissionOptions  = options{single: true, redundant: []string{"user", "username", "exchange"}}

	unbindOptions = options{
		single:    true,
		redundant: []string{"source", "destination", "destination_type", "properties_key", "routing_key", "arguments"},
	}
	getOptions = options{
		keys:      []string{"count", "ackmode"},
		nullable:  []string{"encoding", "truncate", "requeue"},
		redundant: []string{"queue", "payload_file"},
	}
	moveOptions = options{
		keys:      []string{"target", "to", "to_key", "restore", "key", "headers", "limit", "dry_run", "next", "upto", "body", "evict", "trash"},
		redundant: []string{"matched", "moved", "held", "kept", "reason", "scheduled"}, // clients may echo these from the previous response
	}
)

// guard returns a handler that runs next only if the request's query and body contain only the
// allowed options.
func (o options) guard(next handler) handler {
	return func(c *call) error {
		b, err := c.body()
		if err != nil {
			return err
		}
		if err := o.check(c.r.URL.RawQuery, b); err != nil {
			return err
		}
		for _, key := range o.unknownKeys(b) {
			c.warn("the key " + key + " is ignored")
		}
		return next(c)
	}
}

// check refuses harmful unknown, contradictory and null options. Handlers check the types of body values.
func (o options) check(rawQuery string, b body) error {
	if err := o.checkQuery(rawQuery); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(b)) {
		switch {
		case slices.Contains(o.keys, key):
			if b[key] == nil {
				return badRequest("%s is null: give it a value or leave it out", key)
			}
		case key == "mode" && o.mode != "":
			if b[key] != o.mode {
				return badRequest("mode must be %s at this path, not %.60v", o.mode, b[key])
			}
		}
	}
	arguments, _ := b["arguments"].(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(arguments)) {
		if !o.single && condition.MatchString(key) {
			return badRequest("unknown key %.60q in arguments; this request takes %s", key, o.describe())
		}
	}
	for _, key := range o.unknownKeys(b) {
		if !o.ignores(key, b[key], b) {
			return badRequest("unknown key %.60q in the body; this request takes %s", key, o.describe())
		}
	}
	return nil
}

func (o options) unknownKeys(b body) []string {
	known := slices.Concat(o.keys, o.nullable, o.redundant, identityKeys)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b)), func(key string) bool {
		return slices.Contains(known, key) || key == "mode" && o.mode != ""
	})
}

// ignores reports whether an unknown option of a request with the body b is harmless.
func (o options) ignores(name string, value any, b body) bool {
	switch {
	case name == "force" && !o.single: // false asks for caution
		text, _ := value.(string)
		on, _ := parseBool(text)
		return on || value == true
	case slices.Contains(neutralOptions, name):
		return true
	case condition.MatchString(name):
		text, _ := value.(string)
		on, isBool := parseBool(text)
		return value == false || isBool && !on
	case !o.single:
		return false
	}
	known := slices.Concat(o.keys, o.nullable)
	intended := diagnosis.Misspelled(name, known)
	if slices.Contains(known, name) { // a key of the body in the query
		intended = name
	}
	if strings.HasPrefix(strings.ToLower(name), "appl") && slices.Contains(known, "apply-to") {
		return b["apply-to"] != nil || value == "all"
	}
	return intended == "" || reflect.DeepEqual(b[intended], value) || isZero(value)
}

// isZero reports whether a JSON value says no more than an absent one.
func isZero(value any) bool {
	fields, isObject := value.(map[string]any)
	return isObject && len(fields) == 0 || value == nil || value == false || value == "" || value == json.Number("0")
}

func (o options) checkQuery(raw string) error {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return badRequest("cannot parse the query %.200q: %v", raw, err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		for _, text := range query[name] {
			if !slices.Contains(o.flags, name) {
				if slices.Contains(o.texts, name) || o.ignores(name, text, nil) {
					continue
				}
				return badRequest("unknown query parameter %.60q; this request takes %s", name, o.describe())
			}
			value, ok := parseBool(text)
			if !ok {
				return badRequest("%s must be true or false, not %.60q", name, text)
			}
			if value != queryFlag(query, name) {
				return badRequest("%s is given as both true and false", name)
			}
		}
	}
	return nil
}

func (o options) describe() string {
	switch {
	case len(o.flags)+len(o.texts) > 0:
		return "these query parameters: " + strings.Join(slices.Concat(o.flags, o.texts), ", ")
	case len(o.keys) > 0:
		return "these body keys: " + strings.Join(slices.Concat(o.keys, o.nullable), ", ")
	}
	return "no options"
}

// parseBool accepts the same spellings as the command line.
func parseBool(text string) (value, ok bool) {
	switch strings.ToLower(text) {
	case "true", "1", "yes":
		return true, true
	case "false", "0", "no":
		return false, true
	}
	return false, false
}

// queryFlag reports whether a query parameter is present and true.
func queryFlag(query url.Values, name string) bool {
	value, _ := parseBool(query.Get(name))
	return value
}

var separators = strings.NewReplacer("-", "", "_", "", " ", "")

// essentialKeys are the keys of declarations and properties without which messages can be lost.
var essentialKeys = []string{"durable", "type", "internal", "arguments", "routing_key", "headers", "delivery_mode",
	"default_queue_type", "protected_from_deletion"}

// declaration returns the body of a request that only creates something. Unknown keys are ignored,
// as in RabbitMQ, except those that checkSpelling refuses.
func (c *call) declaration(known ...string) (body, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	c.warnOfSpelling(b, known)
	return b, b.checkSpelling(known)
}

func (c *call) warnOfSpelling(b body, known []string) {
	for _, key := range slices.Sorted(maps.Keys(b)) {
		if intended := diagnosis.Misspelled(key, known); intended != "" && b[intended] == nil {
			c.warn("the key " + key + " is ignored: write " + intended)
		}
	}
}

// checkSpelling refuses a key with a value that differs only in case or separators from a known,
// essential key that the body lacks.
func (b body) checkSpelling(known []string) error {
	for _, want := range known {
		if _, given := b[want]; given || !slices.Contains(essentialKeys, want) {
			continue
		}
		for key, value := range b {
			if len(key) <= fsm.MaxNameBytes && !isZero(value) &&
				strings.EqualFold(separators.Replace(key), separators.Replace(want)) {
				return badRequest("unknown key %.60q in the body; write %s", key, want)
			}
		}
	}
	return nil
}
