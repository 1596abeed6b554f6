package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

// overview is what a management API says about its broker.
type overview struct {
	Product          string     `json:"product_name"`
	Version          string     `json:"product_version"`
	RabbitMQVersion  string     `json:"rabbitmq_version"`
	Cluster          string     `json:"cluster_name"`
	Node             string     `json:"node"`
	DefaultQueueType string     `json:"default_queue_type"`
	Listeners        []listener `json:"listeners"`
}

func (o overview) isWarren() bool { return o.Product == "Warren" }

// hasDefaultLimit reports whether the broker's quorum queues have a delivery limit by default.
func (o overview) hasDefaultLimit() bool {
	major, _, _ := strings.Cut(o.RabbitMQVersion, ".")
	version, _ := strconv.Atoi(major)
	return version >= 4 && !o.isWarren()
}

func (o overview) String() string {
	return cmp.Or(o.Product, "RabbitMQ") + " " + cmp.Or(o.Version, o.RabbitMQVersion)
}

// broker is one side of a migration, as seen through its management API.
type broker struct {
	api *adminapi.Client
	overview
	user string // the user that api logs in as
}

// openBroker reads a broker's overview, and checks that the user is an administrator.
func openBroker(ctx context.Context, api *adminapi.Client) (*broker, error) {
	b := &broker{api: api}
	var me object
	if err := api.Get(ctx, adminapi.Path("whoami"), &me); err != nil {
		return nil, err
	}
	if b.user = me.text("name"); b.user == "" {
		return nil, errors.New("the response is not that of a management API")
	}
	if !strings.Contains(string(me["tags"]), "administrator") { // a list, or a string before 3.9
		return nil, fmt.Errorf("user %q needs the tag administrator to read definitions", b.user)
	}
	return b, api.Get(ctx, adminapi.Path("overview"), &b.overview)
}

func (b *broker) definitions(ctx context.Context) (definitions, error) {
	file, err := b.api.Export(ctx, "")
	if err != nil {
		return nil, err
	}
	return parseDefinitions(file)
}

// list reads a list whose size depends on the broker's topology.
func (b *broker) list(ctx context.Context, name, query string, rows any) error {
	return b.api.WithTimeout(listTimeout).Get(ctx, adminapi.Path(name)+query, rows)
}

// queues lists the queues of all vhosts.
func (b *broker) queues(ctx context.Context) (rows []*queue, err error) {
	query := "?disable_stats=true&enable_queue_totals=true"
	if b.isWarren() {
		query = "?columns=vhost,name,type,durable,auto_delete,exclusive,arguments,policy,policies,operator_policy," +
			"effective_policy_definition,messages,messages_unacknowledged,messages_dlx,consumers,stream"
	}
	err = b.list(ctx, "queues", query, &rows)
	return slices.DeleteFunc(rows, func(q *queue) bool { return q == nil }), err
}

// clusterID returns the ID of a Warren cluster, which unlike its name cannot be copied.
func (b *broker) clusterID(ctx context.Context) (string, error) {
	var status object
	err := b.api.Get(ctx, "/v1/cluster", &status)
	return status.text("cluster_id"), err
}

// source is the broker to migrate from, restricted to the selected vhosts.
type source struct {
	*broker
	only     []string     // the selected vhosts; empty for all
	policies policies     // as of the last export
	omitted  []exportNote // likewise
}

// exportNote names an object that Warren's export omits or changes.
type exportNote struct {
	Section, Vhost, Name, Reason string
	Omitted                      bool
}

func (s *source) selects(vhost string) bool {
	return len(s.only) == 0 || slices.Contains(s.only, vhost)
}

// selectedQueues lists the queues of the selected vhosts, in order.
func (s *source) selectedQueues(ctx context.Context) ([]*queue, error) {
	rows, err := s.queues(ctx)
	rows = slices.DeleteFunc(rows, func(q *queue) bool { return !s.selects(q.Vhost) })
	slices.SortFunc(rows, func(a, b *queue) int { return a.compare(b.queueID) })
	s.resolvePolicies(rows)
	return rows, err
}

// resolvePolicies fills in the effective policies, which RabbitMQ lists only with statistics.
func (s *source) resolvePolicies(queues []*queue) {
	for _, q := range queues {
		if len(q.Effective) == 0 {
			q.Effective = combine(s.governing(q))
		}
		q.defaultLimit = q.Type == "quorum" && s.hasDefaultLimit()
		q.negativeIsZero = q.Type == "quorum" && !s.isWarren() && strings.HasPrefix(s.RabbitMQVersion, "3.")
	}
}

// export returns the definitions of the selected vhosts. queues is a list that was read before.
func (s *source) export(ctx context.Context, queues []*queue) (definitions, error) {
	file, err := s.api.Export(ctx, "")
	if err != nil {
		return nil, err
	}
	d, err := parseDefinitions(file)
	if err == nil && s.isWarren() {
		err = s.readOmitted(file)
	} else if err == nil {
		err = s.complete(ctx, d, queues)
	}
	if err != nil {
		return nil, err
	}
	all, err := s.listPolicies(ctx)
	if err != nil {
		return nil, err
	}
	s.policies = all
	s.resolvePolicies(queues)
	return d, s.restrict(d)
}

// readOmitted records the objects of the selected vhosts that Warren's export omits.
func (s *source) readOmitted(file []byte) error {
	var export struct {
		Notes []exportNote `json:"warren_notes"`
	}
	err := json.Unmarshal(file, &export)
	s.omitted = slices.DeleteFunc(export.Notes, func(n exportNote) bool { return !n.Omitted || !s.selects(n.Vhost) })
	return err
}

func isDefaultsParameter(e object) bool { return e.text("name") == fsm.RabbitMQDefaultsParameter }

var vhostKeys = []string{"name", "description", "tags", "default_queue_type", "protected_from_deletion", "tracing"}

// complete adds what some versions of RabbitMQ leave out of an export: the settings of vhosts, and
// transient queues and exchanges with their bindings. It also adds the parameter for RabbitMQ's defaults.
func (s *source) complete(ctx context.Context, d definitions, queues []*queue) error {
	listed := definitions{}
	for section, query := range map[string]string{
		"vhosts":    "?columns=" + strings.Join(vhostKeys, ","),
		"exchanges": "?disable_stats=true&columns=vhost,name,type,durable,auto_delete,internal,arguments",
		"bindings":  "?columns=vhost,source,destination,destination_type,routing_key,arguments",
	} {
		var rows []object
		if err := s.list(ctx, section, query, &rows); err != nil {
			return err
		}
		listed[section] = rows
	}
	for _, v := range listed["vhosts"] { // RabbitMQ 4 ignores columns here, and adds statistics
		maps.DeleteFunc(v, func(key string, _ json.RawMessage) bool { return !slices.Contains(vhostKeys, key) })
	}
	listed.remove("exchanges", func(e object) bool {
		return e.text("name") == "" || strings.HasPrefix(e.text("name"), "amq.")
	})
	listed.remove("bindings", func(e object) bool { return e.text("source") == "" })
	for _, q := range queues {
		listed["queues"] = append(listed["queues"], q.definition())
	}
	defaults := objectOf(map[string]string{"name": fsm.RabbitMQDefaultsParameter})
	defaults["value"] = []byte("true")
	listed["global_parameters"] = []object{defaults}
	exported := d.index()
	for section, entries := range listed {
		for _, e := range entries {
			if known, ok := exported[identify(section, e)]; !ok {
				d[section] = append(d[section], e)
			} else if section == "vhosts" {
				maps.Copy(known, e)
			}
		}
	}
	return nil
}

// definition returns the queue's entry in a definitions file.
func (q *queue) definition() object {
	e := objectOf(map[string]string{"vhost": q.Vhost, "name": q.Name})
	e["durable"], e["auto_delete"] = fmt.Append(nil, q.Durable), fmt.Append(nil, q.AutoDelete)
	e["arguments"] = []byte("{}")
	if len(q.Arguments) > 0 {
		e.setChild("arguments", q.Arguments)
	}
	return e
}

// restrict removes everything but the selected vhosts and the users with a permission in them.
func (s *source) restrict(d definitions) error {
	if len(s.only) == 0 {
		return nil
	}
	for _, name := range s.only {
		if !slices.ContainsFunc(d["vhosts"], func(v object) bool { return v.text("name") == name }) {
			return unknownVhost(name, d["vhosts"])
		}
	}
	d.remove("vhosts", func(v object) bool { return !s.selects(v.text("name")) })
	users := map[string]bool{}
	for section := range d {
		if section != "vhosts" && section != "users" {
			d.remove(section, func(e object) bool {
				needed := section == "global_parameters" && (isDefaultsParameter(e) || s.needsMapping(e))
				return !needed && !s.selects(e.text("vhost"))
			})
		}
	}
	for _, p := range slices.Concat(d["permissions"], d["topic_permissions"]) {
		users[p.text("user")] = true
	}
	d.remove("users", func(u object) bool { return !users[u.text("name")] })
	return nil
}

// needsMapping reports whether a global parameter sends MQTT clients to a selected vhost. It is copied
// whole, so that the clients of other vhosts are refused instead of reaching the default one.
func (s *source) needsMapping(parameter object) bool {
	if name := parameter.text("name"); name != "mqtt_port_to_vhost_mapping" && name != "mqtt_default_vhosts" {
		return false
	}
	vhosts := parameter.child("value")
	for key := range vhosts {
		if s.selects(vhosts.text(key)) {
			return true
		}
	}
	return false
}

// unknownVhost names the vhost that differs only in slashes, case or URL encoding, or else lists them.
func unknownVhost(name string, vhosts []object) error {
	const maxListed = 20
	decoded, _ := url.PathUnescape(name)
	var names []string
	for _, v := range vhosts {
		known := v.text("name")
		if strings.EqualFold(strings.Trim(known, "/"), strings.Trim(cmp.Or(decoded, name), "/")) {
			return fmt.Errorf("it has no vhost %q; did you mean %q?", name, known)
		}
		names = append(names, known)
	}
	slices.Sort(names)
	if len(names) > maxListed {
		return fmt.Errorf("it has no vhost %q; its %d vhosts include %q", name, len(names), names[:maxListed])
	}
	return fmt.Errorf("it has no vhost %q; its vhosts are %q", name, names)
}

// Delayed counts the messages that wait in one of the source's exchanges for their delay to pass, or
// that one of its queues keeps as scheduled.
type Delayed struct {
	Vhost    string `json:"vhost"`
	Exchange string `json:"name"`
	Queue    string `json:"queue,omitempty"` // replaces Exchange
	Messages int64  `json:"messages_delayed"`
}

// Holder names the exchange or the queue.
func (d Delayed) Holder() string {
	if d.Queue != "" {
		return label("queue", d.Vhost, d.Queue)
	}
	return label("exchange", d.Vhost, d.Exchange)
}

// delayed lists the selected exchanges and queues in which messages wait.
func (s *source) delayed(ctx context.Context) (list []Delayed, err error) {
	var exchanges, queues []struct {
		Vhost, Name string
		Delayed     int64 `json:"messages_delayed"`
		Scheduled   int64 `json:"messages_scheduled"`
	}
	err = s.list(ctx, "exchanges", "?columns=vhost,name,messages_delayed,messages_scheduled", &exchanges)
	if err == nil && s.isWarren() {
		err = s.list(ctx, "queues", "?disable_stats=true&columns=vhost,name,messages_scheduled", &queues)
	}
	for _, x := range exchanges {
		list = append(list, Delayed{Vhost: x.Vhost, Exchange: x.Name, Messages: x.Delayed - x.Scheduled})
	}
	for _, q := range queues {
		list = append(list, Delayed{Vhost: q.Vhost, Queue: q.Name, Messages: q.Scheduled})
	}
	return slices.DeleteFunc(list, func(x Delayed) bool { return x.Messages <= 0 || !s.selects(x.Vhost) }), err
}

// usage is what the source's nodes and clients use besides definitions.
type usage struct {
	plugins   []string
	protocols map[string]int // open connections by protocol
}

func (s *source) usage(ctx context.Context) (u usage, err error) {
	var nodes []object // a node without statistics yet is listed as []
	var connections []object
	err = errors.Join(s.list(ctx, "nodes", "?columns=enabled_plugins", &nodes),
		s.list(ctx, "connections", "?columns=vhost,protocol", &connections))
	if adminapi.Status(err) == http.StatusBadRequest { // statistics are turned off
		err = nil
	}
	for _, n := range nodes {
		var plugins []string
		_ = json.Unmarshal(n["enabled_plugins"], &plugins) // stays nil if there is no list
		u.plugins = append(u.plugins, plugins...)
	}
	slices.Sort(u.plugins)
	u.plugins, u.protocols = slices.Compact(u.plugins), map[string]int{}
	for _, c := range connections {
		if s.selects(c.text("vhost")) {
			u.protocols[c.text("protocol")]++
		}
	}
	return u, err
}
