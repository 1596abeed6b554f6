package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
	"github.com/warrenmq/warren/fsm/store"
)

// raiseTo returns the commands that take a new state to a feature level.
func raiseTo(level uint16) (commands []Command) {
	for l := range level {
		commands = append(commands, RaiseFeatureLevel{Level: l + 1})
	}
	return commands
}

// newAccessHarness returns a machine at feature level 2 with the user "u".
func newAccessHarness(t *testing.T) *harness {
	w := newHarness(t)
	w.do(append(raiseTo(feature.Users), PutUser{Name: "u", Tags: []string{"t"}, Algorithm: "a", Hash: "h"})...)
	return w
}

func TestAccessCommandsNeedLevel2(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(1)...)
	_, before := w.Hash()
	for _, c := range samples(t) {
		if OpcodeOf(c) < OpPutUser || OpcodeOf(c) > OpMarkNewCluster {
			continue
		}
		for _, r := range []Result{w.CheckFeatureLevel(c), w.Check(c), w.one(c)} {
			if r.Code != PreconditionFailed || !strings.Contains(r.Message, "needs feature level 2") {
				t.Errorf("%T: got %+v", c, r)
			}
		}
	}
	_, after := w.Hash()
	w.is("hash", after, before)
}

func TestInvalidAccessCommandsAreRefused(t *testing.T) {
	const secret = "s3cret"
	long := strings.Repeat("x", MaxNameBytes+1)
	w := newAccessHarness(t)
	for _, c := range []struct {
		command Command
		code    Code
		message string
	}{
		{PutUser{}, PreconditionFailed, "user name must not be empty"},
		{PutUser{Name: long}, PreconditionFailed, "user name must be at most 255 bytes long, not 256"},
		{PutUser{Name: "\xff"}, PreconditionFailed, "user name must be valid UTF-8"},
		{PutUser{Name: "a\n"}, PreconditionFailed, "control characters"},
		{&PutUser{Name: "a\u009b"}, PreconditionFailed, "control characters"},
		{PutUser{Name: "a", Tags: []string{""}}, PreconditionFailed, "tag must not be empty"},
		{PutUser{Name: "a", Tags: []string{long}}, PreconditionFailed, "tag must be at most 255 bytes"},
		{PutUser{Name: "a", Tags: []string{"b,c"}}, PreconditionFailed, "tag 'b,c' contains a comma"},
		{PutUser{Name: "a", Tags: make([]string, MaxUserTags+1)}, PreconditionFailed, "at most 32 tags"},
		{PutUser{Name: "a", Algorithm: long, Hash: secret}, PreconditionFailed, "algorithm must be at most"},
		{PutUser{Name: "a", Hash: secret + "\x00"}, PreconditionFailed, "hash must not contain"},
		{PutUser{Name: "a", Hash: strings.Repeat(secret, 200)}, PreconditionFailed, "hash must be at most 1024"},
		{AdoptDefaultUser{Hash: secret}, PreconditionFailed, "user name must not be empty"},
		{&AdoptDefaultUser{Name: "a", Previous: secret}, PreconditionFailed, "without a password"},
		{AdoptDefaultUser{Name: "a", Hash: secret + "\n"}, PreconditionFailed, "hash must not contain"},
		{PutPermission{Vhost: 1, User: "u", Configure: "("}, PreconditionFailed, "invalid configure pattern"},
		{PutPermission{Vhost: 1, User: "u", Write: `(a)\1`}, PreconditionFailed, "invalid write pattern"},
		{&PutPermission{Vhost: 1, User: "u", Read: "*"}, PreconditionFailed, "invalid read pattern"},
		{PutPermission{Vhost: 1, User: "u", Read: strings.Repeat("a", 1<<20)}, PreconditionFailed, "invalid read pattern"},
		{PutPermission{Vhost: 1, User: "a"}, NotFound, "no user 'a'"},
		{PutPermission{Vhost: 1, User: "a\n"}, NotFound, "no such user"},
		{PutPermission{Vhost: 99, User: "u"}, NotFound, "no virtual host"},
		{PutTopicPermission{Vhost: 1, User: "u", Write: "("}, PreconditionFailed, "invalid write pattern"},
		{&PutTopicPermission{Vhost: 1, User: "u", Exchange: long}, PreconditionFailed, "longer than 255"},
		{PutTopicPermission{Vhost: 1, User: "a"}, NotFound, "no user 'a'"},
	} {
		checked, r := w.Check(c.command), w.one(c.command)
		if r.Code != c.code || !strings.Contains(r.Message, c.message) || strings.Contains(r.Message, secret) {
			t.Errorf("got %d %.200q, want %d %q", r.Code, r.Message, c.code, c.message)
		}
		if c.code == NotFound {
			r = Result{}
		}
		w.is("Check for "+c.message, checked, r)
		w.is("Applied.Access for "+c.message, w.observed.Access, false)
	}
}

func TestValuesAtTheirLimitsAreAccepted(t *testing.T) {
	w := newAccessHarness(t)
	c := PutUser{Name: "CN=größe, O=a/b " + strings.Repeat("x", MaxNameBytes-18), Hash: strings.Repeat("h", MaxHashBytes)}
	for i := range MaxUserTags {
		c.Tags = append(c.Tags, fmt.Sprintf("%0255d", i))
	}
	w.is("name length", len(c.Name), MaxNameBytes)
	w.is("user", w.one(c), Result{Created: true})
	w.is("look-ahead", w.one(PutPermission{Vhost: 1, User: c.Name, Configure: `^(?!amq\.).*`}), Result{Created: true})
	w.reload()
	u, _ := w.User(c.Name)
	w.is("stored user", u, UserInfo{Number: 2, Name: c.Name, Tags: c.Tags, Hash: c.Hash})
}

func TestAdoptionReplacesTheUserOnce(t *testing.T) {
	w := newAccessHarness(t)
	w.do(PutLimit{User: "u", Name: "max-channels", Value: 3}, PutTopicPermission{Vhost: 1, User: "u"})
	adopt := AdoptDefaultUser{Name: "u", Algorithm: "b", Hash: "k"}
	w.is("first adoption", w.one(adopt), Result{Created: true})
	w.is("users", w.Users(), []UserInfo{{Number: 2, Name: "u", Tags: []string{"administrator"}, Algorithm: "b", Hash: "k"}})
	w.is("permissions", w.Permissions(), []PermissionInfo{{Vhost: "/", User: "u", Configure: ".*", Write: ".*", Read: ".*"}})
	w.is("topic permissions", len(w.TopicPermissions()), 0)
	w.is("limit", w.UserLimits("u").Channels, int64(3))

	w.do(DeleteUser{Name: "u"})
	w.is("limit of the deleted user", w.UserLimits("u").Channels, int64(-1))
	w.is("Applied.Resources", w.observed.Resources, true)
	w.reload()
	w.is("repeated adoption", w.one(adopt), Result{})
	_, exists := w.User("u")
	w.is("the deleted user exists", exists, false)
	record, _ := w.Adoption("u")
	w.is("record", record, Adoption{Number: 2, Algorithm: "b", Hash: "k"})
}

func TestUsersSurviveAColdStartButNotAReset(t *testing.T) {
	w := newAccessHarness(t)
	w.do(AdoptDefaultUser{Name: "admin", Hash: "h"}, PutTopicPermission{Vhost: 1, User: "u"}, MarkNewCluster{})
	before := describeAccess(w.Machine)
	w.do(LeaderStarted{Leader: "n1", Cold: true}, DropExclusive{Limit: 100}, DropTransient{Limit: 100})
	w.is("after a cold start", describeAccess(w.Machine), before)
	w.is("error", raftFSM{w.Machine}.Reset(), nil)
	w.is("after a reset", describeAccess(w.Machine), describeAccess(New(Options{})))
}

func TestStateHashCoversEveryAccessField(t *testing.T) {
	user, deleteUser := PutUser{Name: "v"}, DeleteUser{Name: "v"}
	adopted := func(name, algorithm, hash string) []Command {
		return []Command{AdoptDefaultUser{Name: name, Algorithm: algorithm, Hash: hash, Previous: ""}, DeleteUser{Name: name}}
	}
	seen := map[uint64][]Command{}
	for _, commands := range [][]Command{
		{}, {MarkNewCluster{}}, {user}, {user, deleteUser}, {user, deleteUser, user}, {PutUser{Name: "w"}},
		{PutUser{Name: "v", Tags: []string{"ab"}}}, {PutUser{Name: "v", Tags: []string{"a", "b"}}},
		{PutUser{Name: "v", Algorithm: "a"}}, {PutUser{Name: "v", Hash: "a"}},
		{user, PutPermission{Vhost: 1, User: "v"}},
		{PutPermission{Vhost: 1, User: "u"}}, {user, PutPermission{Vhost: 1, User: "u"}},
		{PutPermission{Vhost: 9, User: "u"}}, {PutPermission{Vhost: 1, User: "u", Configure: "a"}},
		{PutPermission{Vhost: 1, User: "u", Write: "a"}}, {PutPermission{Vhost: 1, User: "u", Read: "a"}},
		{PutTopicPermission{Vhost: 1, User: "u"}}, {PutTopicPermission{Vhost: 1, User: "u", Exchange: "a"}},
		adopted("v", "a", "a"), adopted("w", "a", "a"), adopted("v", "b", "a"), adopted("v", "a", "b"),
	} {
		w := newAccessHarness(t)
		w.do(append([]Command{PutVhost{Name: "number 9"}}, commands...)...)
		_, hash := w.Hash()
		if other, ok := seen[hash]; ok {
			t.Errorf("%+v and %+v give the same hash", commands, other)
		}
		seen[hash] = commands
	}
}

func TestImageWithADanglingPermissionIsRefused(t *testing.T) {
	for _, p := range []access.PermissionImage{{Vhost: 99, User: "u"}, {Vhost: 1, User: "missing"}} {
		i, err := decodeImage(newAccessHarness(t).manifest().State)
		must(t, err)
		i.accounts.Permissions = append(i.accounts.Permissions, p)
		if _, err := i.state(nil); !errors.Is(err, store.ErrManifest) {
			t.Errorf("%+v: got %v, want ErrManifest", p, err)
		}
	}
}

func TestStoredAccessStateSharesNoMemoryWithCallers(t *testing.T) {
	m := New(Options{})
	var b Batch
	b.Begin(1, 1, 1, 0)
	for _, c := range append(raiseTo(feature.Users), PutUser{Name: "u", Tags: []string{"t"}, Algorithm: "a", Hash: "h"},
		PutPermission{Vhost: 1, User: "u", Configure: "c", Write: "w", Read: "r"}, PutTopicPermission{Vhost: 1, User: "u", Exchange: "e", Write: "w", Read: "r"}, AdoptDefaultUser{Name: "d", Algorithm: "a", Hash: "h", Previous: ""}) {
		b.Append(c)
	}
	entry := b.Finish()
	if _, err := m.Apply(1, 1, entry); err != nil {
		t.Fatal(err)
	}
	want := describeAccess(m)
	clear(entry)
	u, _ := m.User("u")
	clear(u.Tags)
	if got := describeAccess(m); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
