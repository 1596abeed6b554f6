package config

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cluster"
)

// Limits on setting values.
const (
	maxBootstrapExpect = 9
	minSegmentSize     = 1 << 20
	maxSegmentSize     = 1 << 30
	minMessageSize     = 1 << 10
	maxMessageSize     = 128 << 20
	minSnapshotBytes   = 1 << 20
	minMemory          = 64 << 20
	minDiskTimeout     = 100 * time.Millisecond
	minSnapshotAge     = time.Second
	maxUserBytes       = 255 // the maximum length of an AMQP short string
)

// noUsers is the keyword for an empty list of users.
const noUsers = "none"

var nodeID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// AfterApply is Kong's hook after all values are set. It lower-cases keywords, and trims the white
// space around keywords and list items. It then derives the addresses that were not given.
func (s *Serve) AfterApply(ctx *kong.Context) error {
	if s.applied {
		return nil
	}
	s.applied = true
	for _, keyword := range []*string{&s.Timing, &s.LogStore, &s.DiskQuorum, &s.LogLevel, &s.LogFormat, &s.MQTTText,
		&s.TLSMinVersion, &s.DefaultQueueType, &s.MQTTDots,
		&s.MessageTimestamps, &s.MQTTUnauthorized, &s.STOMPWebSocketFrames, &s.AuthHTTPMethod,
		&s.ClientTLSMode, &s.TLSClientCerts, &s.TLSUserFrom, &s.OAuthPermissions, &s.LDAPStartTLS, &s.LDAPGroups} {
		*keyword = strings.ToLower(strings.TrimSpace(*keyword))
	}
	if s.LogLevel == "warning" {
		s.LogLevel = "warn"
	}
	for _, items := range [][]string{s.Join, s.LoopbackUsers, s.ProxyProtocolFrom, s.ForwardedForFrom, s.WebSocketOrigins, s.CORSOrigins} {
		for i := range items {
			items[i] = strings.TrimSpace(items[i])
		}
	}
	s.WebSocketOrigins = slices.DeleteFunc(s.WebSocketOrigins, func(o string) bool { return o == "" })
	s.applyHosts(func(flag string) bool { return IsGiven(ctx, flag) })
	s.applyStateDirectory(ctx)
	s.userGiven, s.passwordGiven = IsGiven(ctx, "default-user"), IsGiven(ctx, "default-password")
	s.diskTimeoutGiven = IsGiven(ctx, "disk-timeout")
	return nil
}

// Warnings describes input that looks like a setting but is ignored, one sentence each.
func (s *Serve) Warnings() []string { return s.warnings }

// Problems returns one message for each invalid setting, or none if the settings are usable.
func (s *Serve) Problems() []string {
	c := &check{problems: slices.Concat(s.problems, s.hostProblems)}
	if s.NodeID != "" && !nodeID.MatchString(s.NodeID) {
		c.add("node-id", "%q must be 1 to 63 letters, digits, dots, dashes or underscores, beginning with a letter or digit", s.NodeID)
	}
	if s.DataDir == "" {
		c.add("data-dir", "must not be empty")
	}

	s.checkAddresses(c)
	s.checkListeners(c)
	s.checkHTTP(c)
	if s.DefaultQueueType != "" {
		c.oneOf("default-queue-type", s.DefaultQueueType, "classic", "quorum", "stream")
	}
	s.checkBootstrap(c)
	s.checkClients(c)
	s.checkOrigins(c)
	s.checkAccess(c)
	s.checkAMQP(c)
	s.checkDefaults(c)
	s.checkOAuth(c)
	s.checkLDAP(c)
	s.checkHTTPAuth(c)
	s.checkTracing(c)
	s.checkNodeTLS(c)
	s.checkClientTLS(c)
	if problem := s.MaxFeatureLevel.problem; problem != "" {
		c.add("max-feature-level", "%s", problem)
	}
	c.oneOf("timing", s.Timing, "default", "fast")
	c.oneOf("disk-quorum", s.DiskQuorum, "majority", "all")
	c.oneOf("log-store", s.LogStore, "segments", "bolt")
	c.oneOf("log-level", s.LogLevel, "debug", "info", "warn", "error")
	c.oneOf("log-format", s.LogFormat, "text", "json")

	c.size("max-message-size", s.MaxMessageSize, minMessageSize, maxMessageSize)
	c.size("segment-size", s.SegmentSize, minSegmentSize, maxSegmentSize)
	if !s.SnapshotLogBytes.Auto {
		c.size("snapshot-log-bytes", s.SnapshotLogBytes, minSnapshotBytes, 1<<50)
	}
	if !s.LogRetentionBytes.Auto {
		c.size("log-retention-bytes", s.LogRetentionBytes, minSnapshotBytes, 1<<50)
		if s.LogStore == "bolt" {
			c.add("log-retention-bytes", "needs --log-store segments")
		}
	}
	s.checkMemory(c)
	if s.SnapshotRate.problem != "" || s.SnapshotRate.Bytes != 0 {
		c.size("snapshot-rate", s.SnapshotRate, cluster.MinSnapshotRate, 1<<50)
	}
	c.size("huge-pages", s.HugePages, 0, 1<<40)
	c.size("min-disk-free", s.MinDiskFree, 0, 1<<50)
	c.count("collect-records", s.CollectRecords, 1, 1<<30)
	c.count("index-memory-messages", s.IndexMemoryMessages, 1, 1<<30)
	c.duration("snapshot-age", s.SnapshotAge, minSnapshotAge)
	c.duration("disk-timeout", s.DiskTimeout, minDiskTimeout)
	c.duration("close-within", s.CloseWithin, time.Millisecond)
	for i, problem := range c.problems {
		if advice := PermissionAdvice(problem); advice != "" {
			c.problems[i] += "; " + advice
		}
	}
	return c.problems
}

func (s *Serve) checkClients(c *check) {
	if s.userGiven && s.DefaultUser == "" || len(s.DefaultUser) > maxUserBytes {
		c.add("default-user", "must be 1 to %d bytes", maxUserBytes)
	}
	if s.passwordGiven && s.DefaultPassword == "" {
		c.add("default-password", "must not be empty")
	}
	if len(s.LoopbackUsers) == 0 || slices.Contains(s.LoopbackUsers, "") || slices.Contains(s.LoopbackUsers, noUsers) && len(s.LoopbackUsers) > 1 {
		c.add("loopback-users", "must be a list of users, or just %s", noUsers)
	}
	c.duration("consumer-timeout", s.ConsumerTimeout, 0)
}

func (s *Serve) checkBootstrap(c *check) {
	if !c.count("bootstrap-expect", s.BootstrapExpect, 1, maxBootstrapExpect) {
		return
	}
	others := 0
	for _, address := range s.Join {
		if host, port, err := splitAddress(address); err != nil || host == "" || port == 0 {
			c.add("join", "%q must be HOST or HOST:PORT", address)
		}
		if address != s.GossipAddr && address != s.AdvertiseGossip {
			others++
		}
	}
	switch {
	case s.BootstrapExpect.N > 1 && others == 0:
		c.add("join", "--bootstrap-expect %d requires the gossip addresses of the other nodes", s.BootstrapExpect.N)
	case s.BootstrapExpect.N == 1 && others > 0:
		c.add("bootstrap-expect", "must be greater than 1 when --join lists other nodes; use the same value as on those nodes")
	}
}

func (s *Serve) checkAddresses(c *check) {
	usedBy := map[string]string{}
	for _, l := range s.endpoints() {
		address, advertise := *l.listen, *l.advertise
		host, port, err := splitAddress(address)
		switch {
		case err != nil:
			c.add(l.name+"-addr", "%q: %v", address, err)
		case isWildcard(host) && advertise == "" && len(s.hostProblems) == 0:
			c.add("advertise-"+l.name, "is required because %s is a wildcard address, which cannot be dialed; "+
				"--advertise HOST sets it for all ports", address)
		}
		if other := usedBy[address]; other != "" && err == nil && port != 0 {
			c.add(l.name+"-addr", "%s is already used by --%s-addr", address, other)
		}
		usedBy[address] = l.name
		if advertise == "" {
			continue
		}
		host, port, err = splitAddress(advertise)
		switch {
		case err != nil:
			c.add("advertise-"+l.name, "%q: %v", advertise, err)
		case isWildcard(host) || port == 0:
			c.add("advertise-"+l.name, "%q cannot be dialed; give a specific host and port", advertise)
		}
	}
	s.checkAMQPSAddr(c, usedBy)
	if tls := s.clientTLS(); tls.Enabled() {
		usedBy[tls.AMQPSAddr] = "amqps"
	}
	s.checkMetrics(c, usedBy)
	s.checkMQTT(c, usedBy)
	s.checkSTOMP(c, usedBy)
	s.checkStream(c, usedBy)
}

// optionalAddress validates --NAME-addr if it is set, and adds it to usedBy.
func (c *check) optionalAddress(name, address string, usedBy map[string]string) {
	if address == "" {
		return
	}
	if _, port, err := splitAddress(address); err != nil {
		c.add(name+"-addr", "%q: %v", address, err)
	} else if other := usedBy[address]; other != "" && port != 0 {
		c.add(name+"-addr", "%s is already used by --%s-addr", address, other)
	}
	usedBy[address] = name
}

// splitAddress parses HOST:PORT. The port must be a number, not a service name.
func splitAddress(address string) (host string, port uint16, err error) {
	host, word, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, fmt.Errorf("must be HOST:PORT")
	}
	n, err := strconv.ParseUint(word, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("the port must be a number up to 65535")
	}
	return host, uint16(n), nil
}

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// check collects validation problems.
type check struct{ problems []string }

func (c *check) add(flag, format string, args ...any) {
	c.problems = append(c.problems, "--"+flag+": "+fmt.Sprintf(format, args...))
}

// has reports whether a problem with the flag has been added.
func (c *check) has(flag string) bool {
	return slices.ContainsFunc(c.problems, func(p string) bool { return strings.HasPrefix(p, "--"+flag+": ") })
}

func (c *check) oneOf(flag, value string, allowed ...string) {
	if !slices.Contains(allowed, value) {
		c.add(flag, "%q must be one of %s", value, strings.Join(allowed, ", "))
	}
}

func (c *check) size(flag string, v Size, minimum, maximum int64) {
	switch {
	case v.problem != "":
		c.add(flag, "%s", v.problem)
	case v.Bytes < minimum || v.Bytes > maximum:
		c.add(flag, "%d bytes is not between %d and %d", v.Bytes, minimum, maximum)
	}
}

func (c *check) duration(flag string, v Duration, minimum time.Duration) {
	switch {
	case v.problem != "":
		c.add(flag, "%s", v.problem)
	case v.Duration < minimum:
		c.add(flag, "%v is below the minimum of %v", v.Duration, minimum)
	}
}

func (c *check) count(flag string, v Count, minimum, maximum int) bool {
	switch {
	case v.problem != "":
		c.add(flag, "%s", v.problem)
	case v.N < minimum || v.N > maximum:
		c.add(flag, "%d is not between %d and %d", v.N, minimum, maximum)
	default:
		return true
	}
	return false
}
