//go:build browser

package console

import (
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"
)

var (
	screenshots = flag.String("screenshots", "", "directory for a screenshot of every view in each theme and width")
	history     = flag.Duration("history", 0, "how long traffic runs before the screenshots, to fill the charts")
)

// exampleViews returns a name and a URL for every view, with the objects of runExample.
func (c *cluster) exampleViews() [][2]string {
	first := func(list string) string {
		var items []struct{ Name string }
		must(c.t, json.Unmarshal([]byte(c.api("GET", list+"?search=billing", "")), &items))
		return segment(items[0].Name)
	}
	return [][2]string{
		{"overview", "#/"}, {"node", "#/nodes/" + segment("warren@n1")},
		{"queues", "#/queues"}, {"queue", "#/queues/%2F/emails"}, {"messages", "#/queues/%2F/invoices.dead/messages"},
		{"exchanges", "#/exchanges"}, {"exchange", "#/exchanges/%2F/orders"}, {"bindings", "#/bindings"},
		{"routing", "#/routing?vhost=%2F&exchange=orders&key=order.eu.paid"},
		{"queue-trace", "#/queues/%2F/emails/trace"}, {"exchange-trace", "#/exchanges/%2F/orders/trace"},
		{"connections", "#/connections"}, {"connection", "#/connections/" + first("connections")},
		{"channels", "#/channels"}, {"channel", "#/channels/" + first("channels")}, {"consumers", "#/consumers"},
		{"trash", "#/trash"}, {"trash-entry", "#/trash/%2F/1"},
		{"mqtt", "#/mqtt"}, {"federation", "#/federation"},
		{"users", "#/users"}, {"user", "#/users/billing"}, {"vhosts", "#/vhosts"}, {"vhost", "#/vhosts/%2F"},
		{"policies", "#/policies"}, {"limits", "#/limits"}, {"shovels", "#/shovels"}, {"definitions", "#/definitions"},
	}
}

// findDefects lists what is wrong with any view: an error state, a page wider than the window, a
// value that was not formatted, and controls that a screen reader cannot name.
const findDefects = `() => {
	const unnamed = (e) => !(e.ariaLabel || e.labels?.length || e.matches('button, a') && e.textContent.trim());
	return [
		document.querySelector('.state.error')?.innerText,
		document.documentElement.scrollWidth > innerWidth && 'the page scrolls sideways',
		document.querySelectorAll('h1').length !== 1 && 'the page needs one h1',
		document.body.innerText.match(/undefined|NaN|\[object /)?.[0],
		...[...document.querySelectorAll('button, a, input, select, textarea')].filter(unnamed).map((e) => e.outerHTML),
	].filter(Boolean).join('; ');
}`

const findUnvisitedRoutes = `async (fragments) => {
	const { routes, findRoute } = await import('./console/routes.js');
	const visited = fragments.split(' ').map((fragment) => findRoute(fragment.split('?')[0]).route);
	return routes.filter((route) => !visited.includes(route)).map((route) => route.pattern).join(' ');
}`

func TestEveryViewInBothThemesAndWidths(t *testing.T) {
	c := startCluster(t, 3)
	c.purgeIntoTrash(t, "refunds", 20)
	c.runExample()
	t.Parallel() // later tests run while the mailer gets stuck
	<-time.After(*history)
	b := c.open(0)
	var fragments []string
	for _, view := range c.exampleViews() {
		fragments = append(fragments, view[1])
		for _, size := range [][2]int{{1280, 900}, {375, 760}} {
			b.resize(size[0], size[1])
			b.visit(view[1])
			if defects := b.eval(findDefects); defects != "" {
				t.Errorf("%s at %d px: %s", view[1], size[0], defects)
			}
			for _, theme := range []string{"light", "dark"} {
				b.eval(`(theme) => { document.documentElement.dataset.theme = theme }`, theme)
				if *screenshots != "" {
					b.saveImage(filepath.Join(*screenshots, fmt.Sprintf("%s-%s-%d.png", view[0], theme, size[0])), true)
				}
			}
		}
	}
	if missing := b.eval(findUnvisitedRoutes, strings.Join(fragments, " ")); missing != "" {
		t.Errorf("exampleViews lacks %s", missing)
	}
	closeStuckMailer(c, b)                  // last, because a consumer counts as stuck only after 30 s
	must(t, b.page.Navigate("about:blank")) // its node may be the leader
	expectChartsToSurviveAFailover(c)
}

// expectChartsToSurviveAFailover checks a view that stays open, and an overview that is opened later.
func expectChartsToSurviveAFailover(c *cluster) {
	follower := c.firstFollower()
	b := c.open(follower)
	b.expectStatus(503)
	b.visit("#/queues/%2F/audit")
	const backlog = `document.querySelector('[aria-label=Backlog] .chart-legend strong').textContent`
	// The queue only grows, so its oldest value identifies the oldest point.
	selectOldest := func(title string) {
		b.until(`(title) => {
			const plot = document.querySelector('[aria-label="' + title + '"] [role=img]');
			plot?.focus();
			return !!plot;
		}`, title)
		b.press(input.Home)
	}
	selectOldest("Backlog")
	oldest := b.eval(`() => ` + backlog)
	failed := b.eval(`() => String(Date.now())`)
	must(c.t, c.Kill(c.leaderOf(follower)))
	b.see("Replicas online 2 of 3")
	selectOldest("Backlog")
	b.until(`(oldest) => oldest === `+backlog, oldest)
	b.capture("queue-after-failover")

	b = c.open(follower)
	b.expectStatus(503)
	for _, title := range []string{"Message rates", "Backlog", "Confirm latency"} {
		selectOldest(title)
		b.until(`(failed) => {
			const shown = document.activeElement.closest('figure').querySelector('small').textContent;
			const earlier = (_, i) => new Date(failed - 10000 - i * 1000).toLocaleTimeString('sv-SE');
			return Array.from({length: 600}, earlier).includes(shown);
		}`, failed)
	}
	b.press(input.Escape)
	b.capture("overview-after-failover")
}

func closeStuckMailer(c *cluster, b *tab) {
	c.awaitAPI("queues/%2F/emails", "stuck_consumers")
	b.visit("#/queues/%2F/emails")
	b.until(`() => /Stuck: mailer at 127[.\d]+:\d+ has held a message for [.\d]+ (s|min)/.test(document.body.innerText)`)
	b.seeNo("at least 30 s")
	b.capture("stuck-consumer")
	b.click("Close connection mailer")
	b.see("Close the connection mailer of user guest")
	b.submit("Close")
	b.see("the queue has no consumer")
}

// A request that the server refuses is an error in the browser's log, so this shows that no view
// asks for more than its user may see.
func TestMenuOffersOnlyWhatEachTagAllows(t *testing.T) {
	c := startCluster(t, 1)
	c.restartFirstWith("--status-access=login")
	c.runExample()
	b := c.openLoginForm(0)
	const messaging, clients = "#/ #/queues #/exchanges #/bindings #/routing ", "#/connections #/channels #/consumers #/mqtt "
	const common = messaging + clients
	for tag, menu := range map[string]string{
		"management":    common + "#/vhosts #/policies #/limits",
		"monitoring":    common + "#/vhosts #/policies #/limits #/shovels #/federation",
		"policymaker":   common + "#/vhosts #/policies #/limits #/shovels #/federation",
		"administrator": messaging + "#/trash " + clients + "#/users #/vhosts #/policies #/limits #/shovels #/federation #/definitions",
	} {
		c.api("PUT", "users/"+tag, fmt.Sprintf(`{"password_hash":%q,"tags":%q}`, exampleHash, tag))
		c.api("PUT", "permissions/%2F/"+tag, `{"configure":"","write":"","read":""}`)
		b.logIn(tag, examplePassword)
		if got := b.eval(`() => [...document.querySelectorAll('.sidebar nav a')].map((a) => a.hash).join(' ')`); got != menu {
			t.Errorf("%s has the menu %s, want %s", tag, got, menu)
		}
		details := []string{"#/queues/%2F/emails", "#/queues/%2F/emails/messages", "#/exchanges/%2F/orders", "#/vhosts/%2F"}
		for _, fragment := range append(details, strings.Fields(menu)...) {
			b.visit(fragment)
			if defects := b.eval(findDefects); defects != "" {
				t.Errorf("%s at %s: %s", tag, fragment, defects)
			}
		}
		b.click("Log out")
	}
}
