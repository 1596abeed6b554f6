//go:build manual && linux

package manual

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// otherPackage installs a package that has RabbitMQ's name, leaves data, and deletes it on purge.
const otherPackage = `mkdir -p other/DEBIAN /var/lib/rabbitmq/mnesia/rabbit@old/msg_stores
echo message >/var/lib/rabbitmq/mnesia/rabbit@old/msg_stores/0.rdq
printf 'Package: rabbitmq-server\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: test\n' >other/DEBIAN/control
printf '#!/bin/sh\n[ "$1" != purge ] || rm -rf /var/lib/rabbitmq\n' >other/DEBIAN/postrm
chmod -R 755 other; dpkg-deb --build other; dpkg --install other.deb`

func TestPackageReplacesRabbitMQ(t *testing.T) {
	t.Parallel()
	h := bootDebian(t, "mq")
	dir, name := filepath.Split(proctest.Env(t, "WARREN_PACKAGE"))
	h.write("new.deb", readFile(t, dir+strings.Replace(name, "warren", "warren-rabbitmq", 1)))
	h.await("systemctl is-active basic.target")
	h.run(otherPackage)
	h.fail("dpkg --install new.deb", "conflicts with rabbitmq-server")

	const fingerprint = "tar --numeric-owner -cC /var/lib/rabbitmq mnesia | sha256sum"
	before := h.run(fingerprint)
	h.run("dpkg --remove rabbitmq-server; dpkg --install new.deb", "Warren did not start")
	h.await("journalctl --unit rabbitmq-server | grep 'warren migrate'")
	h.run(fingerprint, before)

	h.run(`mv /var/lib/rabbitmq/mnesia /root; systemctl restart rabbitmq-server
		rabbitmqctl add_user stack old; rabbitmqctl change_password stack secret; rabbitmqctl set_permissions stack '.*' '.*' '.*'
		rabbitmqctl delete_user guest; export WARREN_USER=stack WARREN_PASSWORD=secret
		warren declare queue jobs --durable; warren publish '' jobs --body kept
		systemctl is-enabled rabbitmq-server; runuser -u rabbitmq rabbitmqctl ping`, "enabled", "Ping succeeded")
	h.run("runuser -u nobody rabbitmqctl list_users || echo status $?", "status 77")
	h.run("chmod 777 /var/lib/warren-rabbitmq/{,admin,admin/socket}; runuser -u nobody rabbitmqctl list_users || echo status $?", "status 77")

	h.run("systemctl stop rabbitmq-server; dpkg --purge rabbitmq-server; dpkg-reconfigure warren-rabbitmq; rabbitmqctl -s list_queues", "jobs\t1")
	if users := h.run("rabbitmqctl -s list_users"); users != "stack\t[]\n" {
		t.Errorf("after a restart, the users are %q", users)
	}
	h.run("rabbitmqctl stop; rabbitmq-server -detached; rabbitmqctl shutdown; test -z \"$(find /var/lib/warren-rabbitmq -user root)\"")
	h.run("dpkg --purge warren-rabbitmq; test -s /var/lib/warren-rabbitmq/identity")
}
