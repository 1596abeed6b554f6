package client

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/protocol/native"
)

// A User is an account that can log in. Set at most one of Password, PasswordHash and KeepPassword;
// with none of them, the user cannot log in with a password.
type User struct {
	Name          string
	Tags          []string // management, policymaker, monitoring, administrator or any other
	KeepTags      bool     // an existing user keeps its tags
	Password      string   // the broker stores only a hash of it
	PasswordHash  string   // a hash exported from Warren or RabbitMQ
	HashAlgorithm string   // algorithm of PasswordHash; the default is rabbit_password_hashing_sha256
	KeepPassword  bool     // an existing user keeps its password
}

// PutUser creates or changes a user. A new user has no permissions; see [Connection.PutPermission].
//
// Like the other methods for users and permissions, it returns [ErrAccessRefused] unless the caller
// is an administrator, and [ErrNotImplemented] if the server is too old to have users.
func (c *Connection) PutUser(ctx context.Context, u User) error {
	if len(u.Tags) > native.MaxTags {
		return fmt.Errorf("%w: %d tags exceed the limit of %d", ErrContentTooLarge, len(u.Tags), native.MaxTags)
	}
	return c.change(ctx, &call{recent: true}, func(rid uint64) native.Frame {
		return &native.UserPut{Head: controlHead(rid), Name: u.Name, Tags: u.Tags, KeepTags: u.KeepTags,
			KeepPassword: u.KeepPassword, Password: u.Password, Algorithm: u.HashAlgorithm, Hash: u.PasswordHash}
	})
}

// DeleteUser deletes a user with its permissions and limits, and ends its connections. It returns
// [ErrNotFound] if the user does not exist.
func (c *Connection) DeleteUser(ctx context.Context, name string) error {
	return c.change(ctx, &call{recent: true}, func(rid uint64) native.Frame {
		return &native.UserDelete{Head: controlHead(rid), Name: name}
	})
}

// Users lists the users whose name contains filter.
func (c *Connection) Users(ctx context.Context, filter string) ([]native.UserRow, error) {
	return listRecent[native.UserRow](ctx, c, native.ListUsers, filter)
}

// UserShovels lists the shovels that a user has set or that run as that user, even after its deletion.
func (c *Connection) UserShovels(ctx context.Context, user string) ([]native.UserShovelRow, error) {
	return listRecent[native.UserShovelRow](ctx, c, native.ListUserShovels, user)
}
