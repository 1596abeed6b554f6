//go:build browser

package console

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"
)

// leaderOf returns the leader that a node knows.
func (c *cluster) leaderOf(node int) string {
	var status struct{ Leader string }
	_, response := c.try(node, "GET", "/v1/cluster", "")
	must(c.t, json.Unmarshal([]byte(response), &status))
	return status.Leader
}

// restartFirstWith restarts n1 with flags that would keep the cluster from forming.
func (c *cluster) restartFirstWith(flags ...string) {
	must(c.t, c.Kill("n1"))
	process := c.Processes()[0]
	process.Args = append(process.Args, flags...)
	must(c.t, c.Start("n1"))
	c.awaitAPI("overview", "object_totals")
}

func TestOverviewChartsAndReducedPage(t *testing.T) {
	c := startCluster(t, 1)
	c.restartFirstWith("--status-access=login")
	b := c.open(0)
	b.visit("#/")
	b.see("Get started", c.AMQP()[0], "Node n1 started", "Node n1 is the leader")
	b.seeNo("Transfer leadership", "not draining")

	c.api("PUT", "queues/%2F/"+segment(markup), `{"durable":true}`)
	for range 7 {
		c.api("POST", "exchanges/%2F/amq.default/publish",
			`{"routing_key":`+quote(markup)+`,"payload":"x","payload_encoding":"string","properties":{}}`)
	}
	c.awaitAPI("confirm-latency", "p99_seconds")
	c.awaitAPI("overview?lengths_age=5&lengths_incr=5", `"sample":7`)
	b.visit("#/")
	b.see("Ready 7 messages", "Backlog Ready 7 Unacked 0", "Queues that are not draining", markup+" / No consumer 7")
	b.seeNo("Get started", "No recent publish")
	b.eval(`() => document.querySelector('[aria-label=Backlog] [role=img]').focus()`)
	b.press(input.Home)
	b.see("Ready 0 Unacked 0")
	// Home selects the leader's first sample, and not the padding before it.
	var history struct {
		Totals struct {
			Ready struct {
				Since json.Number `json:"sampled_since"`
			} `json:"messages_ready_details"`
		} `json:"queue_totals"`
	}
	must(t, json.Unmarshal([]byte(c.api("GET", "overview?lengths_age=5&lengths_incr=5", "")), &history))
	b.until(`(since) => document.querySelector('[aria-label=Backlog] figcaption small').textContent ===
		new Date(Math.ceil(since / 5000) * 5000).toLocaleTimeString('sv-SE')`, history.Totals.Ready.Since.String())
	b.press(input.Escape)
	b.see("Backlog Ready 7")

	b.click("n1")
	b.see("Node n1", "Role Leader", "Goroutines", c.Servers()[0])
	b.visit("#/nodes/warren@n1")
	b.see("Role Leader")
	b.visit("#/nodes/" + segment(markup))
	b.see(markup, "The cluster has no such node")

	// The tab records any request that this user may not make as an error.
	c.api("PUT", "users/viewer", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/viewer", `{"configure":"","write":"","read":""}`)
	b = c.openLoginForm(0)
	b.logIn("viewer", "secret")
	b.visit("#/")
	b.see("Ready 7 messages", "Message rates Published")
	b.until(`() => !document.querySelector('[aria-label*="Published peaked at 0/s"]')`)
	b.seeNo("Nodes", "Recent events", "Confirm latency")

	expectRetryQueueToWait(c, b)
}

func expectRetryQueueToWait(c *cluster, b *tab) {
	c.api("PUT", "policies/%2F/retry", `{"pattern":"img","definition":{"message-ttl":3600000,"dead-letter-exchange":""}}`)
	c.api("DELETE", "queues/%2F/"+segment(markup)+"/contents", "") // only later messages get the TTL
	for range 7 {
		c.api("POST", "exchanges/%2F/amq.default/publish",
			`{"routing_key":`+quote(markup)+`,"payload":"x","payload_encoding":"string","properties":{}}`)
	}
	b.visit("#/")
	b.see("Ready 7 messages")
	b.seeNo("not draining")
	b.visit("#/queues")
	b.see("Waiting for TTL")
	b.capture("retry-list")
	b.click(markup)
	b.see("7 messages wait to expire and be dead-lettered")
	b.seeNo("Start a consumer")
	b.capture("retry-queue")
}

func TestOverviewExplainsAnAlarm(t *testing.T) {
	c := startCluster(t, 1)
	c.restartFirstWith("--min-disk-free=1000TiB")
	b := c.open(0)
	b.visit("#/")
	b.see("Publishing is blocked: node n1 is low on disk", "n1 Leader Low on disk", "Node n1 blocks publishing")
}

func TestOverviewTransfersLeadershipAndExplainsAnOutage(t *testing.T) {
	c := startCluster(t, 3)
	before := c.leaderOf(0)
	others := slices.DeleteFunc([]string{"n2", "n3"}, func(id string) bool { return id == before })
	b := c.open(0)
	b.expectStatus(503) // a poll may coincide with the change of leader
	b.visit("#/")
	b.click("Transfer leadership")
	b.choose("New leader", others[0])
	b.see(before + " stops leading")
	b.submit("Transfer")
	b.see("The leader changed from "+before+" to "+others[0], others[0]+" Leader none", "Reason: ")
	if got := c.leaderOf(0); got != others[0] {
		t.Errorf("the leader is %s, want %s", got, others[0])
	}

	if got := b.eval(`async () => (await fetch('v1/events', {credentials: 'omit'})).text()`); strings.Contains(got, `"reason"`) {
		t.Errorf("without a login, the events are %s", got)
	}
	expectOneBannerForPauses(c, b)

	victims := []string{"n2", "n3"}
	if c.leaderOf(0) == "n2" { // the leader goes last, so that the term stays
		slices.Reverse(victims)
	}
	for _, id := range victims {
		must(t, c.Kill(id))
	}
	b.see("Node n1 knows no leader")
	must(t, b.page.Reload())
	b.see("a majority is unreachable", "Runbook", "No message figures", "n2 Unreachable", "Node n3 does not answer")
	b.seeNo("Transfer leadership")
	b.eval(`() => { document.querySelector('main details')?.setAttribute('open', ''); scrollTo(0, 9999) }`)
	b.until(`() => /(lost contact with leader n. in term \d+|n1 is no longer the leader) Warning\s+Reason: /.test(document.body.innerText)`)
	b.capture("events")
	b.click("n2")
	b.see("Role Unreachable", "Start the node")
}

// expectOneBannerForPauses stops all nodes for a moment, as a host without a free CPU does.
func expectOneBannerForPauses(c *cluster, b *tab) {
	signalAll := func(s syscall.Signal) {
		for _, p := range c.Processes() {
			must(c.t, p.Signal(s))
		}
	}
	signalAll(syscall.SIGSTOP)
	<-time.After(1500 * time.Millisecond) // the fault's length: three heartbeat timeouts
	signalAll(syscall.SIGCONT)
	b.visit("#/")
	b.see("Paused or starved of CPU in the last minute: node n1 for", "s, node n2 for", "s, node n3 for")
	b.seeNo("SSD")
	b.capture("overview-starved")
	// The exit status also depends on the machine's other checks.
	out, _ := exec.Command(os.Getenv("WARREN_BINARY"), "doctor", "--http", c.HTTP()[0]).CombinedOutput()
	if text := string(out); !strings.Contains(text, "starved of CPU") || strings.Contains(text, "SSD") {
		c.t.Errorf("warren doctor printed:\n%s", text)
	}
}
