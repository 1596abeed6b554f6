//go:build manual && linux

package manual

import (
	"strings"
	"testing"
)

// subscribeAsPump prints the answers to a CONNECT and to a SUBSCRIBE for its own and another topic.
const subscribeAsPump = `python3 -c '
import socket
text = lambda s: bytes([0, len(s)]) + s.encode()
packet = lambda kind, body: bytes([kind, len(body)]) + body
s = socket.create_connection(("127.0.0.1", 1883))
s.sendall(packet(0x10, text("MQTT") + b"\x04\xc2\0\0" + text("pump") + text("pump") + text("7Kq2xVb9")))
s.sendall(packet(0x82, b"\0\1" + text("devices/pump/#") + b"\1" + text("devices/#") + b"\1"))
print(s.makefile("rb").read(10).hex(" "))'`

func TestHTTPAuthentication(t *testing.T) {
	t.Parallel()
	guide := readPage(t, "docs/secure/http-auth.md")
	service, try := guide.section("A complete service"), guide.section("Trying it").code("bash")
	h := newWorkstation(t)
	h.write("auth.py", service.code("python"))
	h.write("warren.toml", service.code("toml"))
	h.start("node", service.code("bash"))
	h.await(try)
	h.fail(strings.TrimSpace(strings.ReplaceAll(try, ".pump.", ".valve.")), "ACCESS_REFUSED")
	h.fail(strings.TrimSpace(strings.ReplaceAll(try, "7Kq2xVb9", "wrong")), "login")
	h.run(subscribeAsPump, "20 02 00 00 90 04 00 01 01 80")
}
