package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/client"
)

// changeAccess changes a user or its permissions, and names the shovels that have outlived its access.
func changeAccess(ctx context.Context, conn *client.Connection, std Streams, user string, change func() error) error {
	before, _ := conn.UserShovels(ctx, user) // an older server has no such list
	if err := change(); err != nil || len(before) == 0 {
		return err
	}
	after, err := conn.UserShovels(ctx, user)
	if err != nil { // as after users have removed their own access
		for _, s := range before {
			warn(std.Err, fmt.Sprintf("shovel %q in vhost %q depends on this user; check it in /api/shovels", s.Name, s.Vhost))
		}
	}
	for _, s := range after {
		if s.Warning != "" {
			warn(std.Err, s.Warning)
		}
	}
	return nil
}

// removeVhost deletes a virtual host, and names the shovels of others that used it.
func removeVhost(ctx context.Context, conn *client.Connection, std Streams, name string) error {
	before, _ := conn.UserShovels(ctx, "") // an older server has no such list
	if err := conn.DeleteVhost(ctx, name); err != nil || len(before) == 0 {
		return err
	}
	after, err := conn.UserShovels(ctx, "")
	if err != nil { // as after deleting the connection's own virtual host
		warn(std.Err, "any shovel that used this virtual host is stopped; check /api/shovels")
	}
	for _, s := range after {
		if s.Warning != "" && !slices.Contains(before, s) {
			warn(std.Err, s.Warning)
		}
	}
	return nil
}
