//go:build browser

package console

import (
	"encoding/json"
	"net/http"
	"reflect"
	"testing"

	"github.com/go-rod/rod/lib/input"
)

// adminName needs escaping in HTML, in a URL and in a regular expression.
const adminName = markup + "/%2F#?[.*"

// wantJSON fails unless a GET of a path under /api returns JSON that equals want.
func (c *cluster) wantJSON(path, want string) {
	c.t.Helper()
	var got, wanted any
	response := c.api("GET", path, "")
	must(c.t, json.Unmarshal([]byte(response), &got))
	must(c.t, json.Unmarshal([]byte(want), &wanted))
	if !reflect.DeepEqual(got, wanted) {
		c.t.Fatalf("GET %s: got %s, want %s", path, response, want)
	}
}

func (c *cluster) wantMissing(path string) {
	c.t.Helper()
	if status, response := c.try(0, "GET", "/api/"+path, ""); status != http.StatusNotFound {
		c.t.Fatalf("GET %s: status %d, want 404: %s", path, status, response)
	}
}

// wantPassword fails unless a user with a management tag can log in with the password.
func (c *cluster) wantPassword(user, password string) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), "GET", "http://"+c.HTTP()[0]+"/api/whoami", nil)
	must(c.t, err)
	r.SetBasicAuth(user, password)
	got, err := http.DefaultClient.Do(r)
	must(c.t, err)
	must(c.t, got.Body.Close())
	if got.StatusCode != http.StatusOK {
		c.t.Fatalf("logging in as %s with %q: status %d", user, password, got.StatusCode)
	}
}

// refusedAsExisting submits an "Add" form, expects it to be refused, and closes it.
func (b *tab) refusedAsExisting() {
	b.t.Helper()
	b.click("Add")
	b.see("already exists")
	b.submit("Cancel")
}

func (b *tab) fillPasswords(password string) {
	b.t.Helper()
	b.fill("Password", password)
	b.fill("Repeat password", password)
}

func TestAdminUsers(t *testing.T) {
	c := startCluster(t, 1)
	b := c.open(0)
	user := "users/" + segment(adminName)
	patterns := user + "/permissions?columns=vhost,configure,write,read"

	b.visit("#/users")
	b.click("Add user")
	b.fill("Name", adminName)
	b.fillPasswords("first")
	b.click("management")
	b.choose("Access", "Consume only")
	b.choose("Vhost", "/")
	b.submit("Add")
	c.wantJSON(patterns, `[{"vhost":"/","configure":"","write":"","read":".*"}]`)

	b.visit("#/users")
	b.click("Add user")
	b.fill("Name", adminName)
	b.fillPasswords("another")
	b.refusedAsExisting()

	b.click(adminName)
	b.click("Edit limits")
	b.fill("Channels", "0")
	b.submit("Save")
	b.click("Edit tags")
	b.click("monitoring")
	b.fill("Other tags", markup)
	b.submit("Save")
	kept := `{"tags":["management","monitoring",` + quote(markup) + `],"limits":{"max-channels":0}}`
	c.wantJSON(user+"?columns=tags,limits", kept)
	c.wantPassword(adminName, "first")

	b.click("Change password")
	b.fillPasswords("second")
	b.submit("Save")
	c.wantJSON(user+"?columns=tags,limits", kept)
	c.wantPassword(adminName, "second")

	b.click("Add permission")
	b.choose("Vhost", "/")
	b.refusedAsExisting()
	b.click("Edit permission of " + adminName + " in /")
	b.click("Publish only")
	b.fill("Configure", markup)
	b.submit("Save")
	c.wantJSON(patterns, `[{"vhost":"/","configure":`+quote(markup)+`,"write":".*","read":""}]`)

	c.api("PUT", "topic-permissions/%2F/"+segment(adminName), `{"exchange":"other","write":"","read":""}`)
	b.click("Add topic permission")
	b.choose("Vhost", "/")
	b.click("Own keys")
	b.submit("Add")
	b.click("Clear topic permission of " + adminName + " on other in /")
	b.submit("Clear")
	c.wantJSON(user+"/topic-permissions?columns=exchange,write", `[{"exchange":"amq.topic","write":"^{username}\\."}]`)
	b.click("Clear permission of " + adminName + " in /")
	b.submit("Clear")
	c.wantJSON(patterns, `[]`)

	b.click("Delete user")
	b.submit("Delete")
	c.wantMissing(user)
	b.see("Add user")

	// The default user has no hash to send back, and is the only administrator.
	channel := c.channel("app")
	b.visit("#/users/guest")
	b.click("Close connections")
	b.submit("Close connections")
	await(t, "the connection to close", channel.IsClosed)
	b.click("Edit tags")
	b.click("impersonator")
	b.submit("Save")
	c.wantJSON("users/guest?columns=tags", `{"tags":["administrator","impersonator"]}`)

	b.visit("#/users/guest")
	b.click("Edit tags")
	b.click("administrator")
	b.click("Save")
	b.see("lock yourself out", "No other user has the administrator tag")
	b.press(input.Escape)
	b.submit("Cancel")
	b.click("Delete user")
	b.see("lock yourself out")
	b.submit("Cancel")
	c.wantJSON("users/guest?columns=tags", `{"tags":["administrator","impersonator"]}`)

	b.click("Change password")
	b.fillPasswords("own")
	b.submit("Save")
	c.wantPassword("guest", "own")

	b.click("Edit tags")
	b.click("administrator")
	b.click("management")
	b.click("Save")
	b.submit("Give up the tag")
	b.logIn("guest", "own")
	b.visit("#/users")
	b.see("This page needs the administrator tag")
}

func TestAdminViewsOfRestrictedUsers(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "vhosts/closed", `{}`)
	c.api("PUT", "vhost-limits/%2F/max-queues", `{"value":777}`)
	c.api("PUT", "policies/%2F/ttl", `{"pattern":"^a","definition":{"message-ttl":1000}}`)
	c.api("PUT", "operator-policies/%2F/cap", `{"pattern":"^a","definition":{"max-length":5}}`)
	c.api("PUT", "parameters/shovel/%2F/mover", `{"value":{"src-uri":"amqp://","src-queue":"x","dest-uri":"amqp://","dest-queue":"y"}}`)
	c.awaitAPI("shovels", "mover")
	b := c.openLoginForm(0)
	for _, tag := range []string{"management", "policymaker", "monitoring"} {
		c.api("PUT", "users/"+tag, `{"password":"secret","tags":"`+tag+`"}`)
		c.api("PUT", "permissions/%2F/"+tag, `{"configure":"","write":"","read":""}`)
		b.logIn(tag, "secret")
		for _, view := range []struct{ fragment, shown, buttons string }{
			{"#/vhosts", "Unacked", ""},
			{"#/vhosts/%2F", "777", ""},
			{"#/limits", "777", ""},
			{"#/policies", "max-length: 5", "Add policy,Edit,Delete"},
			{"#/shovels", "mover", "Add shovel,Edit,Restart,Delete"},
		} {
			if tag == "management" && view.fragment == "#/shovels" {
				view.shown = "needs the policymaker or monitoring tag"
			}
			if tag != "policymaker" {
				view.buttons = ""
			}
			b.visit(view.fragment)
			b.see(view.shown)
			got := b.eval(`() => [...document.querySelectorAll('main button:not(th *)')].map((e) => e.textContent).join()`)
			if got != view.buttons {
				t.Errorf("%s sees the buttons %q at %s, want %q", tag, got, view.fragment, view.buttons)
			}
		}
		if tag == "monitoring" {
			b.visit("#/vhosts/closed")
			b.see("You need a permission in this vhost", "Default queue type")
			b.visit("#/connections")
			b.see("All vhosts / closed")
			b.visit("#/queues")
			b.see("All vhosts /")
			b.seeNo("closed")
		}
		b.click("Log out")
	}

	for _, tag := range []string{"management", "monitoring"} {
		c.api("DELETE", "permissions/%2F/"+tag, "")
		b.logIn(tag, "secret")
		for _, fragment := range []string{"#/queues", "#/exchanges"} {
			b.visit(fragment)
			b.see("You have no access to any vhost")
			b.seeNo("Declare")
		}
		b.click("Log out")
	}
}
