package server_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func TestEmptyNodesWaitForEveryListedAddress(t *testing.T) {
	t.Parallel()
	nodes := loopbackCluster(t, 4)
	for i := range nodes {
		nodes[i].Cluster.BootstrapExpect = 2
	}
	empty, members := nodes[:2], nodes[2:]
	for i := range members {
		members[i].Cluster.Join = members[i].Cluster.Join[2:]
	}
	runOnce(t, members...)

	var log nodetest.Log
	log.Capture(&empty[0])
	first, _ := runNode(t, empty[0])
	second, _ := runNode(t, empty[1])
	silent := fmt.Sprintf(`here="n1 n2" expected=2 no_answer_from=%s`, strings.Join(members[0].Cluster.Join, ","))
	awaitNoError(t, func() error {
		if first.Node().ClusterID() != "" {
			t.Fatal("the empty nodes formed a second cluster")
		} else if !strings.Contains(log.String(), silent) {
			return errors.New("the log does not name the silent addresses:\n" + log.String())
		}
		return nil
	})

	all := []*server.Server{first, second}
	for _, c := range members {
		s, _ := runNode(t, c)
		all = append(all, s)
	}
	awaitNodesReady(t, all...)
	if got, want := first.Node().ClusterID(), all[2].Node().ClusterID(); got != want {
		t.Errorf("the new node is in the cluster %s, want %s", got, want)
	}
}

func TestMoreListedNodesThanExpectedFormOneCluster(t *testing.T) {
	t.Parallel()
	var all []*server.Server
	for _, c := range loopbackCluster(t, 3) {
		c.Cluster.BootstrapExpect = 2
		s, _ := runNode(t, c)
		all = append(all, s)
	}
	awaitNodesReady(t, all...)
	if got := len(all[2].Node().Voters()); got != 3 {
		t.Errorf("got %d voters, want 3", got)
	}
}

func TestNodeOfAnotherClusterIsACriticalProblem(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := webtest.Start(t)
		c.AwaitFeatureLevel()
		stray := c.Add(nodetest.WithHTTP, func(c *server.Config) { c.Cluster.BootstrapExpect = 1 })
		for n, others := range map[*nodetest.Node]string{c.Nodes[0]: "n4", stray: "n1, n2, n3"} {
			want := regexp.MustCompile(`"critical",\s*"summary": "listed nodes belong to another cluster: ` + others + `"`)
			var got string
			if !nodetest.Poll(func() bool {
				got = c.Client("127.0.0.1", n).Must("GET", "/v1/problems", "").Body
				return want.MatchString(got)
			}) {
				t.Errorf("%s does not report %s as a critical problem: %s", n.ID, others, got)
			}
		}
	})
}
