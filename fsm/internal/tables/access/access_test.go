package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// newTable returns a table for which every vhost exists.
func newTable(changed func(Change)) Table {
	return NewTable(Environment{Patterns: new(pattern.Cache), Changed: changed, Scale: new(scale.Factor),
		VhostName: func(number uint64) (string, bool) { return fmt.Sprint(number), true }})
}

func TestDeletionsReportEachPermission(t *testing.T) {
	var deleted []string
	s := newTable(func(c Change) {
		if c.Deleted {
			deleted = append(deleted, fmt.Sprint(c.User, c.Permission))
		}
	})
	s.AdoptDefaultUser(&command.AdoptDefaultUser{Name: "u", Hash: "h"}, slices.Values([]uint64{1, 2}))
	s.DeleteVhost(2)
	s.DeleteUser(&command.DeleteUser{Name: "u"})
	want := []string{"u&{2 u .* .* .*}", "u&{1 u .* .* .*}", "u<nil>"}
	if err := s.Verify(); err != nil || !slices.Equal(deleted, want) {
		t.Errorf("got %q and error %v, want %q", deleted, err, want)
	}
}

func TestUsersAndPermissionsAreLimitedInNumber(t *testing.T) {
	const spare = command.MaxPermissions/command.MaxUsers + 1
	s := newTable(func(Change) {})
	s.PutUser(&command.PutUser{Name: "u"})
	for i := 1; i < command.MaxUsers; i++ {
		s.setUser(UserInfo{Number: s.nextUserNumber(), Name: fmt.Sprint(i)})
	}
	for name := range s.users {
		for v := (vhostID{number: 1}); v.number < spare; v.number++ {
			s.setPermission(&permission{permissionKey: permissionKey{vhost: v, user: name}})
			s.setPermission(&permission{permissionKey: permissionKey{vhost: v, user: name, topic: true}})
		}
	}
	for i := 1; i < command.MaxAdoptions; i++ {
		s.setAdoption(fmt.Sprint(i), Adoption{Hash: "h"})
	}
	vhosts := slices.Values([]uint64{spare})
	for i, step := range []struct {
		result  command.Result
		refusal string
	}{
		{s.PutUser(&command.PutUser{Name: "new"}), "limit of 65536 users"},
		{s.PutUser(&command.PutUser{Name: "u"}), ""},
		{s.PutPermission(&command.PutPermission{Vhost: spare, User: "u"}, feature.Users), "limit of 262144 permissions"},
		{s.PutPermission(&command.PutPermission{Vhost: 1, User: "u", Read: "a"}, feature.Users), ""},
		{s.PutTopicPermission(&command.PutTopicPermission{Vhost: 1, User: "u", Exchange: "e"}, feature.Users), "limit of 262144 topic permissions"},
		{s.PutTopicPermission(&command.PutTopicPermission{Vhost: 1, User: "u", Read: "a"}, feature.Users), ""},
		{s.DeleteUser(&command.DeleteUser{Name: "u"}), ""},
		{s.PutUser(&command.PutUser{Name: "new"}), ""},
		{s.PutPermission(&command.PutPermission{Vhost: spare, User: "new"}, feature.Users), ""},
		{s.AdoptDefaultUser(&command.AdoptDefaultUser{Name: "admin", Hash: "h"}, vhosts), ""}, // exceeds the limits of users and permissions
		{s.AdoptDefaultUser(&command.AdoptDefaultUser{Name: "other", Hash: "h"}, vhosts), "limit of 1024 default user names"},
		{s.AdoptDefaultUser(&command.AdoptDefaultUser{Name: "admin", Hash: "k", Previous: "h"}, vhosts), ""},
	} {
		if r, want := step.result, step.refusal; (r.Code == command.OK) != (want == "") || !strings.Contains(r.Message, want) {
			t.Errorf("step %d: got %+v, want the refusal %q", i, r, want)
		}
	}
	*s.env.Scale = scale.Of(101)
	for kind, r := range map[string]command.Result{
		"user":             s.PutUser(&command.PutUser{Name: "scaled"}),
		"permission":       s.PutPermission(&command.PutPermission{Vhost: 1, User: "scaled"}, feature.Users),
		"topic permission": s.PutTopicPermission(&command.PutTopicPermission{Vhost: 1, User: "scaled"}, feature.Users),
	} {
		if r.Code != command.OK {
			t.Errorf("got %+v for a %s after the limits were scaled, want no refusal", r, kind)
		}
	}
}
