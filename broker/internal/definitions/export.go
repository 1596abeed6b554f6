package definitions

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/broker/internal/jsontable"
	"github.com/warrenmq/warren/broker/internal/parameter"
	"github.com/warrenmq/warren/fsm"
)

// Origin describes the exporting broker.
type Origin struct {
	RabbitVersion string // the version of RabbitMQ whose format the export has
	Version       string // Warren's own
}

// Export returns the definitions of a vhost, or of the whole cluster if vhost is "", as a value for
// encoding/json. They are those of one log index, and sorted. They include password hashes and the
// passwords of shovels.
func Export(i *broker.Importer, vhost string, origin Origin) (_ *Exported, err error) {
	defer func() { i.Audit("definitions.export", err, slog.String("vhost", vhost)) }()
	state, err := i.Draft()
	if err != nil {
		return nil, err
	}
	blank, err := blankDraft()
	if err != nil {
		return nil, err
	}
	x := &Exported{blank: blank, RabbitVersion: origin.RabbitVersion, RabbitMQVersion: origin.RabbitVersion,
		ProductName: "Warren", ProductVersion: origin.Version, Parameters: []parameterRow{},
		Policies: []policyRow{}, Queues: []queueRow{}, Exchanges: []exchangeRow{}, Bindings: []bindingRow{}}
	stored := map[uint64][]fsm.ParameterInfo{}
	for _, p := range state.Parameters() {
		stored[p.Vhost.Number] = append(stored[p.Vhost.Number], p)
	}
	if vhost != "" {
		v, found := state.Vhost(vhost)
		if !found {
			return nil, ErrNoVhost
		}
		x.vhostSettings = exportSettings(state, v)
		x.addContents(state, v.Number, "", stored[v.Number])
		return x, nil
	}
	x.clusterRows = exportCluster(state, i.DefaultLogin(), stored[0])
	for _, v := range state.Vhosts() {
		x.Vhosts = append(x.Vhosts, vhostRow{v.Name, exportSettings(state, v)})
		x.addContents(state, v.Number, v.Name, stored[v.Number])
	}
	return x, nil
}

func exportCluster(state fsm.Draft, login broker.DefaultLogin, globals []fsm.ParameterInfo) *clusterRows {
	c := &clusterRows{Users: exportUsers(state, login), Vhosts: []vhostRow{}, Permissions: []permissionRow{},
		TopicPermissions: []topicPermissionRow{}, GlobalParameters: []parameterRow{}}
	shadowed := func(user string) bool { return login.Active && user == login.Name }
	for _, p := range state.Permissions() {
		if !shadowed(p.User) {
			c.Permissions = append(c.Permissions, permissionRow{p.User, p.Vhost, p.Configure, p.Write, p.Read})
		}
	}
	for _, v := range state.Vhosts() {
		if all := auth.MatchAll; login.Active {
			c.Permissions = append(c.Permissions, permissionRow{login.Name, v.Name, all, all, all})
		}
	}
	slices.SortFunc(c.Permissions, func(a, b permissionRow) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.User, b.User))
	})
	for _, p := range state.TopicPermissions() {
		if !shadowed(p.User) {
			c.TopicPermissions = append(c.TopicPermissions,
				topicPermissionRow{p.User, p.Vhost, p.Exchange, p.Write, p.Read})
		}
	}
	for _, p := range globals {
		if !slices.Contains(localParameters, p.Name) {
			c.GlobalParameters = append(c.GlobalParameters, parameterRow{Name: p.Name, Value: json.RawMessage(p.Value)})
		}
	}
	return c
}

// exportUsers gives the default user a hash of its configured password that RabbitMQ accepts, so
// that an import locks no administrator out. The salt is constant within a cluster.
func exportUsers(state fsm.Draft, login broker.DefaultLogin) []userRow {
	salt := sha256.Sum256([]byte(state.ClusterID()))
	configured := password.ForRabbitMQ([4]byte(salt[:]), login.Password)
	list := state.Users()
	if login.Active {
		list = slices.DeleteFunc(list, func(u fsm.UserInfo) bool { return u.Name == login.Name })
		list = append(list, fsm.UserInfo{Name: login.Name, Tags: []string{auth.AdministratorTag}})
		slices.SortFunc(list, func(a, b fsm.UserInfo) int { return cmp.Compare(a.Name, b.Name) })
	}
	rows := make([]userRow, len(list))
	for n, u := range list {
		row := userRow{Name: u.Name, Tags: append([]string{}, u.Tags...), Algorithm: password.SHA256}
		switch {
		case login.Active && u.Name == login.Name, hasDefaultPassword(state, login, u):
			row.Hash = configured.Text
		case u.Algorithm == password.Argon2id:
			row.OwnHash = u.Hash
		case u.Hash != "":
			row.Algorithm, row.Hash = u.Algorithm, u.Hash
		}
		row.Limits, row.OwnLimits = splitLimits(state.UserLimits(u.Name))
		rows[n] = row
	}
	return rows
}

// splitLimits separates the limits that RabbitMQ has from those that only Warren has.
func splitLimits(limits fsm.Limits) (common, own map[string]int64) {
	common, own = map[string]int64{}, map[string]int64{}
	for name, n := range limits.All {
		switch name {
		case "max-connections", "max-channels", "max-queues":
			common[name] = n
		default:
			own[name] = n
		}
	}
	return common, own
}

func exportSettings(state fsm.Draft, v fsm.VhostInfo) *vhostSettings {
	s := state.VhostSettings(v.Number)
	m := vhostMetadata{Description: s.Description, Tags: append([]string{}, s.Tags...),
		DefaultQueueType: s.DefaultQueueType, Protected: s.Protected}
	row := &vhostSettings{vhostMetadata: m, Metadata: m, Tracing: s.Tracing}
	if s.DelayByExchange {
		row.DelayHeader = delayByExchange
	}
	_, row.OwnLimits = splitLimits(state.VhostLimits(v.Number))
	return row
}

// addContents adds the contents of a vhost. name is "" in the export of one vhost.
func (x *Exported) addContents(state fsm.Draft, vhost uint64, name string, stored []fsm.ParameterInfo) {
	addParameter := func(component, key string, value json.RawMessage) {
		x.Parameters = append(x.Parameters, parameterRow{name, component, key, value})
	}
	for _, p := range sortedPolicies(state, vhost, true) {
		addParameter(parameter.OperatorPolicy, p.Name, encode(ruleOf(p)))
	}
	for _, p := range stored {
		addParameter(p.Component, p.Name, json.RawMessage(p.Value))
	}
	if limits, _ := splitLimits(state.VhostLimits(vhost)); len(limits) > 0 {
		addParameter(parameter.VhostLimits, "limits", encode(limits))
	}
	for _, p := range sortedPolicies(state, vhost, false) {
		x.Policies = append(x.Policies, policyRow{name, p.Name, ruleOf(p)})
	}
	exclusive := map[string]bool{}
	types := queueTyper{x.blank, state.VhostSettings(vhost).DefaultQueueType}
	for _, q := range state.Queues(vhost) {
		if q.Exclusive {
			exclusive[q.Name] = true
			continue
		}
		x.Queues = append(x.Queues, types.row(q, name))
	}
	for _, e := range state.Exchanges(vhost) {
		if !isBuiltIn(e.Name) {
			x.Exchanges = append(x.Exchanges,
				exchangeRow{e.Name, name, e.Type, e.Durable, e.AutoDelete, e.Internal, jsontable.Decode(e.Arguments)})
		}
	}
	for _, b := range state.Bindings(vhost) {
		kind := queues.kind
		if b.Kind == fsm.ToExchange {
			kind = exchanges.kind
		} else if exclusive[b.Destination] {
			continue
		}
		x.Bindings = append(x.Bindings,
			bindingRow{b.Source, name, b.Destination, kind, b.Key, exportBindingArguments(b.Arguments)})
	}
}

func sortedPolicies(state fsm.Draft, vhost uint64, operator bool) []fsm.PolicyInfo {
	list := state.Policies(vhost, operator)
	slices.SortFunc(list, func(a, b fsm.PolicyInfo) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

func ruleOf(p fsm.PolicyInfo) policyRule {
	return policyRule{p.Pattern, p.ApplyTo, jsontable.Decode(p.Definition), p.Priority}
}

func encode[T policyRule | map[string]int64 | map[string]any | loadRecord](v T) json.RawMessage {
	text, _ := json.Marshal(v) // these types always encode
	return text
}
