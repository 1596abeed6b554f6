package cli

import (
	"cmp"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// maxLocal is the maximum number of nodes for --local.
const maxLocal = 7

// maxAddedDelay is the maximum for --fsync-delay and --link-delay. Elections must fit their timeout.
const maxAddedDelay = 100 * time.Millisecond

func (b *bench) delays() systems.Delays {
	return systems.Delays{Fsync: b.FsyncDelay, Link: b.LinkDelay}
}

// checkLocal validates the flags that describe the clusters that bench starts.
func (b *bench) checkLocal() error {
	switch starts := b.Local != 0 || len(b.Against) > 0; {
	case b.Permissions && b.Local == 0:
		return usageErrorf("--permissions requires --local; for an existing cluster, log in with --user")
	case b.Executable != "" && !starts:
		return usageErrorf("--executable requires --local or --against")
	case min(b.FsyncDelay, b.LinkDelay) < 0 || max(b.FsyncDelay, b.LinkDelay) > maxAddedDelay:
		return usageErrorf("--fsync-delay and --link-delay must be between 0 and %v", maxAddedDelay)
	case b.delays() != systems.Delays{} && !starts:
		return usageErrorf("--fsync-delay and --link-delay require --local or --against")
	case b.LinkDelay > 0 && b.Local == 1:
		return usageErrorf("--link-delay requires more than one node")
	case b.LinkDelay > 0 && (slices.Contains(b.Against, "rabbitmq") || slices.Contains(b.Against, "nats")):
		return usageErrorf("--link-delay cannot delay the links of RabbitMQ or NATS; use --local or --against baseline")
	case (b.Baseline != "") != slices.Contains(b.Against, "baseline"):
		return usageErrorf("--baseline FILE and --against baseline require each other")
	case (len(b.Skip) > 0 || b.Reuse) && len(b.Against) == 0:
		return usageErrorf("--skip and --reuse require --against")
	case len(b.Against) > 0 && b.tlsRequested():
		return usageErrorf("--against cannot be combined with TLS, because the other brokers run without it")
	case b.Local != 0 && b.tlsRequested() && b.TLS == nil:
		return usageErrorf("--local creates its own certificates: give --tls or --no-tls instead of the other TLS flags")
	}
	return nil
}

// executable returns the absolute path of the program that local Warren nodes run.
func (b *bench) executable() (string, error) {
	if b.Executable == "" {
		return os.Executable()
	}
	return programPath("--executable", b.Executable)
}

// programPath returns the absolute path of the program that a flag names.
func programPath(flag, name string) (string, error) {
	path, err := exec.LookPath(name)
	if err != nil {
		return "", usageErrorf("%s: %w", flag, err)
	}
	return filepath.Abs(path)
}

// localSystem returns the Warren cluster that --local describes.
func (b *bench) localSystem(lasting bool) (systems.System, error) {
	if b.Local < 0 || b.Local > maxLocal {
		return systems.System{}, usageErrorf("--local %d: must be between 1 and %d", b.Local, maxLocal)
	}
	if len(b.URL) > 0 || b.User != "" {
		return systems.System{}, usageErrorf("--local cannot be combined with --url or --user")
	}
	executable, err := b.executable()
	s := systems.Warren(systems.WarrenOptions{Executable: executable, Size: b.Local, AMQP: b.Protocol == "amqp",
		TLS: b.tlsRequested(), Permissions: b.Permissions, Lasting: lasting, Flags: b.ServeFlag})
	s.Delays = b.delays()
	return s, err
}

// protocol returns the driver and server addresses selected by --protocol, --url and --servers.
func (b *bench) protocol() (loadgen.Protocol, []string, error) {
	login, err := b.credentials()
	if err != nil {
		return nil, nil, err
	}
	if b.Protocol == "native" {
		if len(b.URL) > 0 {
			return nil, nil, usageErrorf("--url %s: requires --protocol amqp", withoutPassword(b.URL[0]))
		}
		servers, err := b.servers() // report invalid addresses before dialing
		return loadgen.Native{Dial: b.dial}, servers, err
	}
	a := &loadgen.AMQP{URLs: b.URL, Quorum: b.Workload != "", TLS: login.tls}
	if len(a.URLs) == 0 {
		if a.URLs, err = b.amqpURLs(login); err != nil {
			return nil, nil, err
		}
		a.External = login.external()
	}
	addresses, err := a.Addresses()
	if err != nil {
		return nil, nil, usageErrorf("--url: %v", err)
	}
	if b.tlsRequested() && slices.ContainsFunc(a.URLs, isPlainAMQP) {
		return nil, nil, usageErrorf("--url: TLS requires a URL that starts with amqps://")
	}
	return a, addresses, nil
}

// withoutPassword returns a URL for use in a message.
func withoutPassword(address string) string {
	u, _ := asURL(address)
	return u.Redacted()
}

func isPlainAMQP(url string) bool { return !strings.HasPrefix(strings.ToLower(url), "amqps:") }

// amqpURLs returns a URL for each address in --servers.
func (b *bench) amqpURLs(login *credentials) (urls []string, err error) {
	scheme, port := "amqp", "5672"
	if login.tls != nil {
		scheme, port = "amqps", "5671"
	}
	if slices.Equal(b.Servers, []string{"127.0.0.1:5670"}) { // flag not given
		b.Servers = []string{"127.0.0.1:" + port}
	}
	servers, err := b.addresses("AMQP", port)
	user := url.UserPassword("guest", "guest")
	if login.user != "" || login.token != "" {
		user = url.UserPassword(cmp.Or(login.user, "token"), cmp.Or(login.token, login.password))
	}
	for _, s := range servers {
		u := url.URL{Scheme: scheme, User: user, Host: s, Path: "/" + b.Vhost, RawPath: "/" + url.PathEscape(b.Vhost)}
		urls = append(urls, u.String())
	}
	return urls, err
}
