package mqtt_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/mqtt"
)

// alarmTime is long enough for every node to learn that an alarm has begun or ended.
const alarmTime = 3 * time.Second

func (c *cluster) setAlarm(on bool) {
	c.memory.Store(0)
	if on {
		c.memory.Store(2 * memoryLimit)
	}
	pass(alarmTime)
	c.equal(c.Leader().Broker().Blocked(), on)
}

func TestRetainedMessagesFollowAnAlarm(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		c.connect("p", clean).retain("r/a", "a").retain("r/b", "b").receive()
		c.setAlarm(true)
		s := c.connect("s", clean)
		for range 3 { // the messages are still sent once
			s.subscribe("r/+", 1)
		}
		pass(10 * time.Second)
		s.expect("")
		c.equal(c.Leader().Machine().Totals().Messages, 0)
		c.setAlarm(false)
		s.expect("r/a=a q1 2 retained, r/b=b q1 3 retained").answer(mqtt.Puback, 2, 3)
		c.setAlarm(true)
		c.setAlarm(false)
		pass(10 * time.Second)
		s.expect("")
	})
}

func TestPostponedMessagesFollowTheSubscription(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect("p").retain("left", "m").retain("again", "m").retain("changed", "m").receive()
		c.setAlarm(true)
		s := c.connect("s").subscribe("left", 0).subscribe("again", 0)
		s.unsubscribe("left").unsubscribe("again").expect("UNSUBACK 9 0x0, UNSUBACK 9 0x0")
		s.request(mqtt.Filter{Text: "again", RetainHandling: 2}).expect("SUBACK 9 0x0")
		s.request(mqtt.Filter{Text: "changed", QoS: 1}, mqtt.Filter{Text: "changed", RetainHandling: 2}).expect("SUBACK 9 0x1 0x0")
		c.setAlarm(false)
		s.expect("changed=m retained")
	})
}

func TestPostponedMessagesSurviveALeaderChange(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect("p").retain("r", "m").receive()
		c.setAlarm(true)
		s := c.connect("s").subscribe("r", 0)
		c.equal(c.Leader().Node().TransferLeadership(c.Context()), nil)
		pass(alarmTime)
		c.setAlarm(false)
		s.expect("r=m retained")
	})
}

func TestPostponedMessagesFollowAResumedSession(t *testing.T) {
	run(t, func(c *cluster) {
		persistent := with(mqtt.SessionExpiry, 3600)
		c.connect("p").retain("r", "m").receive()
		c.setAlarm(true)
		s := c.connect("s", persistent).subscribe("r", 0)
		c.equal(c.Leader().Node().Snapshot(), nil)
		s.drop()
		c.setAlarm(false)
		s = c.dial("s", persistent).expect("CONNACK present")
		c.connect("p").publish("r", 0, "live")
		s.expect("r=live")
		c.equal(len(s.got[0].Properties), 0)
		pass(2 * time.Second)
		s.expect("r=m retained").drop()

		s = c.dial("s", persistent).expect("CONNACK present")
		pass(time.Minute)
		s.expect("")
	})
}

func TestRetainedMessagesWaitForAFullVhost(t *testing.T) {
	run(t, func(c *cluster) {
		p := c.connect("p").retain("r/a", "a").retain("r/b", "b")
		p.receive()
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-messages", `{"value":1}`)
		s := c.connect("s").subscribe("r/+", 1)
		p.publish("r/c", 1, "live")
		s.expect("r/c=live q1 2").answer(mqtt.Puback, 2)
		pass(10 * time.Second)
		c.api().Must("DELETE", "/api/vhost-limits/%2F/max-messages", "")
		pass(10 * time.Second)
		s.expect("r/a=a q1 3 retained, r/b=b q1 4 retained")
	})
}

func TestDisconnectDuringAnAlarmCountsDroppedMessages(t *testing.T) {
	eachVersion(t, func(c *cluster) {
		p := c.connect("p", clean)
		c.setAlarm(true)
		p.publish("t", 0, "a b c").publish("t", 1, "repeated").send(mqtt.Packet{Type: mqtt.Disconnect})
		pass(time.Second)
		dropped := c.Leader().Broker().Stats().PublishesDropped
		for _, n := range c.Followers() {
			dropped += n.Broker().Stats().PublishesDropped
		}
		c.equal(dropped, 3)
	})
}
