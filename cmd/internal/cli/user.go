package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/host/config"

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
func (s *setUser) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if err := refuseVhostFlag(command); err != nil {
		return err
	}
	user := client.User{Name: s.Name, KeepTags: s.Tags == nil}
	if s.Tags != nil {
		user.Tags = parseTags(*s.Tags)
	}
	loginFlag := max(origin(s.Password, "WARREN_PASSWORD"), origin(s.PasswordFile, "WARREN_PASSWORD_FILE")) == fromFlag
	if loginFlag && s.User == "" {
		return usageErrorf("--password and --password-file are for logging in, and need --user; " + newPasswordHint)
	}
	if err := s.readPassword(&user, std); err != nil {
		return err
	}
	// Only a lookup shows whether a password is needed. The prompt is not limited by --timeout.
	err := s.withAnyVhost(ctx, func(conn *client.Connection) error {
		var current *native.UserRow
		err := s.timed(ctx, conn, func(ctx context.Context, conn *client.Connection) error {
			users, err := conn.Users(ctx, s.Name)
			if at := slices.IndexFunc(users, isUser(s.Name)); at >= 0 {
				current = &users[at]
			}
			return err
		})
		if err == nil && user.KeepPassword {
			err = s.askPassword(&user, current != nil, std)
		}
		if err != nil {
			return err
		}
		return s.timed(ctx, conn, func(ctx context.Context, conn *client.Connection) error {
			if err := changeAccess(ctx, conn, std, user.Name, func() error { return conn.PutUser(ctx, user) }); err != nil {
				return err
			}
			return s.report(ctx, conn, current, &user, std)
		})
	})
	if errors.Is(err, client.ErrAccessRefused) && user.KeepPassword && loginFlag && s.Tags == nil {
		return fmt.Errorf("%w; --password is for logging in; %s", err, newPasswordHint)
	}
	return err
}

const newPasswordHint = "give a new password with --new-password-file (- for standard input) or WARREN_NEW_PASSWORD"

func isUser(name string) func(native.UserRow) bool {
	return func(r native.UserRow) bool { return r.Name == name }
}

// refuseVhostFlag precedes a change of a user, which --vhost may be meant to limit.
func refuseVhostFlag(command *kong.Context) error {
	if hasVhostFlag(command) {
		return usageErrorf("--vhost cannot limit this command, because a user belongs to the whole cluster: " +
			"omit the flag, or use warren set permission or warren delete permission")
	}
	return nil
}

// report says what a successful request has changed. before is nil for a new user.
func (s *setUser) report(ctx context.Context, conn *client.Connection, before *native.UserRow, user *client.User, std Streams) error {
	for _, tag := range user.Tags {
		if !slices.Contains(roles, tag) && tag != "impersonator" && !strings.EqualFold(tag, "ldap") {
			warn(std.Err, fmt.Sprintf("the tag %s grants no rights; those that do are %s", tag, strings.Join(roles, ", ")))
		}
	}
	if before == nil {
		return printLine(std.Out, "created user %s", s.Name)
	}
	if user.KeepPassword && isRedirected(std.In) {
		warn(std.Err, "the password stays as it is; "+newPasswordHint)
	}
	same := (user.KeepTags || slices.Equal(user.Tags, before.Tags)) && (user.KeepPassword || s.NoPassword && !before.HasPassword)
	// Any change turns the default user into a stored one.
	if same || before.Default && findRow(ctx, conn.Users, s.Name, func(r native.UserRow) bool { return r.Name == s.Name && r.Default }) == present {
		return printLine(std.Out, "user %s already has these settings; nothing was changed", s.Name)
	}
	return printLine(std.Out, "updated user %s", s.Name)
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
	case exists && s.Tags != nil:
	case exists && terminal == nil:
		return usageErrorf("nothing to change for user %s: %s, or use --tags", s.Name, newPasswordHint)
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
	for tag := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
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
func (d *deleteUser) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if err := refuseVhostFlag(command); err != nil {
		return err
	}
	wasDefault := d.Name == builtInLogin
	err := d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		wasDefault = wasDefault || findRow(ctx, conn.Users, d.Name, func(r native.UserRow) bool { return r.Name == d.Name && r.Default }) == present
		if err := changeAccess(ctx, conn, std, d.Name, func() error { return conn.DeleteUser(ctx, d.Name) }); err != nil {
			return err
		}
		return printLine(std.Out, "deleted user %s", d.Name)
	})
	if err == nil && wasDefault && d.admitsAnonymous(ctx) {
		warn(std.Err, "anonymous access remains, so clients have full access without a login: "+
			"restart the nodes with --anonymous none")
	}
	return err
}

// admitsAnonymous reports whether the cluster accepts this host without a login.
func (t *target) admitsAnonymous(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	servers, _ := t.servers() // already validated
	options := []client.Option{client.WithVhost("")}
	if t.login.tls != nil {
		options = append(options, client.WithTLS(t.login.tls))
	}
	conn, err := client.Dial(ctx, servers, options...)
	if err == nil {
		_ = conn.Close(ctx)
	}
	return err == nil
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
