//go:build rabbitmq

package rabbitmq

import (
	"os"
	"testing"
)

// TestAdminCommands compares RabbitMQ and its rabbitmqadmin 1 with Warren and its own.
func TestAdminCommands(t *testing.T) {
	t.Parallel()
	rabbit, warren := installRabbitMQ(t), installWarren(t)
	defer rabbit.stop()
	defer warren.stop()
	define := func(i *installation, program string) {
		i.confirmOne(t)
		home := t.TempDir()
		must(t, os.WriteFile(home+"/admin", []byte(`cd; admin() { `+program+` -H 127.0.0.1 -P "$HTTP_PORT" "$@"; }`), 0o600))
		i.env = append(i.env, "HOME="+home, "BASH_ENV="+home+"/admin")
	}
	define(&rabbit, `python3 "$RABBITMQADMIN"`)
	define(&warren, "rabbitmqadmin")
	compareLines(t, "testdata/admin.txt", rabbit, warren)

	// RabbitMQ does not include version 2, so only the requests of its commands are compared.
	define(&rabbit, `"$WARREN_ADMIN"`)
	path, _ := warren.run(`printf %s "$(command -v rabbitmqadmin)"`)
	rabbit.env = append(rabbit.env, "WARREN_ADMIN="+path)
	warren.confirmOne(t)
	compareLines(t, "testdata/admin2.txt", rabbit, warren)
}
