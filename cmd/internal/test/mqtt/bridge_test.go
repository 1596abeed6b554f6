//go:build clients

package mqtt

import (
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// startMosquitto runs a broker with further lines of configuration until the case ends, and returns its
// address.
func (c cluster) startMosquitto(settings string) string {
	p := &localcluster.Process{Name: "mosquitto", Path: proctest.Env(c.T, "MOSQUITTO"), Args: []string{"-c", "config"}, Dir: c.TempDir()}
	self, err := user.Current() // after a change of user, the process would outlive a killed test
	c.check(err)
	addresses, err := loopback.Addresses(1)
	c.check(err)
	host, port, _ := net.SplitHostPort(addresses[0])
	config := fmt.Appendf(nil, "listener %s %s\nuser %s\nallow_anonymous true\n%s\n", port, host, self.Username, settings)
	c.check(os.WriteFile(filepath.Join(p.Dir, "config"), config, 0o600))
	c.check(p.Start())
	c.Cleanup(func() {
		localcluster.Stop(p)
		if c.Failed() {
			c.Log(p.ExitError())
		}
	})
	c.awaitBroker(addresses[0])
	return addresses[0]
}

// awaitBroker waits until a broker accepts a client.
func (c cluster) awaitBroker(address string) {
	proctest.Poller{Timeout: patience, Interval: 50 * time.Millisecond}.Eventually(c.T, func() error {
		_, err := c.mosquitto("pub", address, "-t", "ready", "-n")
		return err
	})
}

// startBridge has a Mosquitto bridge the topics below root, and returns a client of each broker.
func (c cluster) startBridge(root, settings string) (warren, mosquitto *peer) {
	warren = c.observe(c.plain[0], root+"/#")
	ready := mqtt.Message{Topic: root + "/ready", QoS: 1, Retain: true, Payload: []byte("1")}
	warren.publish(ready)
	address := c.startMosquitto(fmt.Sprintf("connection %s\naddress %s\ntopic %[1]s/# both 1\n%[3]s", root, c.plain[1], settings))
	mosquitto = c.observe(address, root+"/#")
	mosquitto.expect(ready)
	return warren, mosquitto
}

// mosquittoBridge sends in alternating directions, so an echo would precede the next message.
func (c cluster) mosquittoBridge() {
	from, to := c.startBridge("t", "")
	for qos := range uint8(2) {
		for i := range 6 {
			m := mqtt.Message{Topic: fmt.Sprintf("t/qos%d/%d", qos, i), QoS: qos, Retain: i/2 == 1, Payload: []byte("1")}
			from.publish(m)
			to.expect(m)
			from, to = to, from
		}
	}
	c.expectMosquitto("1\n", c.plain[2], "sub -C 1 -t $SYS/broker/connection/+/state")
}

// publishLineFeed publishes a message at which Mosquitto's programs disconnect, and then a good one.
func (p *peer) publishLineFeed(root string) (good mqtt.Message) {
	good = mqtt.Message{Topic: root + "/good", QoS: 1, Payload: []byte("good")}
	p.publish(mqtt.Message{Topic: root + "/bad\n", QoS: 1, Payload: []byte("bad")})
	p.publish(good)
	return good
}

func (c cluster) lineFeedForBridge() {
	warren, mosquitto := c.startBridge("feed", "restart_timeout 1")
	mosquitto.expect(warren.publishLineFeed("feed"))
}

func (c cluster) lineFeedForSubscriber() {
	publisher, _ := c.dial(c.plain[0], mqtt.V5, mqtt.Login{CleanStart: true}, 0)
	for _, version := range []string{"mqttv31", "mqttv311", "mqttv5"} {
		root := "feed-" + version
		session := []string{"-V", version, "-c", "-i", root, "-q", "1", "-t", root + "/#"}
		c.expectMosquitto("", c.plain[0], "sub -E", session...)
		publisher.publishLineFeed(root)
		var out string
		for i := 0; i < 3 && out != "good\n"; i++ { // the message may end two connections
			out, _ = c.mosquitto("sub", c.plain[i], append(session, "-C", "1")...)
		}
		c.equal(out, "good\n")
	}
}
