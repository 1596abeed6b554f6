package config

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
)

// PermissionAdvice returns advice for a message that reports a file which this process may not
// access, or "" for any other message.
func PermissionAdvice(message string) string {
	if !strings.Contains(message, os.ErrPermission.Error()) || os.Geteuid() < 0 {
		return ""
	}
	id := strconv.Itoa(os.Geteuid())
	name := "uid " + id
	if u, err := user.LookupId(id); err == nil {
		name = fmt.Sprintf("user %s (%s)", u.Username, name)
	} else if login := os.Getenv("USER"); login != "" { // a dynamic user is not in /etc/passwd
		name = fmt.Sprintf("user %s (%s)", login, name)
	}
	return "this process runs as " + name + ", which needs that access; do not make a secret world-readable: " +
		"under systemd, pass it with LoadCredential= (see docs/start/installation.md)"
}
