package management

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/fsm"
)

// options lists the query parameters and body keys that a destructive request may carry. Anything
// else is refused, because the client may have meant it to restrict what is destroyed.
type options struct {
	flags     []string // boolean query parameters
	keys      []string // accepted body keys whose value must not be null
	nullable  []string // body keys for which null counts as absent
	redundant []string // body keys that are accepted but ignored, as "vhost" and "name" always are
	mode      string   // the value that RabbitMQ's web UI sends in the body key "mode" for this request
}

var (
	deleteQueueOptions    = options{flags: []string{"if-empty", "if-unused"}, redundant: []string{"queue"}, mode: "delete"}
	purgeOptions          = options{redundant: []string{"queue"}, mode: "purge"}
	deleteExchangeOptions = options{flags: []string{"if-unused"}, redundant: []string{"exchange"}}
	closeOptions          = options{redundant: []string{"reason", "username"}}
	deletePolicyOptions   = options{redundant: []string{"component"}}
	deleteLimitOptions    = options{redundant: []string{"user", "username"}}
	putLimitOptions       = options{nullable: []string{"value"}, redundant: []string{"user", "username", "kind"}}

	// A policy is destructive: its length limit or TTL drops messages that are already queued.
	putPolicyOptions = options{keys: []string{"pattern", "definition", "apply-to"}, nullable: []string{"priority"}}

	// A misspelled key in these requests could clear a password or leave a user unrestricted.
	putUserOptions = options{
		keys:      []string{"tags"},
		nullable:  []string{"password", "password_hash", "hashing_algorithm", "limits"},
		redundant: []string{"username"},
	}
	putPermissionOptions = options{
		keys:      []string{"configure", "write", "read"},
		redundant: []string{"user", "username"},
	}
	putTopicPermissionOptions = options{
		keys:      []string{"exchange", "write", "read"},
		redundant: []string{"user", "username"},
	}

	deleteUserOptions       = options{redundant: []string{"username"}}
	deleteUsersOptions      = options{keys: []string{"users"}}
	deletePermissionOptions = options{redundant: []string{"user", "username"}}
	// The key "exchange" is accepted only where the path names an exchange: ignoring it elsewhere
	// would delete the topic permissions of all exchanges.
	deleteTopicPermissionOptions = options{redundant: []string{"user", "username", "exchange"}}

	unbindOptions = options{
		redundant: []string{"source", "destination", "destination_type", "properties_key", "routing_key", "arguments"},
	}
	getOptions = options{
		keys:      []string{"count", "ackmode"},
		nullable:  []string{"encoding", "truncate", "requeue"},
		redundant: []string{"queue", "payload_file"},
	}
	moveOptions = options{
		keys:      []string{"target", "to", "to_key", "restore", "key", "headers", "limit", "dry_run", "next", "upto", "body"},
		redundant: []string{"matched", "moved", "held", "kept", "reason"}, // clients may echo these from the previous response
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
		return next(c)
	}
}

// check refuses unknown, contradictory and null options. Handlers check the types of body values.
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
		case key == "vhost", key == "name", slices.Contains(o.nullable, key), slices.Contains(o.redundant, key):
		default:
			return badRequest("unknown key %.60q in the body; this request takes %s", key, o.describe())
		}
	}
	return nil
}

func (o options) checkQuery(raw string) error {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return badRequest("cannot parse the query %.200q: %v", raw, err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(o.flags, name) {
			return badRequest("unknown query parameter %.60q; this request takes %s", name, o.describe())
		}
		for _, text := range query[name] {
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
	case len(o.flags) > 0:
		return "these query parameters: " + strings.Join(o.flags, ", ")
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

// declaration returns the body of a request that only creates something. Unknown keys are ignored,
// as in RabbitMQ. The exception is a likely misspelling, which is an error: a key that differs only
// in case or separators from a known key that the body lacks. Other near misses get a warning.
func (c *call) declaration(known ...string) (body, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(b)) {
		if intended := diagnosis.Misspelled(key, known); intended != "" && b[intended] == nil {
			c.warn("the key " + key + " is ignored: write " + intended)
		}
	}
	return b, b.checkSpelling(known)
}

// checkSpelling refuses a key that is a likely misspelling of a known one.
func (b body) checkSpelling(known []string) error {
	for _, want := range known {
		if _, given := b[want]; given {
			continue
		}
		for key := range b {
			if len(key) <= fsm.MaxNameBytes && strings.EqualFold(separators.Replace(key), separators.Replace(want)) {
				return badRequest("unknown key %.60q in the body; write %s", key, want)
			}
		}
	}
	return nil
}
