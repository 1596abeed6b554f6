package broker

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/fsm"
)

// maxPasswordBytes is the length limit of a new password.
const maxPasswordBytes = 1024

// UserChange creates or changes a user. At most one of Password, Hash and KeepPassword may be set;
// with none of them, the user cannot log in with a password.
type UserChange struct {
	Name                   string
	Tags                   []string
	KeepTags, KeepPassword bool   // leave that part of an existing user as it is
	Password               string // in clear text; only its hash is stored
	Algorithm, Hash        string // a hash from RabbitMQ or from Users
}

// UserRow describes a user.
type UserRow struct {
	fsm.UserInfo
	Default bool // the row is that of the default user, whose hash is not shown
}

// The methods in this file need the administrator tag.

// PutUser creates or changes a user, and reports whether it was created. A new password does not
// end the user's sessions.
func (s *Session) PutUser(ctx context.Context, u UserChange) (created bool, err error) {
	old, stored := s.machine.User(u.Name)
	sameHash := stored && u.Password == "" && u.Hash == old.Hash && !s.control.users.IsDefaultUser(u.Name)
	details := []slog.Attr{slog.String("name", u.Name), slog.Bool("password_changed", !u.KeepPassword && !sameHash)}
	if !u.KeepTags {
		details = append(details, slog.String("tags", strings.Join(u.Tags, ",")))
	}
	defer s.permit.Audit("user.put", &err, details...)
	if err := cmp.Or(s.permit.Require(auth.Administrator), u.check()); err != nil {
		return false, err
	}
	if s.control.users.IsDefaultUser(u.Name) && (u.KeepTags || slices.Equal(u.Tags, []string{auth.AdministratorTag})) &&
		(u.KeepPassword || u.Password != "" && s.control.users.IsDefaultPassword(u.Password)) {
		return false, nil
	}
	hash, err := s.hashOf(ctx, &u)
	if err != nil {
		return false, err
	}
	return s.changeUser(ctx, u.Name, &fsm.PutUser{Name: u.Name, Tags: u.Tags, Algorithm: hash.Algorithm,
		Hash: hash.Text, KeepTags: u.KeepTags, KeepPassword: u.KeepPassword})
}

func (u *UserChange) check() error {
	problem := ""
	switch {
	case u.Password != "" && u.Hash != "", u.KeepPassword && u.Password+u.Hash != "":
		problem = "give either a password or a password hash, or keep the current one"
	case len(u.Password) > maxPasswordBytes:
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - a password may have at most %d bytes", maxPasswordBytes)
	case strings.Contains(u.Password, "\x00"):
		problem = "a password must not contain a NUL byte, which SASL PLAIN cannot carry"
	default:
		return nil
	}
	return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %s", problem)
}

// hashOf returns the hash to store for a change.
func (s *Session) hashOf(ctx context.Context, u *UserChange) (hash password.Hash, err error) {
	switch {
	case u.Password != "":
		if hash, err = s.control.logins.HashPassword(ctx, u.Password); err != nil {
			err = errorf(Overloaded, "OVERLOADED - cannot hash the password now: %v", err)
		}
	case u.Hash != "":
		if hash, err = password.Parse(u.Algorithm, u.Hash); err != nil {
			err = errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
		}
	}
	return hash, err
}

// changeUser applies a command that concerns the named user. If that is the default user, it first
// adopts it.
func (s *Session) changeUser(ctx context.Context, name string, c fsm.Command) (created bool, err error) {
	if err := cmp.Or(resultError(s.machine.CheckFeatureLevel(c)), resultError(s.machine.Check(c))); err != nil {
		return false, err
	}
	for s.control.users.IsDefaultUser(name) { // again if a new login was stored meanwhile
		adoption, err := s.control.users.Adopt(ctx, name)
		if err == nil && adoption != nil {
			_, err = s.submissions.Call(ctx, adoption)
		}
		if err != nil {
			return false, err
		}
	}
	defer s.leadership.auditRevocations(name, s.permit.Actor)()
	r, err := s.submissions.Call(ctx, c)
	if err == nil {
		err = s.leadership.awaitRevocations(ctx)
	}
	return r.Created, err
}

// DeleteUser deletes a user with its permissions and limits, and ends its sessions. It fails with
// NotFound if there is no such user.
func (s *Session) DeleteUser(ctx context.Context, name string) (err error) {
	defer s.permit.Audit("user.delete", &err, slog.String("name", name))
	if err := s.permit.Require(auth.Administrator); err != nil {
		return err
	}
	_, err = s.changeUser(ctx, name, &fsm.DeleteUser{Name: name})
	if mode := s.control.users.Anonymous(); err == nil && name == s.control.users.DefaultName() &&
		mode != "" && mode != auth.AnonymousNone {
		s.log.Warn("the default user is deleted, but anonymous access remains; set --anonymous none", "anonymous", mode)
	}
	return err
}

// Users lists the users whose name contains filter, sorted by name.
func (s *Session) Users(ctx context.Context, filter string) ([]UserRow, error) {
	if err := s.beginListing(ctx); err != nil {
		return nil, err
	}
	name, active := s.control.users.DefaultUser()
	var rows []UserRow
	if active && contains(name, filter) {
		rows = append(rows, defaultUserRow(name))
	}
	for _, u := range s.machine.Users() {
		if contains(u.Name, filter) && !(active && u.Name == name) {
			rows = append(rows, UserRow{UserInfo: u})
		}
	}
	slices.SortFunc(rows, func(a, b UserRow) int { return cmp.Compare(a.Name, b.Name) })
	return rows, nil
}

// User looks up one row of Users.
func (s *Session) User(ctx context.Context, name string) (row UserRow, found bool, err error) {
	if err := s.beginListing(ctx); err != nil {
		return row, false, err
	}
	if s.control.users.IsDefaultUser(name) {
		return defaultUserRow(name), true, nil
	}
	row.UserInfo, found = s.machine.User(name)
	return row, found, nil
}

func defaultUserRow(name string) UserRow {
	return UserRow{fsm.UserInfo{Name: name, Tags: []string{auth.AdministratorTag}}, true}
}

func (s *Session) beginListing(ctx context.Context) error {
	if err := s.permit.Require(auth.Administrator); err != nil {
		return err
	}
	return s.readBarrier(ctx)
}
