package cli

import (
	"context"
	"fmt"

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
