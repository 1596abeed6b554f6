//go:build deploy && linux

package deploy

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/archive"
)

// defaultApplication connects to the release "warren" with what the chart has generated.
func defaultApplication(r release) *application {
	secrets := r.secrets()
	return &application{t: r.t, user: "warren", password: string(secrets["warren-auth"]["password"]),
		tls: &tls.Config{RootCAs: certPool(secrets["warren-tls"]["ca.crt"]), ServerName: "warren." + r.namespace + ".svc"}}
}

func TestDefaultClusterSurvivesNewAddresses(t *testing.T) {
	t.Parallel()
	k := newKubelet(newRelease(t, "warren", "addresses"), "cluster.local")
	k.helm()
	first, _ := k.rollOut()
	app := defaultApplication(k.release)
	app.publish(k.endpoints("warren", 5671))
	expectLoginRequired(t, first[0])
	status := expectMembers(t, first[1], 3)
	for _, m := range status.Members {
		if m.ClusterTLS != "require" {
			t.Errorf("TLS between nodes is %q", m.ClusterTLS)
		}
	}

	t.Log("a drain may evict one pod, but not a second")
	evict := func(c *container) error {
		return request(http.MethodPost, k.path("pods/"+c.name+"/eviction"),
			object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": c.name}}, nil)
	}
	eventually(t, func() error { return evict(first[0]) })
	wantError(t, evict(first[1]), "disruption budget")
	nodes, _ := k.rollOut()

	t.Log("all addresses change at once")
	k.crash(nodes...)
	nodes, _ = k.rollOut()
	app.publish(k.endpoints("warren", 5671))

	t.Log("an upgrade replaces the pods one by one")
	k.helm("--set", "settings.consumer-timeout=30m")
	upgraded, leastReady := k.rollOut()
	if leastReady != 2 || slices.ContainsFunc(nodes, (*container).running) {
		t.Errorf("the upgrade must replace every pod and keep two ready; it kept %d", leastReady)
	}
	app.tls = nil
	app.publish(k.endpoints("warren", 5672))
	if id := expectMembers(t, upgraded[2], 3).ClusterID; id != status.ClusterID {
		t.Errorf("cluster %s became %s", status.ClusterID, id)
	}
	app.expectNothingLost(k.endpoints("warren", 5672)[0])
}

func TestScaling(t *testing.T) {
	t.Parallel()
	k := newKubelet(newRelease(t, "warren", "scaling"), "cluster.local")
	k.helm("--set", "replicaCount=1")
	nodes, _ := k.rollOut()
	first, app := nodes[0], defaultApplication(k.release)
	id := expectMembers(t, first, 1).ClusterID
	app.publish(k.endpoints("warren", 5671))
	expect := func(members int) {
		t.Helper()
		k.rollOut()
		if !first.running() || expectMembers(t, first, members).ClusterID != id {
			t.Fatalf("scaling to %d restarted the first pod or formed another cluster", members)
		}
		app.publish(k.endpoints("warren", 5671))
	}
	remove := func(args ...string) {
		t.Helper()
		eventually(t, func() error {
			_, err := first.exec("", append([]string{"/warren", "cluster", "remove"}, args...)...)
			return err
		})
	}

	k.helm("--set", "replicaCount=5")
	expect(5)

	k.helm("--set", "replicaCount=3")
	k.rollOut()
	remove("warren-4")
	remove("warren-3")
	expect(3)

	wantError(t, k.tryHelm("--set", "replicaCount=1"), "leaves no majority")
	remove("warren-2", "--force")
	remove("warren-1", "--force")
	k.helm("--set", "replicaCount=1,allowMajorityLoss=true")
	expect(1)
	app.expectNothingLost(k.endpoints("warren", 5671)[0])
}

// The names are as long as Kubernetes allows, and all credentials come from existing Secrets.
func TestLongNamesAndExistingSecrets(t *testing.T) {
	t.Parallel()
	const domain = "k8s.production.example.com"
	name := strings.Repeat("n", 52)
	k := newKubelet(newRelease(t, strings.Repeat("r", 53), strings.Repeat("s", 63)), domain)

	pki := filepath.Join(t.TempDir(), "pki")
	run(t, os.Getenv("WARREN_BINARY"), "tls", "init", "--dir", pki, "node=mq.example.com")
	file := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(pki, "node", name))
		check(t, err)
		return data
	}
	k.createSecret("login", map[string][]byte{"secret": []byte("from a secret\n")})
	k.createSecret("server", map[string][]byte{"tls.crt": file("cert.pem"), "tls.key": file("key.pem"), "ca.crt": file("ca.pem")})
	k.createSecret("nodes", map[string][]byte{"tls.crt": file("cluster-cert.pem"), "tls.key": file("cluster-key.pem"),
		"ca.crt": file("cluster-ca.pem"), "gossip.keys": file("gossip.keys")})
	k.createSecret("topology", map[string][]byte{"export": []byte(`{"queues": [{"vhost": "/", "name": "declared"}]}`)})
	k.helm("--values", "testdata/existing.yaml", "--set", "fullnameOverride="+name+",clusterDomain="+domain)
	if secrets := k.secrets(); len(secrets) != 4 {
		t.Errorf("the chart added Secrets: there are %d", len(secrets))
	}

	nodes, _ := k.rollOut()
	expectMembers(t, nodes[0], 3)
	expectQueue(t, nodes[1], "declared")
	app := &application{t: t, user: "admin", password: "from a secret",
		tls: &tls.Config{RootCAs: certPool(file("ca.pem")), ServerName: "mq.example.com"}}
	app.publish(k.endpoints(name, 5671))
	app.expectNothingLost(k.endpoints(name, 5671)[0])

	app.tls = nil
	if app.withChannel(nodes[0].ip+":5672", func(*amqp.Channel) error { return nil }) == nil {
		t.Error("a client logged in without TLS")
	}
	if addresses := k.endpoints(name, 5672); addresses != nil {
		t.Errorf("the service offers AMQP without TLS at %v", addresses)
	}
}

func TestUnusualValuesReachTheNode(t *testing.T) {
	t.Parallel()
	k := newKubelet(newRelease(t, "warren", "unusual"), "cluster.local")
	k.helm("--values", "testdata/unusual.yaml")
	nodes, _ := k.rollOut()
	expectQueue(t, nodes[0], `{{ .Release.Name }} $(HOME) "ü"`)
	app := &application{t: t, user: "$(WARREN_NODE_ID)$$", password: ` p@ss: "$(x)" 'y' \n #ü {{`}
	app.publish(k.endpoints("warren", 5672))

	t.Log("a new password restarts the node")
	k.helm("--values", "testdata/unusual.yaml", "--set", "auth.password=12345678")
	k.rollOut()
	app.password = "12345678"
	app.publish(k.endpoints("warren", 5672))
}

func expectQueue(t *testing.T, node *container, name string) {
	t.Helper()
	if out := node.warren(t, "list", "queues", "--json"); !strings.Contains(out, fmt.Sprintf("%q", name)) {
		t.Errorf("the definitions did not create the queue %s: %s", name, out)
	}
}

// These are the steps of docs/operate/kubernetes.md.
func TestBackupAndRecovery(t *testing.T) {
	t.Parallel()
	k := newKubelet(newRelease(t, "warren", "recovery"), "cluster.local")
	k.helm()
	nodes, _ := k.rollOut()
	app := defaultApplication(k.release)
	app.publish(k.endpoints("warren", 5671))
	backup := nodes[0].warren(t, "backup", "--to", "-")

	k.helm("--set", "stopped=true")
	k.rollOut()
	k.helm("--set", "stopped=true,recover.claim=data-warren-1")
	k.expectJob("nothing was changed")
	k.helm("--set", "stopped=true,recover.claim=data-warren-1,recover.confirm=true")
	k.expectJob("recovered as cluster")
	k.deleteClaims("data-warren-0", "data-warren-2")
	k.helm()
	nodes, _ = k.rollOut()
	expectMembers(t, nodes[0], 3)
	app.expectNothingLost(k.endpoints("warren", 5671)[0])

	t.Log("all volumes are lost")
	k.helm("--set", "stopped=true")
	k.rollOut()
	k.deleteClaims("data-warren-0", "data-warren-1", "data-warren-2")
	k.helm()
	nodes, _ = k.rollOut()
	_, err := nodes[0].exec(backup, "/warren", "restore", "--from", "-")
	check(t, err)
	app.expectNothingLost(k.endpoints("warren", 5671)[0])
}

// The archive is a directory on the archiver's own volume, because the pods reach no S3 service.
func TestArchiverPod(t *testing.T) {
	t.Parallel()
	k := newKubelet(newRelease(t, "warren", "archive"), "cluster.local")
	// Without the setting, adding the archiver would restart the node.
	const values = "replicaCount=1,tls.required=true,settings.log-retention-bytes=auto"
	k.helm("--set", values)
	nodes, _ := k.rollOut()
	nodes[0].warren(t, "declare", "queue", "orders", "--durable")
	nodes[0].warren(t, "publish", "", "orders", "--body", "archived")
	key, public, err := archive.NewKey()
	check(t, err)
	k.helm("--set", values+",archive.to=/state/archive,archive.flags={--timeout=1m},archive.encryptTo={"+public+"}")
	eventually(t, func() error {
		k.sync()
		archiver := k.running["warren-archive-0"]
		if archiver == nil {
			return fmt.Errorf("there is no archiver; events: %s", k.warnings())
		} else if !archiver.ready {
			return fmt.Errorf("the archiver is not ready; events: %s", k.warnings())
		}
		_, err := archiver.exec(key, "/warren", "restore", "--from=/state/archive", "--identity-file", "-",
			"--queue=orders", "--into=restored")
		return err
	})
	if got := nodes[0].warren(t, "get", "restored"); !strings.Contains(got, "archived") {
		t.Errorf("got %q", got)
	}
}
