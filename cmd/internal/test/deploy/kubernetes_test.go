//go:build kubernetes && linux

package deploy

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/archive"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// defaultApplication connects to the release "warren" with what the chart has generated.
func defaultApplication(r release) *application {
	secrets := r.secrets()
	return &application{t: r.t, user: "warren", password: string(secrets["warren-auth"]["password"]),
		tls: &tls.Config{RootCAs: certPool(secrets["warren-tls"]["ca.crt"]), ServerName: "warren." + r.ns + ".svc"}}
}

func TestDefaultClusterSurvivesNewAddresses(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "addresses")
	r.helm()
	first, _ := r.rollOut()
	app := defaultApplication(r)
	app.publish(r.endpoints("warren", 5671))
	expectLoginRequired(t, first[0])
	status := expectMembers(t, first[1], 3)
	for _, m := range status.Members {
		if m.ClusterTLS != "require" {
			t.Errorf("TLS between nodes is %q", m.ClusterTLS)
		}
	}

	for _, address := range r.endpoints("warren-headless", 15692)[:3] {
		_, _, err := proctest.Request(apiClient, http.MethodGet, "http://"+address+"/metrics", "")
		check(t, err)
	}

	t.Log("a drain may evict one pod, but not a second")
	eventually(t, first[0].evict)
	wantError(t, first[1].evict(), "disruption budget")
	nodes, _ := r.rollOut()

	t.Log("all addresses change at once")
	crashed := nodes
	r.crash(crashed...)
	nodes, _ = r.rollOut()
	for i, p := range nodes {
		if p.Status.PodIP == crashed[i].Status.PodIP {
			t.Errorf("%s kept its address", p.Metadata.Name)
		}
	}
	app.publish(r.endpoints("warren", 5671))

	t.Log("an upgrade replaces the pods one by one")
	r.helm("--set", "settings.consumer-timeout=30m")
	upgraded, leastReady := r.rollOut()
	if leastReady != 2 || slices.ContainsFunc(nodes, pod.running) {
		t.Errorf("the upgrade must replace every pod and keep two ready; it kept %d", leastReady)
	}
	app.tls = nil
	app.publish(r.endpoints("warren", 5672))
	if id := expectMembers(t, upgraded[2], 3).ClusterID; id != status.ClusterID {
		t.Errorf("cluster %s became %s", status.ClusterID, id)
	}
	app.expectNothingLost(r.endpoints("warren", 5672)[0])
}

func TestPlainTextClusterAdoptsTLS(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "passes")
	mode := func(value string) []string {
		return []string{"--set", "tls.enabled=false,preStopSeconds=0,readinessProbe.periodSeconds=1,readinessProbe.failureThreshold=15,settings.cluster-tls=" + value}
	}
	r.helm(mode("off")...)
	r.rollOut()
	app := defaultApplication(r)
	app.tls = nil
	app.publish(r.endpoints("warren", 5672))
	for _, next := range []string{"accept", "prefer", "require"} {
		if next != "require" {
			wantError(t, r.tryHelm(mode("require")...), "--set settings.cluster-tls="+next)
		}
		r.helm(mode(next)...)
		if _, leastReady := r.rollOut(); leastReady < 2 {
			t.Errorf("only %d pods were ready during the pass %s", leastReady, next)
		}
		app.publish(r.endpoints("warren", 5672))
	}
	wantError(t, r.tryHelm(mode("off")...), "--set settings.cluster-tls=prefer")
	app.expectNothingLost(r.endpoints("warren", 5672)[0])
}

func TestScaling(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "scaling")
	r.helm("--set", "replicaCount=1")
	nodes, _ := r.rollOut()
	first, app := nodes[0], defaultApplication(r)
	id := expectMembers(t, first, 1).ClusterID
	app.publish(r.endpoints("warren", 5671))
	expect := func(members int) {
		t.Helper()
		r.rollOut()
		if !first.running() || expectMembers(t, first, members).ClusterID != id {
			t.Fatalf("scaling to %d restarted the first pod or formed another cluster", members)
		}
		app.publish(r.endpoints("warren", 5671))
	}
	remove := func(args ...string) {
		t.Helper()
		eventually(t, func() error {
			if err := first.lead(); err != nil {
				return err
			}
			_, err := first.exec("", append([]string{"/warren", "cluster", "remove"}, args...)...)
			return err
		})
	}

	r.helm("--set", "replicaCount=5")
	expect(5)

	notes := r.helm("--set", "replicaCount=3")
	nodes, _ = r.rollOut()
	t.Log("an evicted pod stays until the stopped members are removed, as the notes describe")
	eventually(t, nodes[2].evict)
	nodes[2].expectToStay(app)
	_, removal, _ := strings.Cut(notes, "until you remove them:\n")
	removal, _, _ = strings.Cut(removal, "\n\n")
	run(t, "sh", "-ec", removal)
	expect(3)
	if claims := r.kubectl("get", "pvc", "--output=name"); strings.Count(claims, "\n") != 3 {
		t.Errorf("want three claims after the commands\n%s\ngot\n%s", removal, claims)
	}

	wantError(t, r.tryHelm("--set", "replicaCount=1"), "leaves no majority")
	remove("warren-2", "--force")
	remove("warren-1", "--force")
	r.helm("--set", "replicaCount=1,allowMajorityLoss=true")
	expect(1)
	app.expectNothingLost(r.endpoints("warren", 5671)[0])
}

// The names are as long as Kubernetes allows, and all credentials come from existing Secrets.
func TestLongNamesAndExistingSecrets(t *testing.T) {
	t.Parallel()
	const domain = "k8s.production.example.com"
	name := strings.Repeat("n", 52)
	r := newRelease(t, strings.Repeat("r", 53), strings.Repeat("s", 63))

	pki := filepath.Join(t.TempDir(), "pki")
	run(t, os.Getenv("WARREN_BINARY"), "tls", "init", "--dir", pki, "node=mq.example.com")
	file := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(pki, "node", name))
		check(t, err)
		return data
	}
	r.createSecret("login", map[string][]byte{"secret": []byte("from a secret\n")})
	r.createSecret("server", map[string][]byte{"tls.crt": file("cert.pem"), "tls.key": file("key.pem"), "ca.crt": file("ca.pem")})
	r.createSecret("nodes", map[string][]byte{"tls.crt": file("cluster-cert.pem"), "tls.key": file("cluster-key.pem"),
		"ca.crt": file("cluster-ca.pem"), "gossip.keys": file("gossip.keys")})
	r.createSecret("topology", map[string][]byte{"export": []byte(`{"queues": [{"vhost": "/", "name": "declared"}]}`)})
	r.helm("--values", "testdata/existing.yaml", "--set", "fullnameOverride="+name+",clusterDomain="+domain)
	if secrets := r.secrets(); len(secrets) != 4 {
		t.Errorf("the chart added Secrets: there are %d", len(secrets))
	}

	nodes, _ := r.rollOut()
	expectMembers(t, nodes[0], 3)
	expectQueue(t, nodes[1], "declared")
	app := &application{t: t, user: "admin", password: "from a secret",
		tls: &tls.Config{RootCAs: certPool(file("ca.pem")), ServerName: "mq.example.com"}}
	app.publish(r.endpoints(name, 5671))
	app.expectNothingLost(r.endpoints(name, 5671)[0])
	check(t, r.test())

	app.tls = nil
	if app.withChannel(nodes[0].Status.PodIP+":5672", func(*amqp.Channel) error { return nil }) == nil {
		t.Error("a client logged in without TLS")
	}
	if addresses := r.endpoints(name, 5672); addresses != nil {
		t.Errorf("the service offers AMQP without TLS at %v", addresses)
	}
}

func TestUnusualValuesReachTheNode(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "unusual")
	r.helm("--values", "testdata/unusual.yaml")
	nodes, _ := r.rollOut()
	expectQueue(t, nodes[0], `{{ .Release.Name }} $(HOME) "ü"`)
	app := &application{t: t, user: "$(WARREN_NODE_ID)$$", password: ` p@ss: "$(x)" 'y' \n #ü {{`}
	app.publish(r.endpoints("warren", 5672))
	check(t, r.test())

	t.Log("a new password restarts the node")
	r.helm("--values", "testdata/unusual.yaml", "--set", "auth.password=12345678")
	r.rollOut()
	app.password = "12345678"
	app.publish(r.endpoints("warren", 5672))
}

func expectQueue(t *testing.T, node pod, name string) {
	t.Helper()
	if out := node.warren("list", "queues", "--json"); !strings.Contains(out, fmt.Sprintf("%q", name)) {
		t.Errorf("the definitions did not create the queue %s: %s", name, out)
	}
}

func TestHelmTest(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "tested")
	r.helm("--set", "replicaCount=1,service.ports={amqps}")
	nodes, _ := r.rollOut()
	check(t, r.test())
	if got := nodes[0].warren("get", "warren-helm-test"); !strings.Contains(got, "test") {
		t.Errorf("got %q, want the test's message", got)
	}

	t.Log("the test fails if its message is refused")
	nodes[0].warren("set", "policy", "full", "^warren-helm-test$", "max-length=0", "overflow=reject-publish")
	wantError(t, r.test(), "Failed")
}

// These are the steps of docs/operate/kubernetes.md.
func TestReplacingAVolume(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "volume")
	r.helm()
	r.rollOut()
	app := defaultApplication(r)
	app.publish(r.endpoints("warren", 5671))
	volume := func() string { return r.kubectl("get", "pvc", "data-warren-0", "--output=jsonpath={.spec.volumeName}") }
	lost := volume()
	r.kubectl("delete", "pvc", "data-warren-0", "--wait=false")
	r.kubectl("delete", "pod", "warren-0")
	nodes, _ := r.rollOut()
	if volume() == lost {
		t.Error("the pod has its old volume")
	}
	expectMembers(t, nodes[0], 3)
	app.expectNothingLost(nodes[0].Status.PodIP + ":5671")
}

// These are the steps of docs/operate/kubernetes.md.
func TestBackupAndRecovery(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "recovery")
	r.helm()
	nodes, _ := r.rollOut()
	app := defaultApplication(r)
	app.publish(r.endpoints("warren", 5671))
	backup := nodes[0].warren("backup", "--to", "-")

	r.helm("--set", "stopped=true")
	r.rollOut()
	r.helm("--set", "stopped=true,recover.claim=data-warren-1")
	r.expectJob("warren-preview-1", "nothing was changed")
	r.helm("--set", "stopped=true,recover.claim=data-warren-1,recover.confirm=true")
	r.expectJob("warren-recover-1", "recovered as cluster")
	r.deleteClaims("data-warren-0", "data-warren-2")
	r.helm()
	nodes, _ = r.rollOut()
	expectMembers(t, nodes[0], 3)
	app.expectNothingLost(r.endpoints("warren", 5671)[0])

	t.Log("all volumes are lost")
	r.helm("--set", "stopped=true")
	r.rollOut()
	r.deleteClaims("data-warren-0", "data-warren-1", "data-warren-2")
	r.helm()
	nodes, _ = r.rollOut()
	_, err := nodes[0].exec(backup, "/warren", "restore", "--from", "-")
	check(t, err)
	app.expectNothingLost(r.endpoints("warren", 5671)[0])
}

// The archive is a directory on the archiver's own volume, because the pods reach no S3 service.
func TestArchiverPod(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "archive")
	// Without the setting, adding the archiver would restart the node.
	const values = "replicaCount=1,tls.required=true,settings.log-retention-bytes=auto"
	r.helm("--set", values)
	nodes, _ := r.rollOut()
	nodes[0].warren("declare", "queue", "orders", "--durable")
	nodes[0].warren("publish", "", "orders", "--body", "archived")
	key, public, err := archive.NewKey()
	check(t, err)
	r.helm("--set", values+",archive.to=/state/archive,archive.flags={--timeout=1m},archive.encryptTo={"+public+"}")
	archivers, _ := r.rollOutSet("warren-archive")
	eventually(t, func() error {
		_, err := archivers[0].exec(key, "/warren", "restore", "--from=/state/archive", "--identity-file", "-",
			"--queue=orders", "--into=restored")
		return err
	})
	if got := nodes[0].warren("get", "restored"); !strings.Contains(got, "archived") {
		t.Errorf("got %q", got)
	}
	for _, name := range []string{"warren-0", "warren-archive-0"} {
		for line := range strings.Lines(r.kubectl("logs", name)) {
			if !json.Valid([]byte(line)) {
				t.Errorf("the log of %s has a line that is not JSON: %s", name, line)
			}
		}
	}
}
