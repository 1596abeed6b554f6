//go:build browser

package console

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-rod/rod/lib/proto"
)

func TestAdminVhostsAndLimits(t *testing.T) {
	c := startCluster(t, 1)
	b := c.open(0)
	vhost := "vhosts/" + segment(adminName)
	limits := "vhost-limits/" + segment(adminName) + "?columns=value"

	b.visit("#/vhosts")
	b.click("Add vhost")
	b.fill("Name", adminName)
	b.fill("Tags", "a, b")
	b.choose("Default queue type", "quorum")
	b.choose("The header x-delay acts", "on delayed exchanges only")
	b.submit("Add")
	b.click("Protect from deletion")
	b.submit("Protect")
	b.click("Edit settings")
	b.fill("Description", markup)
	b.submit("Save")
	b.seeNo("Delete vhost")

	b.visit("#/vhosts")
	b.see(markup, "protected")
	b.click("Add vhost")
	b.fill("Name", adminName)
	b.refusedAsExisting()
	c.wantJSON(vhost+"?columns=description,tags,default_queue_type,delay_header,protected_from_deletion",
		`{"description":`+quote(markup)+`,"tags":["a","b"],"default_queue_type":"quorum",
		"delay_header":"delayed-exchanges","protected_from_deletion":true}`)

	// The API shows a vhost without a default type as classic. Saving must not make it so.
	b.visit("#/vhosts/%2F")
	b.click("Edit settings")
	b.submit("Save")
	c.api("PUT", "queues/%2F/untyped", `{"durable":true,"arguments":{"x-delivery-limit":3}}`)

	b.visit("#/limits")
	b.click("Set vhost limits")
	b.choose("Vhost", adminName)
	b.fill("Queues", "10")
	b.fill("Connections", "20")
	b.submit("Save")
	b.click("Edit limits of " + adminName)
	b.fill("Queues", "")
	b.fill("Message bytes", "2048")
	b.submit("Save")
	c.wantJSON(limits, `[{"value":{"max-connections":20,"max-bytes":2048}}]`)
	b.see("2 KiB")
	b.click("Clear limits of " + adminName)
	b.submit("Clear")
	c.wantJSON(limits, `[]`)

	c.api("PUT", "users/app", `{"tags":""}`)
	c.api("PUT", "queues/"+segment(adminName)+"/q", `{"durable":true}`)
	b.visit("#/" + vhost)
	b.click("Add permission")
	b.fill("User", "nobody")
	b.click("Add")
	b.see("There is no user “nobody”")
	b.fill("User", "app")
	b.submit("Add")
	c.wantJSON("users/app/permissions?columns=vhost,read", `[{"vhost":`+quote(adminName)+`,"read":".*"}]`)

	b.click("Remove protection")
	b.submit("Remove protection")
	b.click("Delete vhost")
	b.see("This deletes 1 queue and 0 messages")
	b.click("Delete")
	b.see("The name does not match")
	b.fill("Type the name to confirm", adminName)
	b.submit("Delete")
	c.wantMissing(vhost)
	b.see("Add vhost")
}

func TestAdminPoliciesAndShovels(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	c.api("PUT", "queues/%2F/ORDERS", `{"durable":true}`)
	b := c.open(0)

	b.visit("#/policies")
	for _, kind := range [][2]string{{"policy", "policies"}, {"operator policy", "operator-policies"}} {
		noun, policy := kind[0], kind[1]+"/%2F/"+segment(adminName)
		fillPolicy := func() {
			b.click("Add " + noun)
			b.fill("Name", adminName)
			b.choose("Vhost", "/")
			b.fill("Pattern", "^orders")
			b.click("Max length")
			b.fill("Value", "9007199254740993")
		}
		fillPolicy()
		b.click("Add")
		b.see("also to messages that are already queued", "The pattern matches 1 queue now")
		c.wantMissing(policy)
		b.submit("Apply " + noun)
		fillPolicy()
		b.refusedAsExisting()

		b.click("Edit " + noun + " " + adminName + " in /")
		b.click("Add entry")
		b.fill("Key", "ha-mode")
		b.fill("Value", markup)
		b.click("Save")
		b.submit("Apply " + noun)
		b.see("ha-mode has no effect", "ha-mode: "+markup)
		c.awaitAPI(policy, `"max-length":9007199254740993`)

		b.click("Delete " + noun + " " + adminName + " in /")
		b.submit("Delete")
		c.wantMissing(policy)
		b.seeNo("ha-mode")
	}

	const password = "pw-of-mover"
	c.api("PUT", "users/mover", `{"password":"`+password+`","tags":""}`)
	c.api("PUT", "permissions/%2F/mover", `{"configure":".*","write":".*","read":".*"}`)
	shovel, row := "shovels/vhost/%2F/"+segment(adminName), " shovel "+adminName+" in /"
	b.visit("#/shovels")
	fillShovel := func() {
		b.click("Add shovel")
		b.fill("Name", adminName)
		b.choose("Vhost", "/")
		b.fill("Source URI", "amqp://mover:"+password+"@"+c.AMQP()[0])
		b.fill("Source name", "orders")
		b.fill("Destination name", markup)
	}
	fillShovel()
	b.submit("Add")
	c.awaitAPI(shovel, `"state":"running"`)
	fillShovel()
	b.refusedAsExisting()
	b.visit("#/shovels")
	b.see("Running", "queue "+markup)
	b.seeNo(password)

	b.click("Edit" + row)
	b.fill("Source URI", "amqp://mover:********@"+c.AMQP()[0]+"?heartbeat=5")
	b.click("Save")
	b.see("type the password again")
	b.submit("Cancel")
	b.click("Edit" + row)
	b.fill("Source name", "ORDERS")
	b.choose("Destination type", "exchange")
	b.fill("Destination name", "amq.fanout")
	b.submit("Save")
	c.wantJSON("parameters/shovel/%2F?columns=value&hide_passwords=true", `[{"value":{"src-uri":"amqp://mover:********@`+c.AMQP()[0]+
		`","src-queue":"ORDERS","dest-uri":"amqp://","dest-exchange":"amq.fanout"}}]`)
	if export := c.api("GET", "definitions", ""); !strings.Contains(export, "mover:"+password+"@") {
		t.Errorf("the edit lost the shovel's password: %s", export)
	}
	b.click("Restart" + row)
	b.submit("Restart")
	b.click("Delete" + row)
	b.submit("Delete")
	c.wantJSON("parameters/shovel", `[]`)
}

func TestAdminDefinitions(t *testing.T) {
	c := startCluster(t, 1)
	b := c.open(0)
	dir := t.TempDir()
	check := func(name, content string) {
		file := filepath.Join(dir, name)
		must(t, os.WriteFile(file, []byte(content), 0o600))
		must(t, b.control("input", "File").SetFiles([]string{file}))
		b.click("Check file")
	}

	b.visit("#/definitions")
	check("good.json", "\uFEFF"+`{"vhosts":[{"name":"shop"}],"queues":[
		{"vhost":"shop","name":"big","arguments":{"x-max-length":9007199254740993}},
		{"vhost":"shop","name":`+quote(markup)+`,"exclusive":true}]}`)
	b.see("Skipped entries", markup)
	c.wantMissing("vhosts/shop")
	b.submit("Import")
	b.see("Imported good.json", markup)
	c.awaitAPI("queues/shop/big", `"x-max-length":9007199254740993`)

	c.api("POST", "exchanges/shop/amq.default/publish", `{"routing_key":"big","payload":"a","payload_encoding":"string","properties":{}}`)
	b.visit("#/definitions")
	check("limit.json", `{"policies":[{"vhost":"shop","name":"none","pattern":"big","definition":{"max-length":0}}]}`)
	b.see(`This moves 1 message from queue "big" to the trash.`)
	b.submit("Import")

	b.visit("#/definitions")
	for choice, path := range map[string]string{"The whole cluster": "definitions", "shop": "definitions/shop"} {
		downloads := t.TempDir()
		must(t, proto.BrowserSetDownloadBehavior{Behavior: proto.BrowserSetDownloadBehaviorBehaviorAllow,
			BrowserContextID: b.page.Browser().BrowserContextID, DownloadPath: downloads}.Call(browser))
		b.choose("Export from", choice)
		b.click("Download")
		want := c.api("GET", path, "")
		await(t, "a download that equals "+want, func() bool {
			files, _ := filepath.Glob(filepath.Join(downloads, "warren-*.json")) // the pattern is valid
			got, _ := os.ReadFile(strings.Join(files, ""))                       // missing until it is complete
			return string(got) == want
		})
	}

	b.expectStatus(400)
	check("bad.json", "{\n\"queues\":[{\"vhost\":\"nowhere\",\"name\":\"q\"}]}")
	b.see("nothing was imported", "line 2")
}
