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
	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

const productName = "Warren"

// Origin describes the exporting broker.
type Origin struct {
	RabbitVersion string // the version of RabbitMQ whose format the export has
	Version       string // Warren's own
	Shovels       map[ShovelName]LostAccess
}

// Export returns the definitions of a vhost, or of the whole cluster if vhost is "". They are those
// of one log index, and sorted. They include password hashes and the passwords of shovels. The
// result outlives the Importer.
func Export(i *broker.Importer, vhost string, origin Origin) (_ *Exported, err error) {
	defer func() { i.Audit("definitions.export", err, slog.String("vhost", vhost)) }()
	blank, err := blankDraft()
	if err != nil {
		return nil, err
	}
	state := i.Definitions(vhost)
	x := &Exported{vhosts: state.Vhosts, blank: blank, RabbitVersion: origin.RabbitVersion,
		RabbitMQVersion: origin.RabbitVersion, ProductName: productName, ProductVersion: origin.Version,
		Parameters: []parameterRow{}, Policies: []policyRow{}}
	stored := map[uint64][]fsm.ParameterInfo{}
	for _, p := range state.Parameters {
		stored[p.Vhost.Number] = append(stored[p.Vhost.Number], p)
	}
	switch {
	case vhost == "":
		x.clusterRows = exportCluster(state, i.DefaultLogin(), stored[0])
	case len(x.vhosts) == 0:
		return nil, ErrNoVhost
	default:
		x.vhostSettings = exportSettings(&x.vhosts[0])
	}
	for n := range x.vhosts {
		x.addParameters(&x.vhosts[n], stored[x.vhosts[n].Number], origin.Shovels)
	}
	return x, nil
}

func exportCluster(state *fsm.Definitions, login auth.DefaultLogin, globals []fsm.ParameterInfo) *clusterRows {
	c := &clusterRows{Users: exportUsers(state, login), Vhosts: []vhostRow{}, Permissions: []permissionRow{},
		TopicPermissions: []topicPermissionRow{}, GlobalParameters: []parameterRow{}}
	shadowed := func(user string) bool { return login.Active && user == login.Name }
	for _, p := range state.Permissions {
		if !shadowed(p.User) {
			c.Permissions = append(c.Permissions, permissionRow{p.User, p.Vhost, p.Configure, p.Write, p.Read})
		}
	}
	for _, v := range state.Vhosts {
		c.Vhosts = append(c.Vhosts, vhostRow{v.Name, exportSettings(&v)})
		if all := auth.MatchAll; login.Active {
			c.Permissions = append(c.Permissions, permissionRow{login.Name, v.Name, all, all, all})
		}
	}
	slices.SortFunc(c.Permissions, func(a, b permissionRow) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.User, b.User))
	})
	for _, p := range state.TopicPermissions {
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
// that an import locks no administrator out. The salt is constant within a cluster. A node that is
// not given the password can export only the stored hash.
func exportUsers(state *fsm.Definitions, login auth.DefaultLogin) []userRow {
	salt := sha256.Sum256([]byte(state.ClusterID))
	configured := password.ForRabbitMQ([4]byte(salt[:]), login.Password)
	list := slices.Clone(state.Users)
	if login.Active {
		list = slices.DeleteFunc(list, func(u fsm.UserInfo) bool { return u.Name == login.Name })
		list = append(list, fsm.UserInfo{Name: login.Name, Tags: []string{auth.AdministratorTag},
			Algorithm: login.Hash.Algorithm, Hash: login.Hash.Text})
		slices.SortFunc(list, func(a, b fsm.UserInfo) int { return cmp.Compare(a.Name, b.Name) })
	}
	rows := make([]userRow, len(list))
	for n, u := range list {
		row := userRow{Name: u.Name, Tags: append([]string{}, u.Tags...), Algorithm: password.SHA256}
		switch {
		case login.Password != "" && (login.Active && u.Name == login.Name || hasDefaultPassword(state.Adoption, login, u)):
			row.Hash = configured.Text
		case u.Algorithm == password.Argon2id:
			row.OwnHash = u.Hash
		case u.Hash != "":
			row.Algorithm, row.Hash = u.Algorithm, u.Hash
		}
		row.Limits, row.OwnLimits = splitLimits(state.UserLimits(u.Name), "max-channels")
		rows[n] = row
	}
	return rows
}

// splitLimits separates the limits that RabbitMQ has from those that only Warren has. RabbitMQ
// has max-connections and one other, which differs between users and vhosts.
func splitLimits(limits fsm.Limits, other string) (common, own map[string]int64) {
	common, own = map[string]int64{}, map[string]int64{}
	for name, n := range limits.All {
		switch name {
		case "max-connections", other:
			common[name] = n
		default:
			own[name] = n
		}
	}
	return common, own
}

func exportSettings(v *fsm.VhostDefinitions) *vhostSettings {
	s := v.Settings
	m := vhostMetadata{Description: s.Description, Tags: append([]string{}, s.Tags...),
		DefaultQueueType: s.DefaultQueueType, Protected: s.Protected}
	row := &vhostSettings{vhostMetadata: m, Metadata: m, Tracing: s.Tracing, DelayHeader: delayAnyExchange}
	if s.DelayByExchange {
		row.DelayHeader = delayByExchange
	}
	if v.TrashTime != fsm.DefaultTrashTime {
		row.TrashTime = &v.TrashTime
	}
	_, row.OwnLimits = splitLimits(v.Limits, maxQueues)
	return row
}

// nameOf returns the name of a vhost in its rows, which is "" in the export of one vhost.
func (x *Exported) nameOf(v *fsm.VhostDefinitions) string {
	if x.clusterRows == nil {
		return ""
	}
	return v.Name
}

// addParameters adds the parameters and policies of a vhost.
func (x *Exported) addParameters(v *fsm.VhostDefinitions, stored []fsm.ParameterInfo, lost map[ShovelName]LostAccess) {
	add := func(component, key string, value json.RawMessage) {
		x.Parameters = append(x.Parameters, parameterRow{x.nameOf(v), component, key, value})
	}
	for _, p := range sortedPolicies(v.OperatorPolicies) {
		if rule := ruleOf(p); x.admits(parameters, x.nameOf(v), p.Name, rule.Definition, rule.Pattern) {
			add(parameter.OperatorPolicy, p.Name, encode(rule))
		}
	}
	for _, p := range stored {
		if p.Component == spec.Component {
			p.Value = spec.AsWritten(p.Value)
		}
		name := ShovelName{v.Number, p.Name, p.Component == spec.UpstreamComponent}
		if !spec.HasURIs(p.Component) || x.admitsShovel(x.nameOf(v), p.Component, p.Name, lost[name]) {
			add(p.Component, p.Name, json.RawMessage(p.Value))
		}
	}
	if limits, _ := splitLimits(v.Limits, maxQueues); len(limits) > 0 {
		add(parameter.VhostLimits, "limits", encode(limits))
	}
	for _, p := range sortedPolicies(v.Policies) {
		if rule := ruleOf(p); x.admits(policies, x.nameOf(v), p.Name, rule.Definition, rule.Pattern) {
			x.Policies = append(x.Policies, policyRow{x.nameOf(v), p.Name, rule})
		}
	}
}

func sortedPolicies(list []fsm.PolicyInfo) []fsm.PolicyInfo {
	return slices.SortedFunc(slices.Values(list), func(a, b fsm.PolicyInfo) int { return cmp.Compare(a.Name, b.Name) })
}

func ruleOf(p fsm.PolicyInfo) policyRule {
	return policyRule{p.Pattern, p.ApplyTo, jsontable.Decode(p.Definition), p.Priority}
}

func encode[T policyRule | map[string]int64 | map[string]any | loadRecord | []exportNote](v T) json.RawMessage {
	text, _ := json.Marshal(v) // these types always encode
	return text
}
