package rabbitctl

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func userCommands() []command {
	forBoth := func(run func(*call) error) func(*call) error { return forUser(inVhost(exitUnavailable, run)) }
	return []command{
		{"add_user USER [PASSWORD] [--pre-hashed-password]", `Adding user "{0}" ...`, exclusiveNode, (*call).addUser},
		{"delete_user USER", `Deleting user "{0}" ...`, exclusiveNode, func(c *call) error {
			return ifMissing(c.delete("users", c.args[0]), nil)
		}},
		{"change_password USER [PASSWORD]", `Changing password for user "{0}" ...`, exclusiveNode, (*call).changePassword},
		{"clear_password USER", `Clearing password for user "{0}" ...`, exclusiveNode, (*call).changePassword},
		{"set_user_tags USER [TAG...]", "", exclusiveNode, (*call).setTags},
		{"authenticate_user USER [PASSWORD]", `Authenticating user "{0}" ...`, readyNode, (*call).authenticate},
		{"hash_password [PASSWORD]", "Will hash the password", noNode, func(c *call) error {
			salt := make([]byte, 4) // RabbitMQ's format, which definitions files use
			rand.Read(salt)
			sum := sha256.Sum256([]byte(string(salt) + c.args[0]))
			return c.report(base64.StdEncoding.EncodeToString(append(salt, sum[:]...)))
		}},
		{"set_permissions USER CONFIGURE WRITE READ", `Setting permissions for user "{0}" in vhost "{vhost}" ...`, readyNode,
			forBoth(func(c *call) error { return c.permit(c.vhost()) })},
		{"set_permissions_globally USER CONFIGURE WRITE READ", `Setting permissions for user "{0}" in all virtual hosts ...`, readyNode,
			forUser(func(c *call) error {
				vhosts, err := get[[]object](c, "vhosts")
				for _, v := range vhosts {
					err = cmp.Or(err, c.permit(v.text("name")))
				}
				return err
			})},
		{"clear_permissions USER", `Clearing permissions for user "{0}" in vhost "{vhost}" ...`, readyNode,
			forBoth(func(c *call) error { return ifMissing(c.delete("permissions", c.vhost(), c.args[0]), nil) })},
		{"set_topic_permissions USER EXCHANGE WRITE READ", `Setting topic permissions on "{1}" for user "{0}" in vhost "{vhost}" ...`, readyNode,
			forBoth(func(c *call) error {
				return c.put(object{"exchange": encode(c.args[1]), "write": encode(c.args[2]), "read": encode(c.args[3])},
					"topic-permissions", c.vhost(), c.args[0])
			})},
		{"clear_topic_permissions USER [EXCHANGE]", `Clearing topic permissions for user "{0}" in vhost "{vhost}" ...`, readyNode,
			forBoth(func(c *call) error {
				return ifMissing(c.delete(append([]string{"topic-permissions", c.vhost()}, c.args...)...), nil)
			})},
	}
}

// readPassword appends a line of standard input to the arguments, if they lack the command's password.
func (c *call) readPassword(command command) (err error) {
	if slices.Index(strings.Fields(command.usage), "[PASSWORD]") != len(c.args)+1 {
		return nil
	}
	var line []byte
	if f, ok := c.In.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprint(c.Err, "Password: ")
		line, err = term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(c.Err)
	} else if lines := bufio.NewScanner(c.In); lines.Scan() {
		line = bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff")))
	}
	if err != nil || len(line) == 0 || !utf8.Valid(line) {
		return failure{exitData, "give the password as an argument, or as a line of text on standard input"}
	}
	c.args = append(c.args, string(line))
	return nil
}

func (c *call) addUser() error {
	if _, err := get[object](c, "users", c.args[0]); err == nil {
		return failure{exitSoftware, `User "` + c.args[0] + `" already exists`}
	} else if err := ifMissing(err, nil); err != nil {
		return err
	}
	field := "password"
	if c.has("pre-hashed-password") {
		field = "password_hash"
	}
	if err := c.put(object{field: encode(c.args[1]), "tags": encode("")}, "users", c.args[0]); err != nil {
		return err
	}
	if c.isJSON() {
		c.printJSON(object{"status": encode("ok"), "node": encode(c.node.Name)})
	}
	c.announce("Done. The user needs permissions for a virtual host; see 'rabbitmqctl help set_permissions'.")
	return nil
}

func (c *call) changePassword() error {
	user, err := c.user(c.args[0])
	if err != nil {
		return err
	}
	return c.put(object{"password": encode(c.arg(1)), "tags": user["tags"]}, "users", c.args[0])
}

func (c *call) setTags() error {
	c.announce(`Setting tags for user "{0}" to [` + clean(strings.Join(c.args[1:], ", ")) + "] ...")
	user, err := c.user(c.args[0])
	if err != nil {
		return err
	}
	return c.put(object{"password_hash": user["password_hash"], "hashing_algorithm": user["hashing_algorithm"],
		"tags": encode(c.args[1:])}, "users", c.args[0])
}

func (c *call) authenticate() error {
	err := c.api.Do(c.ctx, http.MethodPost, adminsocket.LoginPath, adminsocket.Login{User: c.args[0], Password: c.args[1]}, nil)
	if adminapi.Status(err) == http.StatusUnauthorized {
		return failure{exitData, `failed to authenticate user "` + c.args[0] + `"; the node's log has the reason`}
	} else if err != nil {
		return err
	}
	return c.report("Success")
}

func (c *call) permit(vhost string) error {
	return c.put(object{"configure": encode(c.args[1]), "write": encode(c.args[2]), "read": encode(c.args[3])},
		"permissions", vhost, c.args[0])
}
