package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// modelAccess is the model of users and permissions. It refers to vhosts by name.
type modelAccess struct {
	lastUser    uint64
	defaults    AccessDefaults
	users       map[string]UserInfo
	adoptions   map[string]Adoption
	permissions []PermissionInfo
	topics      []TopicPermissionInfo
	limited     map[string]map[string]bool // the limits that are set, by user and name
	changed     bool                       // the current entry changed anything but limited
}

func newModelAccess() modelAccess {
	return modelAccess{users: map[string]UserInfo{}, adoptions: map[string]Adoption{},
		limited: map[string]map[string]bool{}}
}

// The generator's only invalid values.
const (
	invalidName    = "a\nb"
	invalidPattern = "("
)

// TestAccessEqualsModel is TestMachineEqualsModel with histories that mostly change users.
func TestAccessEqualsModel(t *testing.T) {
	draw := func(d drawer) Command {
		if d.m.featureLevel < feature.Users && drawOf(d, "raise", true, true, true, false) {
			return d.raise()
		}
		return d.access()
	}
	for range scaled(1, 8) {
		rapid.Check(t, func(t *rapid.T) { playAgainstModel(t, new(counters), draw) })
		advanceSeed(t)
	}
}

func (d drawer) raise() Command {
	return &RaiseFeatureLevel{Level: min(d.m.featureLevel+1, MaxFeatureLevel())}
}

// access draws a command that affects users or permissions.
func (d drawer) access() Command {
	user := drawOf(d, "user", "u", "u", "v", "v", "w", invalidName)
	hash := func() string { return drawOf(d, "hash", "h1", "h2", "") }
	pattern := func() string { return drawOf(d, "pattern", ".*", ".*", "", "", "^q", "^q", "e$", invalidPattern) }
	exchange := func() string { return drawOf(d, "exchange", "e0", "e1", "") }
	switch rapid.IntRange(0, 15).Draw(d.T, "access") {
	case 0, 1, 2:
		return &PutUser{Name: user, Tags: drawOf(d, "tags", nil, []string{"a"}, []string{"b", "a"}, []string{invalidName}),
			Algorithm: drawOf(d, "algorithm", "x", "y"), Hash: hash(),
			KeepTags: d.bool("keep tags"), KeepPassword: d.bool("keep password")}
	case 3, 4:
		return &PutPermission{Vhost: d.vhost(), User: user, Configure: pattern(), Write: pattern(), Read: pattern()}
	case 5, 6, 7:
		return &PutTopicPermission{Vhost: d.vhost(), User: user, Exchange: exchange(), Write: pattern(), Read: pattern()}
	case 8:
		return &DeletePermission{Vhost: d.vhost(), User: user}
	case 9:
		return &DeleteTopicPermission{Vhost: d.vhost(), User: user, Exchange: exchange(), All: d.bool("all")}
	case 10:
		return &DeleteUser{Name: user}
	case 11:
		return &AdoptDefaultUser{Name: user, Algorithm: "x", Hash: hash(), Previous: hash()}
	case 12:
		return &PutLimit{User: user, Name: "max-channels", Value: drawOf[int64](d, "value", 3, -1)}
	case 13:
		return &PutVhost{Name: drawOf(d, "vhost name", "v1", "-")}
	case 14:
		return &DeleteVhost{Name: drawOf(d, "vhost name", "v1", "-")}
	}
	return &MarkNewCluster{}
}

// applyAccess applies one of the commands of feature level 2.
func (m *model) applyAccess(c Command) Result {
	if m.featureLevel < 2 {
		return Result{Code: PreconditionFailed}
	}
	a := &m.access
	before := a.describe()
	defer func() { a.changed = a.changed || a.describe() != before }()
	switch c := c.(type) {
	case *PutUser:
		return a.putUser(c)
	case *DeleteUser:
		if _, ok := a.users[c.Name]; !ok {
			return Result{Code: NotFound}
		}
		a.removeUser(c.Name)
		delete(a.limited, c.Name)
	case *AdoptDefaultUser:
		return a.adopt(c, m.vhosts)
	case *MarkNewCluster:
		a.defaults.NewCluster = true
	case *PutPermission:
		v, code := m.permissionVhost(c.Vhost, c.User, c.Configure, c.Write, c.Read)
		if code != OK {
			return Result{Code: code}
		}
		existed := removeWhere(&a.permissions, func(p PermissionInfo) bool { return p.Vhost == v && p.User == c.User })
		a.permissions = append(a.permissions, PermissionInfo{Vhost: v, User: c.User, Configure: c.Configure, Write: c.Write, Read: c.Read})
		return Result{Created: !existed}
	case *PutTopicPermission:
		v, code := m.permissionVhost(c.Vhost, c.User, c.Write, c.Read)
		if code != OK {
			return Result{Code: code}
		}
		existed := a.removeTopics(v, c.User, c.Exchange, false)
		a.topics = append(a.topics, TopicPermissionInfo{Vhost: v, User: c.User, Exchange: c.Exchange, Write: c.Write, Read: c.Read})
		return Result{Created: !existed}
	case *DeletePermission:
		v, _ := m.permissionVhost(c.Vhost, c.User)
		if !removeWhere(&a.permissions, func(p PermissionInfo) bool { return p.Vhost == v && p.User == c.User }) {
			return Result{Code: NotFound}
		}
	case *DeleteTopicPermission:
		if v, _ := m.permissionVhost(c.Vhost, c.User); !a.removeTopics(v, c.User, c.Exchange, c.All) {
			return Result{Code: NotFound}
		}
	}
	return Result{}
}

// permissionVhost returns the name of a permission's vhost, or the code of a refusal.
func (m *model) permissionVhost(vhost uint64, user string, patterns ...string) (string, Code) {
	if slices.Contains(patterns, invalidPattern) {
		return "", PreconditionFailed
	}
	if _, ok := m.access.users[user]; !ok || m.vhost(vhost) == nil {
		return "", NotFound
	}
	return m.vhost(vhost).name, OK
}

// removeWhere removes the matching elements and reports whether there were any.
func removeWhere[T any](list *[]T, matches func(T) bool) bool {
	before := len(*list)
	*list = slices.DeleteFunc(*list, matches)
	return len(*list) < before
}

func (a *modelAccess) removeTopics(vhost, user, exchange string, all bool) bool {
	return removeWhere(&a.topics, func(p TopicPermissionInfo) bool {
		return p.Vhost == vhost && p.User == user && (all || p.Exchange == exchange)
	})
}

func (a *modelAccess) putUser(c *PutUser) Result {
	if c.Name == invalidName || !c.KeepTags && slices.Contains(c.Tags, invalidName) {
		return Result{Code: PreconditionFailed}
	}
	u, existed := a.users[c.Name]
	if !existed {
		a.lastUser++
		u, a.defaults.UsersCreated = UserInfo{Number: a.lastUser, Name: c.Name}, true
	}
	if !c.KeepTags {
		u.Tags = c.Tags
	}
	if !c.KeepPassword {
		u.Algorithm, u.Hash = c.Algorithm, c.Hash
	}
	a.users[c.Name] = u
	return Result{Created: !existed}
}

func (a *modelAccess) adopt(c *AdoptDefaultUser, vhosts []*modelVhost) Result {
	if c.Name == invalidName || c.Hash == "" {
		return Result{Code: PreconditionFailed}
	}
	if a.adoptions[c.Name].Hash != c.Previous {
		return Result{}
	}
	a.removeUser(c.Name)
	a.lastUser++
	a.users[c.Name] = UserInfo{Number: a.lastUser, Name: c.Name, Tags: []string{"administrator"}, Algorithm: c.Algorithm, Hash: c.Hash}
	a.adoptions[c.Name] = Adoption{Number: a.lastUser, Algorithm: c.Algorithm, Hash: c.Hash}
	for _, v := range vhosts {
		a.permissions = append(a.permissions, PermissionInfo{Vhost: v.name, User: c.Name, Configure: ".*", Write: ".*", Read: ".*"})
	}
	return Result{Created: true}
}

func (a *modelAccess) removeUser(name string) {
	delete(a.users, name)
	removeWhere(&a.permissions, func(p PermissionInfo) bool { return p.User == name })
	removeWhere(&a.topics, func(p TopicPermissionInfo) bool { return p.User == name })
}

func (a *modelAccess) removeVhost(name string) {
	a.changed = true
	removeWhere(&a.permissions, func(p PermissionInfo) bool { return p.Vhost == name })
	removeWhere(&a.topics, func(p TopicPermissionInfo) bool { return p.Vhost == name })
}

func (a *modelAccess) putLimit(c *PutLimit) {
	if a.limited[c.User] == nil {
		a.limited[c.User] = map[string]bool{}
	}
	if a.limited[c.User][c.Name] = true; c.Value < 0 {
		delete(a.limited[c.User], c.Name)
	}
	if len(a.limited[c.User]) == 0 {
		delete(a.limited, c.User)
	}
}

// describe sorts the lists as a machine does, and formats everything but the limits.
func (a *modelAccess) describe() string {
	slices.SortFunc(a.permissions, func(x, y PermissionInfo) int {
		return cmp.Or(cmp.Compare(x.Vhost, y.Vhost), cmp.Compare(x.User, y.User))
	})
	slices.SortFunc(a.topics, func(x, y TopicPermissionInfo) int {
		return cmp.Or(cmp.Compare(x.Vhost, y.Vhost), cmp.Compare(x.User, y.User), cmp.Compare(x.Exchange, y.Exchange))
	})
	users := slices.SortedFunc(maps.Values(a.users), func(x, y UserInfo) int { return strings.Compare(x.Name, y.Name) })
	return fmt.Sprintf("%+v %+v %+v %+v %+v", a.defaults, users, a.adoptions, a.permissions, a.topics)
}

func describeAccess(m *Machine) string {
	return fmt.Sprintf("%+v %+v %+v %+v %+v",
		m.AccessDefaults(), m.Users(), accessView(m).Adoptions, m.Permissions(), m.TopicPermissions())
}

// checkAccess compares a machine's lists and lookups with the model.
func (m *model) checkAccess(t *rapid.T, machine *Machine) {
	a := &m.access
	if got, want := describeAccess(machine), a.describe(); got != want {
		t.Fatalf("after entry %d:\n got %s\nwant %s", m.index, got, want)
	}
	if got, want := machine.LimitedUsers(), slices.Sorted(maps.Keys(a.limited)); !slices.Equal(got, want) {
		t.Fatalf("got limits for %q, want them for %q", got, want)
	}
	var permissions []PermissionInfo
	var topics []TopicPermissionInfo
	for _, v := range machine.Vhosts() {
		for _, u := range machine.Users() {
			if p, ok := machine.Permission(v.Number, u.Name); ok {
				permissions = append(permissions, p)
			}
			topics = append(topics, machine.UserTopicPermissions(v.Number, u.Name)...)
		}
	}
	if !slices.Equal(permissions, a.permissions) || !slices.Equal(topics, a.topics) {
		t.Fatalf("lookups found %+v and %+v, want %+v and %+v", permissions, topics, a.permissions, a.topics)
	}
}

// A view must not change, whatever is applied before it is encoded.
func TestAccessViewIsUnaffectedByLaterCommands(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		machine, m := New(Options{}), newModel()
		applyTo(t, 1, raiseTo(feature.Users), machine)
		views := map[*stateView][]byte{}
		for index := range uint64(30) {
			c := drawer{t, m}.access()
			applyTo(t, index+2, []Command{c}, machine)
			if (drawer{t, m}).bool("view") {
				v := stateOf(machine).view()
				views[v] = v.encode()
			}
		}
		for v, want := range views {
			if !bytes.Equal(v.encode(), want) {
				t.Fatalf("the view of index %d changed", v.index)
			}
		}
	})
}
