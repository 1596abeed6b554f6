package config

import (
	"net"
	"slices"
	"strings"
	"testing"
)

// addresses lists each listen address, followed by its advertised address if it has one.
func addresses(s *Serve) string {
	var all []string
	for _, e := range s.endpoints() {
		all = append(all, strings.TrimSuffix(*e.listen+">"+*e.advertise, ">"))
	}
	return strings.Join(all, " ")
}

func TestBindAndAdvertise(t *testing.T) {
	const ipv6 = "[::]:5670>[fd00::1]:5670 [::]:5672>[fd00::1]:5672 [::]:15672>[fd00::1]:15672 " +
		"[::]:5680>[fd00::1]:5680 [::]:5690>[fd00::1]:5690"
	for flags, want := range map[string]string{
		"":                                  "127.0.0.1:5670 127.0.0.1:5672 127.0.0.1:15672 127.0.0.1:5680 127.0.0.1:5690",
		"--bind 10.0.0.1":                   "10.0.0.1:5670 10.0.0.1:5672 10.0.0.1:15672 10.0.0.1:5680 10.0.0.1:5690",
		"--bind a":                          "a:5670>a:5670 a:5672>a:5672 a:15672>a:15672 a:5680>a:5680 a:5690>a:5690",
		"--bind :: --advertise fd00::1":     ipv6,
		"--bind [::] --advertise [FD00::1]": ipv6,
		"--bind 0.0.0.0 --advertise a --amqp-addr :1 --advertise-http b:2": "0.0.0.0:5670>a:5670 :1>a:1 " +
			"0.0.0.0:15672>b:2 0.0.0.0:5680>a:5680 0.0.0.0:5690>a:5690",
		"--bind 0.0.0.0 --advertise a --http-addr 127.0.0.1:15672": "0.0.0.0:5670>a:5670 0.0.0.0:5672>a:5672 " +
			"127.0.0.1:15672 0.0.0.0:5680>a:5680 0.0.0.0:5690>a:5690",
		"--advertise localhost": "127.0.0.1:5670>localhost:5670 127.0.0.1:5672>localhost:5672 " +
			"127.0.0.1:15672>localhost:15672 127.0.0.1:5680>localhost:5680 127.0.0.1:5690>localhost:5690",
	} {
		s := parse(t, strings.Fields(flags)...)
		if got, problems := addresses(s), s.Problems(); got != want || len(problems) > 0 {
			t.Errorf("%q:\n got %s %q\nwant %s", flags, got, problems, want)
		}
	}
}

func TestSpecificAddressesWinFromEverySource(t *testing.T) {
	t.Setenv("WARREN_NATIVE_ADDR", "127.0.0.1:5670")
	t.Setenv("WARREN_ADVERTISE", " a ")
	s := parse(t, "--config", write(t, "a.yaml", "bind: 10.0.0.1\nraft-addr: 10.0.0.2:1\n"))
	const want = "127.0.0.1:5670 10.0.0.1:5672>a:5672 10.0.0.1:15672>a:15672 10.0.0.2:1>a:1 10.0.0.1:5690>a:5690"
	if got := addresses(s); got != want || len(s.Problems()) > 0 {
		t.Errorf("got %s %q, want %s", got, s.Problems(), want)
	}
	if w := s.Warnings(); len(w) != 1 || !strings.Contains(w[0], "does not apply to --native-addr") {
		t.Errorf("warnings: %q", w)
	}
	if got := s.clientTLS().AMQPSAddr; got != "10.0.0.1:5671" {
		t.Errorf("the AMQPS address is %s", got)
	}
}

func TestHostProblems(t *testing.T) {
	for flags, want := range map[string]string{
		"--bind 0.0.0.0 --bootstrap-expect 3 --join a": "--advertise: is required",
		"--bind [::] --bootstrap-expect 3 --join a":    "--advertise: is required",
		"--bind 0.0.0.0:5672":                          "without a port",
		"--bind [::1]:5672":                            "without a port",
		"--bind 5672":                                  "one host name",
		"--bind 10.0.0.256":                            "one host name",
		"--bind a,b":                                   "one host name",
		"--bind :: --advertise a:1":                    "--advertise-amqp",
		"--bind :: --advertise amqp://u:horse@a":       "not a URL",
		"--bind :: --advertise 0.0.0.0":                "cannot be dialed",
		"--bind :: --advertise a --http-addr :0":       "--http-addr has port 0",
		"--advertise 10.0.0.1":                         "--bind 0.0.0.0",
		"--advertise 127.0.0.11":                       "add --bind 127.0.0.11",
		"--bind localhost --advertise a":               "only on loopback",
		"--advertise a --amqp-addr 0.0.0.0:5672":       "only on loopback (--native-addr, --http-addr",
		"--bootstrap-expect 3 --join http://a:1/path":  "HOST or HOST:PORT",
	} {
		p := parse(t, strings.Fields(flags)...).Problems()
		if len(p) != 1 || !strings.Contains(p[0], want) || strings.Contains(p[0], "horse") {
			t.Errorf("%q: got %q, want one problem with %q", flags, p, want)
		}
	}
}

func TestJoinWithoutPorts(t *testing.T) {
	s := parse(t, "--bootstrap-expect=3", "--join", "a, b.example.:1,10.0.0.1,fd00::1,[fd00::2],[fd00::3]:2")
	want := []string{"a:5690", "b.example.:1", "10.0.0.1:5690", "[fd00::1]:5690", "[fd00::2]:5690", "[fd00::3]:2"}
	if !slices.Equal(s.Join, want) || len(s.Problems()) > 0 {
		t.Errorf("got %q %q", s.Join, s.Problems())
	}
	if p := parse(t, "--bind=::", "--advertise=a", "--join=a").Problems(); len(p) > 0 {
		t.Errorf("a node that joins only itself: %q", p)
	}
}

func FuzzParseHost(f *testing.F) {
	for _, seed := range []string{"a.b", "[::1]", "fe80::1%eth0", "a:1", "tcp://a", "::%]"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		host, err := parseHost(text)
		if err != nil {
			return
		}
		if got, _, err := splitAddress(net.JoinHostPort(host, "1")); err != nil || got != host {
			t.Errorf("%q gives the host %q, which reads back as %q, %v", text, host, got, err)
		}
	})
}

func TestOnBoundHost(t *testing.T) {
	for bind, want := range map[string]string{"": "127.0.0.1:1", "::": "127.0.0.1:1", "a": "a:1", "fd00::1": "[fd00::1]:1"} {
		t.Setenv("WARREN_BIND", bind)
		if got := OnBoundHost("127.0.0.1:1"); got != want {
			t.Errorf("WARREN_BIND=%s: got %s, want %s", bind, got, want)
		}
	}
}

func TestOneSettingOpensASingleNodeToClients(t *testing.T) {
	for _, flag := range []string{"--bind=0.0.0.0", "--amqp-addr=0.0.0.0:5672"} {
		s := parse(t, flag)
		problems, c := s.Problems(), s.Config(nil, "")
		if problems != nil || c.AMQPAddr != "0.0.0.0:5672" || c.AMQPAdvertise != ownHostName()+":5672" || c.Exposure() != "" {
			t.Errorf("%s: got %v, %s as %s, and the exposure %q", flag, problems, c.AMQPAddr, c.AMQPAdvertise, c.Exposure())
		}
	}
}
