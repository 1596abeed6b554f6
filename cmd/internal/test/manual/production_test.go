//go:build manual && linux

package manual

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// The hosts are minimal Debian systems with systemd and sshd, and no command is replaced. They
// reach no package mirror, so their image already has Prometheus (disabled), and apt-get finds
// nothing to do.
func TestProduction(t *testing.T) {
	t.Parallel()
	admin := bootHosts(t)
	deb := proctest.Env(t, "WARREN_PACKAGE")
	admin.write(filepath.Base(deb), readFile(t, deb))

	production := readPage(t, "docs/start/production.md")
	admin.run(production.code("bash"), production.code("text"))

	admin.dir, admin.profile = "/etc/warren-admin", "source ./login\n"
	admin.await(`[ $(warren cluster status --json | grep -cE '"state": "(leader|follower)"') = 3 ]`)
	admin.await(`[ $(warren cluster status --json | grep -c '"cluster_tls": "require"') = 3 ]`)
	admin.run("ssh root@10.0.0.1 'systemctl is-enabled warren && journalctl -u warren'", "status=9/KILL")
	admin.run("warren declare queue kept --durable; warren publish '' kept --body archived; sleep 1; date -Iseconds >moment")
	admin.await("warren restore --from $ARCHIVE --identity-file archive.key --until $(<moment) --queue kept --into back")
	admin.run("warren get back", "archived")
	checkAccess(admin)
	checkMonitoring(admin)
	checkApplications(admin)
}

// bootHosts provides what the page requires, and returns the admin host.
func bootHosts(t *testing.T) *host {
	admin := bootDebian(t, "admin")
	key := admin.run(`ip link add lan up type bridge
		ip address add 10.0.0.100/24 dev lan
		mkdir -p .ssh
		echo StrictHostKeyChecking accept-new >.ssh/config
		ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
		cat .ssh/id_ed25519.pub`)
	for i := 1; i <= 3; i++ {
		node := bootDebian(t, fmt.Sprint("host", i))
		node.joinNetwork(admin, i)
		node.run("mkdir -p .ssh")
		node.write(".ssh/authorized_keys", key)
	}
	admin.await("systemctl is-active multi-user.target; for i in 1 2 3; do ssh root@10.0.0.$i true; done")
	return admin
}

// joinNetwork connects the host to the admin host's bridge, with the address 10.0.0.number.
func (h *host) joinNetwork(admin *host, number int) {
	port := fmt.Sprint("port", number)
	link := fmt.Sprintf("link add %s netns %d type veth peer eth0 netns %d", port, admin.pid, h.pid)
	if output, err := exec.Command("ip", strings.Fields(link)...).CombinedOutput(); err != nil {
		h.t.Fatalf("ip %s: %v\n%s", link, err, output)
	}
	admin.run("ip link set " + port + " master lan up")
	h.run(fmt.Sprintf("ip address add 10.0.0.%d/24 dev eth0; ip link set eth0 up", number))
}

func checkAccess(admin *host) {
	admin.fail("env -u WARREN_TLS_CA warren list queues", "TLS")
	admin.fail("env -u WARREN_USER -u WARREN_PASSWORD_FILE warren list queues", "--user")
	admin.fail("env -u WARREN_PASSWORD_FILE warren list queues --user guest --password guest", "refused")
	if users := admin.run("warren list users", "admin", "orders", "prometheus"); strings.Contains(users, "guest") {
		admin.t.Errorf("guest exists:\n%s", users)
	}
	admin.fail("warren declare queue other --user orders --password-file orders.password", "refused")
	admin.fail("ssh root@10.0.0.1 runuser -u nobody cat /etc/warren/secrets/admin.password", "Permission denied")
}

func checkMonitoring(admin *host) {
	const query = "promtool query instant http://127.0.0.1:9090 "
	admin.await(query + `'sum(up{warren_cluster="production"})' | grep '=> 3 '`)
	admin.await(query + `'warren_archive_age_seconds < 10' | grep 'warren_archive="production"'`)
	admin.run(`exec 3<>/dev/tcp/127.0.0.1/9090; printf 'GET /api/v1/rules HTTP/1.0\r\n\r\n' >&3; cat <&3`, "WarrenNoLeader")
}

// checkApplications follows the tutorial as the application's user, each time on a further host.
func checkApplications(admin *host) {
	tutorial := readPage(admin.t, "docs/start/tutorial.md")
	for i, p := range programs {
		h := newWorkstation(admin.t)
		h.joinNetwork(admin, 10+i)
		h.write("ca.pem", admin.run("cat tls/ca.pem"))
		h.write("password", admin.run("cat orders.password"))
		h.profile = `export AMQP_URLS=amqps://orders:$(<password)@10.0.0.1/ SSL_CERT_FILE=ca.pem
			export WARREN_SERVERS=10.0.0.1:5670 WARREN_TLS_CA=ca.pem WARREN_USER=orders WARREN_PASSWORD_FILE=password
		`
		h.run(tutorial.section("Declare the queues").code("sh"))
		p.start(h, tutorial)
		h.fail("AMQP_URLS=${AMQP_URLS/amqps/amqp} "+p.command+" publish book", "TLS")
		h.run("warren delete queue orders --yes") // ends the worker
	}
}
