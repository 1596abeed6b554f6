//go:build kubernetes && linux

package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// importRabbitMQImage carries out the last stage of the Dockerfile, without a container engine.
func importRabbitMQImage(t *testing.T) {
	root, dir := t.TempDir()+"/root", repository+"/deploy/rabbitmq/"
	run(t, "install", "-d", root)
	run(t, "tar", "-C", root, "-xf", proctest.Env(t, "BASE_IMAGE"), "--exclude", "./dev/*")
	run(t, "install", proctest.Binary(t), dir+"docker-entrypoint.sh", root+"/usr/local/bin")
	run(t, "chroot", root, "sh", "-ec", run(t, "sed", "-n", "/^RUN groupadd/,/done$/ { s/^RUN //; p }", dir+"Dockerfile"))
	run(t, "tar", "-C", root, "-cf", root+".tar", ".")
	run(t, "import-image", "warren-rabbitmq:test", root+".tar", `{"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["rabbitmq-server"],
		"Env": ["HOME=/var/lib/rabbitmq", "PATH=/usr/local/bin:/usr/bin:/bin"]}`)
}

func TestRabbitMQStatefulSetGrowsAndRolls(t *testing.T) {
	t.Parallel()
	importRabbitMQImage(t)
	manifests, err := os.ReadFile("testdata/rabbitmq-cluster/statefulset.yaml")
	check(t, err)
	n, app := newNamespace(t, "rabbitmq", "restricted"), &application{t: t, user: "app", password: "secret"}
	scale := func(replicas int) []pod {
		_, err := n.tryKubectl(strings.ReplaceAll(string(manifests), "REPLICAS", fmt.Sprint(replicas)), "apply", "-f", "-")
		check(t, err)
		pods, _ := n.rollOutSet("mq")
		app.publish(n.endpoints("mq", 5672))
		return pods
	}
	first := scale(1)[0]
	pods := scale(3)
	if pods[0].Metadata.UID != first.Metadata.UID {
		t.Fatal("the first pod was restarted")
	}
	const members = "Running Nodes\n\nrabbit@mq-0.mq-nodes.rabbitmq\nrabbit@mq-1.mq-nodes.rabbitmq\nrabbit@mq-2.mq-nodes.rabbitmq\n\n"
	for _, p := range pods {
		eventually(t, func() error {
			out, err := p.exec("", "rabbitmqctl", "cluster_status")
			if err == nil && !strings.Contains(out, members) {
				err = fmt.Errorf("%s lacks members:\n%s", p.Metadata.Name, out)
			}
			return err
		})
	}

	t.Log("the pods are replaced in turn")
	n.kubectl("rollout", "restart", "statefulset/mq")
	if _, leastReady := n.rollOutSet("mq"); leastReady < 2 {
		t.Errorf("only %d pods were ready at one time", leastReady)
	}
	app.publish(n.endpoints("mq", 5672))

	t.Log("the first pod loses its volume")
	n.kubectl("delete", "pvc", "data-mq-0", "--wait=false")
	n.kubectl("delete", "pod", "mq-0")
	pods, _ = n.rollOutSet("mq")
	app.expectNothingLost(pods[0].Status.PodIP + ":5672")
}
