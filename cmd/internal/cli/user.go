package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/config"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// roles are the tags that grant rights.
var roles = []string{"administrator", "monitoring", "policymaker", "management"}

type setUser struct {
	target
	Name            string  `arg:"" help:"User name."`
	Tags            *string `placeholder:"TAG,..." help:"Comma-separated tags, which replace the current ones: administrator, monitoring, policymaker or management. An empty value removes all."`
	NewPasswordFile string  `xor:"password" nonempty:"" placeholder:"FILE" help:"File with the user's password, or - for standard input. The default is WARREN_NEW_PASSWORD, or a prompt on a terminal."`
	NoPassword      bool    `xor:"password" help:"Give the user no password, so that only a client certificate logs it in."`
	PasswordHash    string  `xor:"password" nonempty:"" placeholder:"HASH" help:"Password hash exported from Warren or RabbitMQ."`
	HashAlgorithm   string  `nonempty:"" placeholder:"NAME" help:"Algorithm of --password-hash: sha256 (the default), sha512, md5 or argon2id."`
}

// Run creates or changes the user. Whatever is not given stays as it is.
func (s *setUser) Run(ctx context.Context, std Streams) error {
	user := client.User{Name: s.Name, KeepTags: s.Tags == nil}
	if s.Tags != nil {
		user.Tags = parseTags(*s.Tags)
	}
	if err := s.readPassword(&user, std); err != nil {
		return err
	}
	// Only a lookup shows whether a password is needed. The prompt is not limited by --timeout.
	return s.withAnyVhost(ctx, func(conn *client.Connection) error {
		exists := false
		err := s.timed(ctx, conn, func(ctx context.Context, conn *client.Connection) error {
			users, err := conn.Users(ctx, s.Name)
			exists = slices.ContainsFunc(users, func(r native.UserRow) bool { return r.Name == s.Name })
			return err
		})
		if err == nil && user.KeepPassword {
			err = s.askPassword(&user, exists, std)
		}
		if err != nil {
			return err
		}
		return s.timed(ctx, conn, func(ctx context.Context, conn *client.Connection) error {
			if err := conn.PutUser(ctx, user); err != nil {
				return err
			}
			for _, tag := range user.Tags {
				if !slices.Contains(roles, tag) && tag != "impersonator" {
					warn(std.Err, fmt.Sprintf("the tag %s grants no rights; those that do are %s", tag, strings.Join(roles, ", ")))
				}
			}
			if exists {
				return printLine(std.Out, "updated user %s", s.Name)
			}
			return printLine(std.Out, "created user %s", s.Name)
		})
	})
}

// readPassword sets the user's password from the flags or the environment, or sets KeepPassword if
// neither gives one.
func (s *setUser) readPassword(user *client.User, std Streams) (err error) {
	switch variable, isSet := os.LookupEnv("WARREN_NEW_PASSWORD"); {
	case s.HashAlgorithm != "" && s.PasswordHash == "":
		return usageErrorf("--hash-algorithm requires --password-hash")
	case s.NoPassword:
	case s.PasswordHash != "":
		user.PasswordHash, user.HashAlgorithm = s.PasswordHash, s.HashAlgorithm
	case s.NewPasswordFile == "-" && keyboard(std.In) != nil:
		user.Password, err = promptPassword(keyboard(std.In), std.Err, s.Name)
	case s.NewPasswordFile == "-":
		if user.Password, err = config.ParseSecret(std.In); err != nil {
			return usageErrorf("--new-password-file -: %w", err)
		}
	case s.NewPasswordFile != "":
		user.Password, err = readSecretFile("--new-password-file", s.NewPasswordFile)
	case isSet && variable == "":
		return usageErrorf("WARREN_NEW_PASSWORD is empty: unset it, or use --no-password for a user without a password")
	case isSet:
		user.Password = variable
	default:
		user.KeepPassword = true
	}
	return err
}

// askPassword prompts for the password of a new user, or of an existing one if the command would
// otherwise change nothing.
func (s *setUser) askPassword(user *client.User, exists bool, std Streams) (err error) {
	switch terminal := keyboard(std.In); {
	case exists && (terminal == nil || s.Tags != nil):
	case terminal == nil:
		return usageErrorf("user %s is new and needs a password: use --new-password-file, WARREN_NEW_PASSWORD, "+
			"--password-hash or --no-password", s.Name)
	default:
		user.KeepPassword = false
		user.Password, err = promptPassword(terminal, std.Err, s.Name)
	}
	return err
}

// parseTags splits a list of tags, drops repeated ones, and writes those that are roles in lower
// case.
func parseTags(text string) (tags []string) {
	for _, tag := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		if lower := strings.ToLower(tag); slices.Contains(roles, lower) {
			tag = lower
		}
		if !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	return tags
}

type deleteUser struct {
	target
	Name string `arg:"" help:"User name."`
}

// Run deletes the user.
func (d *deleteUser) Run(ctx context.Context, std Streams) error {
	return d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.DeleteUser(ctx, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "deleted user %s", d.Name)
	})
}

type listUsers struct{ listFlags }

// Run lists users.
func (l *listUsers) Run(ctx context.Context, std Streams) error {
	fetch := func(conn *client.Connection, ctx context.Context, filter string) ([]native.UserRow, error) {
		users, err := conn.Users(ctx, filter)
		for i := range users {
			if users[i].Tags == nil {
				users[i].Tags = []string{} // an empty array, not null
			}
		}
		return users, err
	}
	return l.administer(ctx, rowPrinter(&l.listFlags, std.Out, fetch, []string{"NAME", "TAGS", "PASSWORD"}, func(r native.UserRow) []any {
		password := strings.TrimPrefix(r.Algorithm, "rabbit_password_hashing_")
		switch {
		case r.Default:
			password = "--default-password"
		case !r.HasPassword:
			password = "none"
		}
		return []any{r.Name, strings.Join(r.Tags, ","), password}
	}))
}
