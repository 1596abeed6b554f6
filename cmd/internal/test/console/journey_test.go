//go:build browser

package console

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/go-rod/rod/lib/input"
)

// The names contain markup, and every call of see checks that it has stayed text.
const (
	journeyExchange = "orders" + markup
	journeyQueue    = "work" + markup
	journeyDead     = "dead" + markup
	journeyUser     = "ann" + markup
	journeyBody     = `<script>alert(1)</script>` + markup
)

// TestJourney uses the console of a follower, from the first login to the loss of the leader.
func TestJourney(t *testing.T) {
	c := startCluster(t, 3)
	follower := c.firstFollower()
	b := c.open(follower)
	b.see("Follower", "Transfer leadership")

	declareAndBind(b)
	publishAndBrowse(b)
	rejectAndRedrive(c, b)
	restrictUser(b, c.openLoginForm(follower))

	b.visit("#/")
	old := c.leaderOf(follower)
	b.expectStatus(503) // a poll may fall into the election
	must(t, c.Kill(old))
	var elected string
	await(t, "a new leader", func() bool {
		elected = c.leaderOf(follower)
		return elected != "" && elected != old
	})
	b.see(elected+" Leader", old+" Unreachable", fmt.Sprintf("Node %s does not answer", old))
	b.visit(messagesView(journeyQueue))
	b.see(journeyBody)
}

func declareAndBind(b *tab) {
	b.click("Exchanges")
	b.click("Declare exchange")
	b.fill("Name", journeyExchange)
	b.choose("Vhost", "/")
	b.choose("Type", "topic")
	b.submit("Declare")

	for _, queue := range []string{journeyDead, journeyQueue} {
		b.visit("#/queues")
		b.click("Declare queue")
		b.fill("Name", queue)
		b.choose("Vhost", "/")
		if queue == journeyQueue {
			b.click("Dead-letter exchange") // empty, for the default exchange
			b.click("Dead-letter routing key")
			b.fill("Value", journeyDead)
		}
		b.submit("Declare")
	}

	b.visit("#/queues/%2F/" + segment(journeyQueue))
	b.click("Add binding")
	b.fill("From exchange", journeyExchange)
	b.fill("Routing key", "order.#")
	b.submit("Bind")
	b.see(journeyExchange, "order.#")
}

func publishAndBrowse(b *tab) {
	b.visit("#/exchanges/%2F/" + segment(journeyExchange))
	b.click("Publish message")
	b.fill("Routing key", "order.new")
	b.click("Add entry")
	b.fill("Key", "header"+markup)
	b.fill("Value", "value"+markup)
	b.fill("Body", journeyBody)
	b.click("Publish")
	b.see("The message was routed")
	b.submit("Close")

	b.visit("#/queues/%2F/" + segment(journeyQueue))
	b.see("the queue has no consumer")
	b.click("Messages")
	b.click("Open message #1")
	b.see(journeyBody, "header"+markup, strconv.Quote("value"+markup))
	b.submit("Close")
}

func rejectAndRedrive(c *cluster, b *tab) {
	channel := c.channel("worker")
	message, found, err := channel.Get(journeyQueue, false)
	if err != nil || !found || message.Redelivered || string(message.Body) != journeyBody {
		c.t.Fatalf("after browsing, a get returned %+v, %t, %v", message, found, err)
	}
	must(c.t, message.Reject(false))
	c.awaitAPI("queues/%2F/"+segment(journeyDead)+"/messages", "x-death")

	b.visit("#/queues/%2F/" + segment(journeyQueue))
	b.see("Dead-letters to " + journeyDead)
	b.seeNo("Redrive", "Holds dead letters")
	b.click(journeyDead)
	b.see("Holds dead letters", "Redrive", "the oldest is a dead letter")
	b.seeNo("Start a consumer")
	b.capture("dead-letter-queue")

	b.visit(messagesView(journeyDead))
	b.click("Open message #1")
	b.see("Death history", journeyQueue+" Rejected")
	b.submit("Close")
	b.click("Redrive")
	b.see("1 message would be redriven")
	expectMessages := func(queue string, n int) {
		c.awaitAPI("queues/%2F/"+segment(queue)+"?columns=messages", fmt.Sprintf(`{"messages":%d}`, n))
	}
	expectMessages(journeyDead, 1)
	b.click("Redrive 1 message")
	b.see("1 message redriven")
	b.submit("Close")
	expectMessages(journeyDead, 0)
	expectMessages(journeyQueue, 1)
	b.visit(messagesView(journeyQueue))
	b.see(journeyBody)
	b.seeNo("Redrive")
}

// restrictUser creates a user who may only read, and then takes that away while it is logged in.
func restrictUser(admin, user *tab) {
	admin.visit("#/users")
	admin.click("Add user")
	admin.fill("Name", journeyUser)
	admin.fillPasswords("secret")
	admin.click("management")
	admin.choose("Access", "Consume only")
	admin.choose("Vhost", "/")
	admin.submit("Add")

	user.logIn(journeyUser, "secret")
	user.visit(messagesView(journeyQueue))
	user.see(journeyBody)
	user.seeNo("Publish message", "Users", "Definitions")

	admin.visit("#/users/" + segment(journeyUser))
	admin.click("Edit permission of " + journeyUser + " in /")
	admin.fill("Read", "^dead")
	admin.submit("Save")
	user.visit(messagesView(journeyQueue))
	user.see("You may not read these messages")
	user.seeNo(journeyBody)

	admin.click("Clear permission of " + journeyUser + " in /")
	admin.submit("Clear")
	user.visit("#/queues")
	user.see("You have no access to any vhost")
	user.click("Log out")
	user.see("User name")
}

func TestListByKeyboard(t *testing.T) {
	c := startCluster(t, 1)
	for i := range 60 {
		c.api("PUT", fmt.Sprintf("queues/%%2F/q%02d", i), "")
	}
	b := c.open(0)
	b.visit("#/queues")
	b.see("1–50 of 60")
	must(t, b.control("button", "Next").Focus())
	b.press(input.Enter)
	b.see("51–60 of 60")

	b.press(input.Slash, input.KeyQ, input.Digit4)
	b.see("1–10 of 10 (60 in all)")
	must(t, b.page.Reload())
	b.see("q40", "1–10 of 10")

	// An update keeps the focus, and so does a dialog that is dismissed.
	focused := `(text) => document.activeElement.textContent === text`
	must(t, b.control("a", "q45").Focus())
	c.api("DELETE", "queues/%2F/q40", "")
	b.see("1–9 of 9")
	b.until(focused, "q45")
	b.press(input.Enter)
	must(t, b.control("button", "Purge").Focus())
	b.press(input.Enter)
	b.until(focused, "Cancel")
	b.press(input.Escape)
	b.until(focused, "Purge")
}

func TestListKeepsItsDataWhileTheNodeIsDown(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	b := c.open(0)
	b.visit("#/queues")
	b.expectError("net::ERR_")
	b.expectStatus(503)
	must(t, c.Kill("n1"))
	b.see("Showing data from", "This node does not answer", "orders")
	must(t, c.Start("n1"))
	b.seeNo("Showing data from")
	b.see("orders", "Log out")
}
