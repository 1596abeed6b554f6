package rabbitctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	// electionTimeout is how long a command waits for a member that is not ready, as during a leader change.
	electionTimeout = 5 * time.Second
	// retryInterval is the pause of commands that ask the other members in each attempt.
	retryInterval = 250 * time.Millisecond
)

func clusterCommands() []command {
	post := func(path string) func(*call) error { return func(c *call) error { return c.post(path) } }
	return []command{
		{"cluster_status", "Cluster status of node {node} ...", loadedNode, (*call).clusterStatus},
		{"await_online_nodes COUNT", "Waiting for {0} nodes ...", noNode, (*call).awaitOnlineNodes},
		{"forget_cluster_node NAME", "Removing node {0} from the cluster", loadedNode, (*call).forget},
		{"join_cluster [--disc] [--ram] NAME", "Clustering node {node} with {0}", noNode, (*call).join},
		{"change_cluster_node_type TYPE", "", anyNode, func(c *call) error { return c.report("Every node keeps its data on disk") }},
		{"drain", "Will put node {node} into maintenance mode. The node will no longer serve any client traffic!", loadedNode,
			post(adminsocket.DrainPath)},
		{"revive", "Will put node {node} back into regular operating mode.", loadedNode, post(adminsocket.RevivePath)},
		{"rebalance [all|quorum|classic|stream] [--vhost-pattern=PATTERN] [--queue-pattern=PATTERN]", "", readyNode, nothingToMove},
		{"post_upgrade", "", readyNode, nothingToMove},
		{"grow NAME all|even [--vhost-pattern=PATTERN] [--queue-pattern=PATTERN] [--membership=TYPE] [--errors-only]", "", readyNode,
			func(c *call) error { return c.addReplicas(c.args[0]) }},
		{"add_member QUEUE NAME [--membership=TYPE]", "", readyNode, func(c *call) error { return c.addReplicas(c.args[1]) }},
		{"shrink NAME [--errors-only]", "", readyNode, nothingToMove},
		{"delete_member QUEUE NAME", "", readyNode, nothingToMove},
	}
}

func nothingToMove(c *call) error {
	return c.report("Every node has every queue, so nothing needs to move")
}

// addReplicas succeeds if a node is a member, because it then has every queue.
func (c *call) addReplicas(name string) error {
	members, err := c.members()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m survey) bool { return strings.EqualFold(m.name, name) }) {
		return errors.New("the node " + name + " is not in the cluster; see cluster_status")
	}
	return nothingToMove(c)
}

// join waits for the process, which must learn of the command even if a script ignores its status.
func (c *call) join() error {
	err := c.reach()
	for end := time.Now().Add(launchTimeout); errors.Is(err, errDown) && time.Now().Before(end) && poll.Sleep(c.ctx, pollInterval); {
		err = c.reach()
	}
	if err != nil {
		return err
	}
	if rabbitconf.IsNode(c.args[0], c.node.Name) {
		return errors.New("cannot cluster node with itself: " + c.node.Name)
	}
	err = c.api.Do(c.ctx, http.MethodPost, adminsocket.JoinPath, c.args[0], nil)
	if adminapi.Status(err) == http.StatusPreconditionFailed {
		return failure{exitUsage, err.Error()}
	}
	return err
}

// awaitElection gives a member of a cluster some time to become ready.
func (c *call) awaitElection() error {
	for end := time.Now().Add(electionTimeout); c.node.Clustered && c.node.NotReady != "" && !c.node.Stopped; {
		if time.Now().After(end) || !poll.Sleep(c.ctx, pollInterval) {
			break
		}
		if err := c.reach(); err != nil {
			return err
		}
	}
	return nil
}

// retry calls check until it returns nil or a failure. At the timeout, it reports check's last error.
func (c *call) retry(check func() error) error {
	for last := context.DeadlineExceeded; ; {
		err := check()
		if _, final := errors.AsType[failure](err); err == nil || final {
			return err
		} else if c.ctx.Err() == nil {
			last = err
		}
		poll.Sleep(c.ctx, retryInterval)
		if err := c.reach(); c.ctx.Err() != nil {
			return failure{exitTimeout, "the operation timed out: " + last.Error()}
		} else if err != nil {
			return err
		}
	}
}

func (c *call) awaitOnlineNodes() error {
	want, err := strconv.ParseUint(c.args[0], 10, 16)
	if err != nil {
		return failure{exitUsage, "the number of nodes must be a whole number"}
	}
	if err := c.await(); err != nil {
		return err
	}
	if want > 1 && !c.node.Clustered {
		return failure{exitUsage, "this is a single node; list the others in cluster_formation.classic_config.nodes"}
	}
	return c.retry(func() error {
		members, err := c.members()
		if online := slices.DeleteFunc(members, func(s survey) bool { return !s.running() }); err == nil && len(online) < int(want) {
			err = fmt.Errorf("%d of %d nodes are online", len(online), want)
		}
		return err
	})
}

func (c *call) forget() error {
	err := c.api.Do(c.ctx, http.MethodPost, adminsocket.ForgetPath, c.args[0], nil)
	if adminapi.Status(err) == http.StatusConflict {
		return errors.New(strings.TrimSuffix(err.Error(), ", or add ?force=true"))
	}
	return err
}

func (c *call) clusterStatus() error {
	members, err := c.members()
	if err != nil || len(members) == 0 {
		return cmp.Or(err, errNoState)
	}
	all, running, alarms := []string{}, []string{}, []alarm{}
	listeners, versions, maintenance := object{}, object{}, object{}
	var listenerLines, versionLines, maintenanceLines []string
	for _, m := range members {
		if all = append(all, m.name); !m.running() {
			continue
		}
		applications, _ := parseJSON[[]object](m.node.text("applications")) // every running node reports one
		version, state := append(applications, object{})[0].text("version"), "not under maintenance"
		if m.drained() {
			state = "marked for maintenance"
		}
		running, alarms = append(running, m.name), append(alarms, m.alarms...)
		listeners[m.name], maintenance[m.name] = encode(m.listeners), encode(state)
		versions[m.name] = encode(object{"rabbitmq_name": encode("Warren"), "rabbitmq_version": m.node["rabbitmq_version"]})
		versionLines = append(versionLines, m.name+": Warren "+version)
		maintenanceLines = append(maintenanceLines, "Node: "+m.name+", status: "+state)
		for _, l := range m.listeners {
			listenerLines = append(listenerLines, "Node: "+m.name+", "+l.String())
		}
	}
	if c.isJSON() {
		c.printJSON(object{"cluster_name": encode(c.node.State.ClusterName), "disk_nodes": encode(all), "ram_nodes": encode([]string{}),
			"running_nodes": encode(running), "alarms": encode(alarms), "partitions": encode(object{}),
			"listeners": encode(listeners), "versions": encode(versions), "maintenance_status": encode(maintenance)})
		return nil
	}
	c.printSections("Basics", "Cluster name: "+clean(c.node.State.ClusterName), "Disk Nodes", lines("", all),
		"Running Nodes", lines("", running), "Versions", lines("", versionLines), "Maintenance status", lines("", maintenanceLines),
		"Alarms", lines("", alarms), "Network Partitions", "(none)", "Listeners", lines("", listenerLines))
	return nil
}
