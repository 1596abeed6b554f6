package broker

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

type namedAddr string

func (a namedAddr) Network() string { return "tcp" }
func (a namedAddr) String() string  { return string(a) }

func TestLogin(t *testing.T) {
	here, mapped, remote := namedAddr("127.0.0.1:4711"), namedAddr("[::ffff:127.0.0.1]:4711"), namedAddr("10.0.0.1:4711")
	for _, c := range []struct {
		name           string
		config         Config
		user, password string
		peer           net.Addr
		good           bool
	}{
		{"default", Config{}, "guest", "guest", here, true},
		{"IPv6", Config{}, "guest", "guest", namedAddr("[::1]:4711"), true},
		{"IPv4-mapped IPv6", Config{}, "guest", "guest", mapped, true},
		{"remote", Config{}, "guest", "guest", remote, false},
		{"no address", Config{}, "guest", "guest", nil, false},
		{"host name", Config{}, "guest", "guest", namedAddr("localhost:1"), false},
		{"wrong password", Config{}, "guest", "guess", here, false},
		{"wrong user", Config{}, "ghost", "guest", here, false},
		{"nothing", Config{}, "", "", here, false},
		{"no loopback users", Config{LoopbackUsers: []string{}}, "guest", "guest", remote, true},
		{"configured user", Config{DefaultUser: "warren", DefaultPassword: "secret"}, "warren", "secret", remote, true},
		{"guest replaced", Config{DefaultUser: "warren", DefaultPassword: "secret"}, "guest", "guest", here, false},
		{"configured loopback user", Config{DefaultUser: "warren", DefaultPassword: "secret",
			LoopbackUsers: []string{"warren"}}, "warren", "secret", remote, false},
	} {
		err := New(c.config).Login(c.user, c.password, c.peer)
		if (err == nil) != c.good {
			t.Errorf("%s: got error %v, want the opposite outcome", c.name, err)
		}
		if err != nil && (AsError(err).Code != fsm.AccessRefused ||
			err.Error() != "ACCESS_REFUSED - Login was refused") {
			t.Errorf("%s: got %v, want a refusal that gives no reason", c.name, err)
		}
	}
}

func TestPreHandshakeConnectionIsEvicted(t *testing.T) {
	b := New(Config{MaxSockets: 2})
	here, found := net.Pipe()
	defer here.Close()
	defer found.Close()
	if first, second, third := b.Enter(1), b.Enter(1), b.Enter(1); !first || !second || third {
		t.Fatal("Enter did not admit exactly two sockets")
	}
	b.Await(here)
	if !b.Enter(1) {
		t.Error("a pre-handshake connection kept a new client out")
	}
	if _, err := found.Write([]byte{1}); err == nil {
		t.Error("the pre-handshake connection is still open")
	}
	b.Greeted(here)
	b.Leave(3)
	if n := b.sockets.Load(); n != 0 {
		t.Errorf("got %d sockets, want 0", n)
	}
}
