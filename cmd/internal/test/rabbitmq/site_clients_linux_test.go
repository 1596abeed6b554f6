//go:build rabbitmq

package rabbitmq

import (
	"bufio"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The observations end with a space, so that they can be joined.

const answerTimeout = time.Minute

func outcome(err error) string {
	if err != nil {
		return "refused "
	}
	return "ok "
}

// ports tells for each port whether local, remote and IPv6 clients can connect.
func (n *siteNode) ports(ports ...string) (text string) {
	for _, port := range ports {
		text += port + ":"
		for i, host := range []string{local, remote, "::1"} {
			if c, err := net.Dial("tcp", net.JoinHostPort(host, port)); err == nil {
				text += "LR6"[i : i+1]
				c.Close()
			}
		}
		text += " "
	}
	return text
}

// dial accepts the broker's proposals for all limits.
func (n *siteNode) dial(url string, config amqp.Config) (*amqp.Connection, error) {
	conn, err := amqp.DialConfig(url+"?heartbeat=0", config)
	if err == nil {
		n.t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func (n *siteNode) login(url string) string {
	_, err := n.dial("amqp://"+url, amqp.Config{})
	return outcome(err)
}

// channel returns a channel with confirms.
func (n *siteNode) channel(url string) *amqp.Channel {
	conn, err := n.dial("amqp://"+url, amqp.Config{})
	must(n.t, err)
	ch, err := conn.Channel()
	must(n.t, err)
	must(n.t, ch.Confirm(false))
	return ch
}

func (n *siteNode) declare(url, queue string, arguments amqp.Table) string {
	_, err := n.channel(url).QueueDeclare(queue, true, false, false, false, arguments)
	return outcome(err)
}

// publish sends transient messages, and waits for their confirms.
func (n *siteNode) publish(url, queue string, count, size int) string {
	ch := n.channel(url)
	for range count {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: make([]byte, size)})
		if err != nil || !confirm.Wait() {
			return outcome(errors.New("not confirmed"))
		}
	}
	return outcome(nil)
}

// drain consumes a queue's messages, and returns their number.
func (n *siteNode) drain(url, queue string) string {
	for count, ch := 0, n.channel(url); ; count++ {
		_, found, err := ch.Get(queue, true)
		must(n.t, err)
		if !found {
			return fmt.Sprint(count, " ")
		}
	}
}

func (n *siteNode) tls(withCertificate bool, maxVersion uint16) *tls.Config {
	ca, err := os.ReadFile(n.authority.CAFile())
	must(n.t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), MaxVersion: maxVersion}
	config.RootCAs.AppendCertsFromPEM(ca)
	if dir := n.authority.ClientDir("guest"); withCertificate {
		pair, err := tls.LoadX509KeyPair(dir+"/cert.pem", dir+"/key.pem")
		must(n.t, err)
		config.Certificates = []tls.Certificate{pair}
	}
	return config
}

func (n *siteNode) secureLogin(config *tls.Config, mechanism amqp.Authentication) string {
	_, err := n.dial("amqps://"+local, amqp.Config{TLSClientConfig: config, SASL: []amqp.Authentication{mechanism}})
	return outcome(err)
}

// tokenLogin logs in with a token that has the given JSON members.
func (n *siteNode) tokenLogin(host, claims string) string {
	return n.login("id:" + n.token(claims) + "@" + host)
}

func (n *siteNode) token(claims string) string {
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"RS256","kid":"one"}`)) + "." +
		encode(fmt.Appendf(nil, `{"sub":"id","exp":%d,%s}`, time.Now().Add(time.Hour).Unix(), claims))
	digest := sha256.Sum256([]byte(token))
	signature, err := rsa.SignPKCS1v15(nil, n.issuer, crypto.SHA256, digest[:])
	must(n.t, err)
	return token + "." + encode(signature)
}

// response is an answer over HTTP. It is empty if the port is closed.
type response struct {
	status int
	header http.Header
	body   string
}

// http sends a request. headers holds pairs of a name and a value.
func (n *siteNode) http(method, url, body string, headers ...string) response {
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	must(n.t, err)
	request.Header.Set("Content-Type", "application/json")
	for ; len(headers) > 0; headers = headers[2:] {
		request.Header.Set(headers[0], headers[1])
	}
	transport := &http.Transport{TLSClientConfig: n.tls(true, 0)}
	defer transport.CloseIdleConnections()
	r, err := (&http.Client{Timeout: answerTimeout, Transport: transport}).Do(request)
	if err != nil {
		return response{}
	}
	defer r.Body.Close()
	var text []byte
	if r.StatusCode != http.StatusSwitchingProtocols {
		text, err = io.ReadAll(r.Body)
		must(n.t, err)
	}
	return response{r.StatusCode, r.Header, string(text)}
}

func (n *siteNode) get(url string, headers ...string) response {
	return n.http("GET", url, "", headers...)
}

func (r response) outcome() string {
	if r.status == 0 || r.status >= 300 {
		return "refused "
	}
	return "ok "
}

func (r response) headers(names ...string) (text string) {
	for _, name := range names {
		text += strings.Join(r.header.Values(name), "+") + " "
	}
	return text
}

// fields returns the first value of each of the JSON keys.
func (r response) fields(keys ...string) (text string) {
	for _, key := range keys {
		if match := regexp.MustCompile(`"` + key + `": ?\[?"?([^",}]*)`).FindStringSubmatch(r.body); match != nil {
			text += match[1]
		}
		text += " "
	}
	return text
}

// page opens a WebSocket as a page of another site does.
func (n *siteNode) page(port, subprotocol string) string {
	return n.get("http://"+local+":"+port+"/ws", "Origin", "https://other.example", "Connection", "Upgrade", "Upgrade", "websocket",
		"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==", "Sec-WebSocket-Protocol", subprotocol).outcome()
}

// socket connects to a port, with a client certificate if that is a port for TLS.
func (n *siteNode) socket(port string) net.Conn {
	c, err := net.Dial("tcp", local+":"+port)
	must(n.t, err)
	if port == "8883" || port == "61614" {
		config := n.tls(true, 0)
		config.ServerName = local
		c = tls.Client(c, config)
	}
	n.t.Cleanup(func() { c.Close() })
	must(n.t, c.SetDeadline(time.Now().Add(answerTimeout)))
	return c
}

// stomp connects without a login and sends frames. It returns the command of each answer.
func (n *siteNode) stomp(port string, frames ...string) (text string) {
	c := n.socket(port)
	in := bufio.NewReader(c)
	for _, frame := range append([]string{"CONNECT\naccept-version:1.2\n\n"}, frames...) {
		_, _ = io.WriteString(c, frame+"\x00") // the read reports a failure
		answer, _ := in.ReadString(0)
		text += strings.Fields(answer + " closed")[0] + " "
	}
	return text
}

// mqttClient speaks MQTT 3.1.1 without a login.
type mqttClient struct{ net.Conn }

// exchange sends a packet, and returns the first bytes of the packets that arrive, up to one that is no
// PUBLISH. A CONNACK that refuses counts as a closed connection.
func (c mqttClient) exchange(kind byte, body string) (kinds string) {
	_, _ = c.Write(append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...)) // the read reports a failure
	for packet := make([]byte, 130); ; {
		_, err := io.ReadFull(c, packet[:2])
		if err == nil {
			_, err = io.ReadFull(c, packet[2:2+packet[1]])
		}
		if err != nil || packet[0] == 0x20 && packet[3] != 0 {
			return kinds + "closed "
		}
		kinds += fmt.Sprintf("%x ", packet[0])
		if packet[0]>>4 != 3 {
			return kinds
		}
	}
}

func (n *siteNode) mqtt(port string) mqttClient {
	c := mqttClient{n.socket(port)}
	c.exchange(0x10, "\x00\x04MQTT\x04\x02\x00\x00\x00\x00") // the next exchange reports a refusal
	return c
}

// publish sends a retained message at QoS 1.
func (c mqttClient) publish(topic, payload string) string {
	return strings.NewReplacer("40", "ok", "closed", "refused").Replace(c.exchange(0x33, fmt.Sprintf("\x00%c%s\x00\x01%s", len(topic), topic, payload)))
}

// receive subscribes, calls publish and returns the deliveries, once there are at least count.
func (c mqttClient) receive(filter string, count int, publish func()) (kinds string) {
	kinds = strings.TrimSuffix(c.exchange(0x82, fmt.Sprintf("\x00\x01\x00%c%s\x01", len(filter), filter)), "90 ")
	publish()
	for enough := false; !enough; {
		enough = len(strings.Fields(kinds)) >= count
		kinds += strings.TrimSuffix(c.exchange(0xc0, ""), "d0 ")
	}
	return kinds
}
