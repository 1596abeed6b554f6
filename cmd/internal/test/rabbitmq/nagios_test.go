//go:build rabbitmq

package rabbitmq

import "testing"

// TestNagiosChecks runs the checks of Debian's nagios-plugins-rabbitmq. It omits server and shovels,
// which also fail on an idle RabbitMQ 4.2.
func TestNagiosChecks(t *testing.T) {
	t.Parallel()
	warren := installWarrenAs(t, "rabbit@localhost")
	defer warren.stop()
	warren.confirmOne(t)
	for _, check := range []string{"aliveness", "connections", "objects", "overview", "partition --node localhost",
		"queue --queue jobs", "watermark --node localhost"} {
		line := "env -i PATH=/usr/bin check_rabbitmq_" + check // with Debian's Perl, and without a proxy
		if output, status := warren.run(line + ` -H 127.0.0.1 --port "$HTTP_PORT" 2>&1`); status != 0 {
			t.Errorf("%s: status %d: %s", check, status, output)
		}
	}
}
