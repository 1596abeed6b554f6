package broker

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// The methods in this file need the administrator tag. They fail with NotFound if the user, the
// vhost or the entry to delete does not exist.

// PutPermission sets a user's permissions in a vhost, and reports whether it had none there.
func (s *Session) PutPermission(ctx context.Context, p fsm.PermissionInfo) (created bool, err error) {
	defer s.permit.Audit("permission.put", &err, slog.String("vhost", p.Vhost), slog.String("name", p.User),
		slog.String("configure", p.Configure), slog.String("write", p.Write), slog.String("read", p.Read))
	vhost, err := s.managedVhost(p.Vhost)
	if err != nil || s.control.users.IsDefaultUser(p.User) && p == fullAccess(p.Vhost, p.User) {
		return false, err
	}
	return s.changeUser(ctx, p.User,
		&fsm.PutPermission{Vhost: vhost, User: p.User, Configure: p.Configure, Write: p.Write, Read: p.Read})
}

func fullAccess(vhost, user string) fsm.PermissionInfo {
	return fsm.PermissionInfo{Vhost: vhost, User: user, Configure: auth.MatchAll, Write: auth.MatchAll, Read: auth.MatchAll}
}

// managedVhost checks that the user is an administrator and returns the number of a vhost.
func (s *Session) managedVhost(name string) (uint64, error) {
	if err := s.permit.Require(auth.Administrator); err != nil {
		return 0, err
	}
	v, ok := s.machine.Vhost(name)
	if !ok {
		return 0, errorf(fsm.NotFound, "NOT_FOUND - vhost '%s' not found", name)
	}
	return v.Number, nil
}

// DeletePermission removes a user's access to a vhost, and ends the user's sessions there.
func (s *Session) DeletePermission(ctx context.Context, vhost, user string) (err error) {
	defer s.permit.Audit("permission.delete", &err, slog.String("vhost", vhost), slog.String("name", user))
	number, err := s.managedVhost(vhost)
	if err == nil {
		_, err = s.changeUser(ctx, user, &fsm.DeletePermission{Vhost: number, User: user})
	}
	return err
}

// PutTopicPermission restricts the keys that a user may use on a topic exchange, and reports
// whether they were unrestricted.
func (s *Session) PutTopicPermission(ctx context.Context, p fsm.TopicPermissionInfo) (created bool, err error) {
	defer s.permit.Audit("topic-permission.put", &err, slog.String("vhost", p.Vhost), slog.String("name", p.User),
		slog.String("exchange", p.Exchange), slog.String("write", p.Write), slog.String("read", p.Read))
	vhost, err := s.managedVhost(p.Vhost)
	if err != nil {
		return false, err
	}
	return s.changeUser(ctx, p.User,
		&fsm.PutTopicPermission{Vhost: vhost, User: p.User, Exchange: p.Exchange, Write: p.Write, Read: p.Read})
}

// DeleteTopicPermission removes a user's topic permission for an exchange, or all of them in the
// vhost if exchange is "".
func (s *Session) DeleteTopicPermission(ctx context.Context, vhost, user, exchange string) (err error) {
	defer s.permit.Audit("topic-permission.delete", &err, slog.String("vhost", vhost), slog.String("name", user),
		slog.String("exchange", exchange))
	number, err := s.managedVhost(vhost)
	switch {
	case err != nil:
	case s.control.users.IsDefaultUser(user):
		err = errorf(fsm.NotFound, "NOT_FOUND - user '%s' has no topic permissions", user)
	default:
		_, err = s.changeUser(ctx, user,
			&fsm.DeleteTopicPermission{Vhost: number, User: user, Exchange: exchange, All: exchange == ""})
	}
	return err
}

// Permissions lists the permissions of the users whose name contains filter, sorted by vhost and
// user.
func (s *Session) Permissions(ctx context.Context, filter string) ([]fsm.PermissionInfo, error) {
	return s.PermissionsWhere(ctx, func(_, user string) bool { return contains(user, filter) })
}

// PermissionsWhere is like Permissions for those that keep selects.
func (s *Session) PermissionsWhere(ctx context.Context, keep fsm.GrantFilter) ([]fsm.PermissionInfo, error) {
	if err := s.beginListing(ctx); err != nil {
		return nil, err
	}
	name, active := s.control.users.DefaultUser()
	rows := s.machine.PermissionsWhere(func(vhost, user string) bool { return keep(vhost, user) && !(active && user == name) })
	if !active {
		return rows, nil
	}
	for _, v := range s.machine.Vhosts() {
		if keep(v.Name, name) {
			rows = append(rows, fullAccess(v.Name, name))
		}
	}
	slices.SortFunc(rows, func(a, b fsm.PermissionInfo) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.User, b.User))
	})
	return rows, nil
}

// Permission looks up one row of Permissions.
func (s *Session) Permission(ctx context.Context, vhost, user string) (p fsm.PermissionInfo, found bool, err error) {
	if err := s.beginListing(ctx); err != nil {
		return p, false, err
	}
	v, found := s.machine.Vhost(vhost)
	if found && s.control.users.IsDefaultUser(user) {
		return fullAccess(vhost, user), true, nil
	}
	p, found = s.machine.Permission(v.Number, user)
	return p, found, nil
}

// TopicPermissions lists the topic permissions of the users whose name contains filter, sorted by
// vhost, user and exchange.
func (s *Session) TopicPermissions(ctx context.Context, filter string) ([]fsm.TopicPermissionInfo, error) {
	return s.TopicPermissionsWhere(ctx, func(_, user string) bool { return contains(user, filter) })
}

// TopicPermissionsWhere is like TopicPermissions for those that keep selects.
func (s *Session) TopicPermissionsWhere(ctx context.Context, keep fsm.GrantFilter) ([]fsm.TopicPermissionInfo, error) {
	if err := s.beginListing(ctx); err != nil {
		return nil, err
	}
	return s.machine.TopicPermissionsWhere(func(vhost, user string) bool {
		return keep(vhost, user) && !s.control.users.IsDefaultUser(user)
	}), nil
}
