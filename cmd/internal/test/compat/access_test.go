package compat

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the state that feature level 2 adds.

const (
	usersLevel = 2

	userPassword = "test12"
	importedHash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR" // salted SHA-256 of userPassword
	notPrivate   = `^(?!private\.)`
)

func writeLookaheadPolicy(s *session) {
	check(s.t, s.conn.PutPolicy(s.ctx, client.Policy{Name: "look-ahead", Pattern: `^ahead-(?!exempt$)`,
		ApplyTo: "queues", Definition: table{"max-length": 1}}))
	s.queue("ahead-limited", nil, "a", "b")
	s.queue("ahead-exempt", nil, "a", "b")
	s.awaitIDs("ahead-limited", "b")
}

// writeUsers uses every command for users and permissions. User names start with the virtual host.
func writeUsers(s *session) {
	hashed, imported, deleted := s.vhost+"-hashed", s.vhost+"-imported", s.vhost+"-deleted"
	for _, u := range []client.User{
		{Name: hashed, Password: userPassword},
		{Name: hashed, Tags: []string{"monitoring", "größe"}, KeepPassword: true},
		{Name: imported, Tags: []string{"management"}},
		{Name: imported, KeepTags: true, PasswordHash: importedHash},
		{Name: s.vhost + "-no-password"},
		{Name: deleted, PasswordHash: importedHash},
	} {
		check(s.t, s.conn.PutUser(s.ctx, u))
		check(s.t, s.conn.PutPermission(s.ctx, client.Permission{User: u.Name, Configure: notPrivate, Write: ".*"}))
		for _, exchange := range []string{"topic", "amq.topic"} {
			check(s.t, s.conn.PutTopicPermission(s.ctx,
				client.TopicPermission{User: u.Name, Exchange: exchange, Write: `^allowed\.`, Read: ".*"}))
		}
	}
	check(s.t, s.conn.DeleteUser(s.ctx, deleted))
	check(s.t, s.conn.DeletePermission(s.ctx, "", s.vhost+"-no-password"))
	check(s.t, s.conn.DeleteTopicPermission(s.ctx, "", s.vhost+"-no-password", ""))
	for _, user := range []string{hashed, imported} {
		check(s.t, s.conn.DeleteTopicPermission(s.ctx, "", user, "topic"))
	}
}

// writeAdoption changes the default user, which stores it. Only the first run adopts the user.
func writeAdoption(s *session) {
	check(s.t, s.conn.PutUser(s.ctx,
		client.User{Name: "guest", Tags: []string{"administrator", s.vhost}, KeepPassword: true}))
}

// checkAccess checks the users of a fixture that was written at the given feature level.
func checkAccess(t *testing.T, n *node, level uint16) {
	m, hasUsers := n.Machine(), level >= usersLevel
	want := fsm.AccessDefaults{NewCluster: hasUsers && level < fsm.LevelDefaultLogin, UsersCreated: hasUsers}
	if got := m.AccessDefaults(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	checkStoredLogins(t, m, level)
	if hasUsers {
		checkStoredAccess(t, m, level)
		checkLookaheadPolicy(t, m)
		n.inEachVhost(t, checkLogins)
	} else if users := m.Users(); len(users) > 0 {
		t.Errorf("got %d users, want none", len(users))
	}
}

func checkStoredAccess(t *testing.T, m *fsm.Machine, level uint16) {
	tags := map[string][]string{"guest": {"administrator", lateVhost}}
	permissions := []fsm.PermissionInfo{{Vhost: "/", User: "guest", Configure: ".*", Write: ".*", Read: ".*"}}
	if level >= levelVhostSetup {
		permissions = append(permissions, fsm.PermissionInfo{Vhost: "set-up", User: "guest", Configure: ".*", Write: ".*", Read: ".*"})
	}
	if level >= fsm.LevelTrash {
		permissions = append(permissions, fsm.PermissionInfo{Vhost: trashVhost, User: "guest", Configure: ".*", Write: ".*", Read: ".*"})
	}
	if level >= fsm.LevelFullTrash {
		permissions = append(permissions, fsm.PermissionInfo{Vhost: automaticVhost, User: "guest", Configure: ".*", Write: ".*", Read: ".*"})
	}
	var topics []fsm.TopicPermissionInfo
	for _, vhost := range []string{earlyVhost, lateVhost} {
		hashed, imported := vhost+"-hashed", vhost+"-imported"
		tags[hashed], tags[imported], tags[vhost+"-no-password"] = []string{"monitoring", "größe"}, []string{"management"}, nil
		permissions = append(permissions, fsm.PermissionInfo{Vhost: vhost, User: "guest", Configure: ".*", Write: ".*", Read: ".*"})
		if level >= importsLevel {
			permissions = append(permissions,
				fsm.PermissionInfo{Vhost: importedVhost(vhost), User: "guest", Configure: ".*", Write: ".*", Read: ".*"})
		}
		for _, user := range []string{hashed, imported} {
			permissions = append(permissions, fsm.PermissionInfo{Vhost: vhost, User: user, Configure: notPrivate, Write: ".*"})
			topics = append(topics, fsm.TopicPermissionInfo{Vhost: vhost, User: user, Exchange: "amq.topic",
				Write: `^allowed\.`, Read: ".*"})
		}
	}
	storedTags := map[string][]string{}
	for _, u := range m.Users() {
		storedTags[u.Name] = u.Tags
	}
	if !reflect.DeepEqual(storedTags, tags) {
		t.Errorf("got the users and tags %q, want %q", storedTags, tags)
	}
	got := m.Permissions()
	if len(got) != len(permissions) ||
		slices.ContainsFunc(permissions, func(p fsm.PermissionInfo) bool { return !slices.Contains(got, p) }) {
		t.Errorf("got the permissions %q, want %q in any order", got, permissions)
	}
	if got := m.TopicPermissions(); !slices.Equal(got, topics) {
		t.Errorf("got the topic permissions %q, want %q", got, topics)
	}
	guest, _ := m.User("guest")
	if a, ok := m.Adoption("guest"); !ok || a.Number != guest.Number || a.Hash != guest.Hash {
		t.Errorf("the adoption %+v does not match the user %+v", a, guest)
	}
}

func checkLookaheadPolicy(t *testing.T, m *fsm.Machine) {
	for _, name := range []string{earlyVhost, lateVhost} {
		vhost, _ := m.Vhost(name)
		for queue, policy := range map[string]string{"ahead-limited": "look-ahead", "ahead-exempt": ""} {
			if q, ok := m.Queue(vhost.Number, queue); !ok || q.Policy != policy {
				t.Errorf("queue %s/%s has the policy %q (exists: %t), want %q", name, queue, q.Policy, ok, policy)
			}
		}
	}
}

// checkLogins checks that both kinds of stored hash still verify, and that permissions apply.
func checkLogins(admin *session) {
	for _, user := range []string{admin.vhost + "-hashed", admin.vhost + "-imported"} {
		s := admin.node.connectAs(admin.t, admin.vhost, user, userPassword)
		s.declare(client.Queue{Name: "ahead-exempt", Durable: true})
		s.publish("amq.topic", "allowed.key", message("unroutable", nil))
		_, declareErr := s.ch.DeclareQueue(s.ctx, client.Queue{Name: "private.queue"})
		_, publishErr := s.ch.Publish(s.ctx, "amq.topic", "other.key", message("refused", nil))
		if !errors.Is(declareErr, client.ErrAccessRefused) || !errors.Is(publishErr, client.ErrAccessRefused) {
			s.t.Errorf("%s got %v and %v, want two refusals", user, declareErr, publishErr)
		}
		s.close()
	}
}

// checkNewUser checks that a user can be added to data of any feature level.
func checkNewUser(s *session) {
	user := s.vhost + "-new"
	check(s.t, s.conn.PutUser(s.ctx, client.User{Name: user, PasswordHash: importedHash}))
	check(s.t, s.conn.PutPermission(s.ctx, client.Permission{User: user}))
	s.node.connectAs(s.t, s.vhost, user, userPassword).close()
}
