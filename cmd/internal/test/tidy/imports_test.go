package tidy

import (
	"slices"
	"strings"
	"testing"
)

const (
	raft        = "github.com/hashicorp/raft"
	hclog       = "github.com/hashicorp/go-hclog"
	msgpack     = "github.com/vmihailenco/msgpack/v5"
	xxhash      = "github.com/cespare/xxhash/v2"
	kong        = "github.com/alecthomas/kong"
	amqp091     = "github.com/rabbitmq/amqp091-go"
	sys         = "golang.org/x/sys/..."
	text        = "golang.org/x/text/..."
	vfs         = "fsm/store/vfs"
	auth        = "broker/internal/auth"
	fairshare   = "broker/internal/fairshare"
	frontend    = "broker/internal/frontend"
	netio       = "broker/internal/netio"
	traffic     = "broker/internal/traffic"
	shovel      = "broker/internal/shovel"
	jsontable   = "broker/internal/jsontable"
	protocols   = "broker/internal/protocols"
	failure     = "broker/internal/failure"
	connio      = "broker/internal/connio"
	dispatch    = "broker/internal/dispatch"
	consumerlag = "broker/internal/consumerlag"
	bodypool    = "broker/internal/bodypool"
	proposer    = "broker/internal/proposer"
	reserved    = "broker/internal/reserved"
	segment     = "fsm/store/segment"
	jose        = "github.com/go-jose/go-jose/v4"
)

// allowedImports lists what each package may import besides the standard library. Warren's paths
// omit the module, and "x/..." includes everything below x. Keep docs/architecture.md in step.
var allowedImports = map[string][]string{
	"protocol/mqtt":             {"protocol/mqtt/topic"},
	"protocol/mqtt/mqtttest":    {"protocol/mqtt"},
	"protocol/mqtt/topic":       {},
	"protocol/amqp10":           {},
	"protocol/amqp091":          {},
	"protocol/amqp091/generate": {},
	"protocol/backupfile":       {},
	"protocol/native":           {"protocol/amqp091", msgpack},

	"fsm":                            {"protocol/mqtt/topic", "fsm/internal/...", "fsm/store", segment, vfs, msgpack, xxhash, raft, "github.com/agnivade/levenshtein"},
	"fsm/internal/tables/annotation": {"fsm/internal/base/cowlist", "fsm/internal/base/digest", "fsm/internal/base/table"},
	"fsm/internal/command":           {"fsm/internal/msgstore", "fsm/internal/base/wire"},
	"fsm/internal/rules/death":       {"fsm/internal/base/table"},
	"fsm/internal/base/pieces":       {},
	"fsm/internal/tables/marks":      {"fsm/internal/base/digest", "fsm/internal/msgstore"},
	"fsm/internal/tables/realtime":   {"fsm/internal/base/digest"},
	"fsm/internal/tables/producer":   {"fsm/internal/base/cowlist", "fsm/internal/base/digest"},
	"fsm/internal/rules/route":       {"fsm/internal/base/table"},
	"fsm/internal/base/cowlist":      {},
	"fsm/internal/base/digest":       {xxhash},
	"fsm/internal/msgstore":          {"fsm/internal/base/digest", "fsm/store", segment, vfs},
	"fsm/internal/base/ordered":      {},
	"fsm/internal/base/pattern":      {},
	"fsm/internal/base/spool":        {vfs},
	"fsm/internal/base/table":        {},
	"fsm/internal/base/wire":         {},

	"fsm/internal/base/keyed": {"fsm/internal/base/ordered"},
	"fsm/internal/tables/mqttsession": {
		"fsm/internal/command", "fsm/internal/base/digest", "fsm/internal/base/keyed", "protocol/mqtt/topic",
	},
	"fsm/internal/tables/retained": {"fsm/internal/base/digest", "fsm/internal/base/keyed", "protocol/mqtt/topic"},
	"fsm/internal/rules/hops":      {"fsm/internal/base/table"},
	"fsm/internal/rules/footprint": {"fsm/internal/base/table"},
	"fsm/store":                    {segment, vfs},
	segment:                        {vfs},
	"fsm/store/vfs":                {sys},
	"fsm/store/vfs/vfstest":        {vfs},

	"cluster":                     {"cluster/internal/...", "cluster/ratelog", "cluster/watchdog", segment, vfs, raft, msgpack},
	"cluster/clustertest":         {"cluster"},
	"cluster/connlimit":           {},
	"cluster/internal/certtest":   {},
	"cluster/internal/entrypool":  {raft},
	"cluster/internal/logadapter": {hclog, raft},
	"cluster/internal/peer":       {vfs, msgpack},
	"cluster/internal/resolve":    {},
	"cluster/internal/space":      {},
	"cluster/internal/gossip": {
		"cluster/connlimit", "cluster/internal/peer", "cluster/internal/resolve", "cluster/ratelog",
		"github.com/hashicorp/memberlist",
	},
	"cluster/internal/storage": {
		"cluster/internal/entrypool", segment,
		"cluster/internal/logadapter", "cluster/internal/peer", "cluster/logstore",
		"cluster/snapshotstore", "cluster/stablestore", "cluster/watchdog", vfs, raft,
		"github.com/hashicorp/raft-boltdb/v2", "go.etcd.io/bbolt",
	},
	"cluster/internal/transport": {
		"cluster/internal/entrypool",
		"cluster/internal/space",
		"cluster/connlimit", "cluster/internal/logadapter", "cluster/internal/peer", "cluster/ratelog",
		raft, msgpack, "github.com/hashicorp/go-msgpack/v2/codec",
	},
	"cluster/logstore":      {segment, vfs, raft},
	"cluster/loopback":      {},
	"cluster/ratelog":       {},
	"cluster/pemfile":       {"github.com/youmark/pkcs8"},
	"cluster/snapshotstore": {vfs, raft, hclog},
	"cluster/stablestore":   {vfs, raft, "github.com/hashicorp/raft-boltdb/v2", "go.etcd.io/bbolt/..."},
	"cluster/strangers":     {"cluster/connlimit", "cluster/ratelog"},
	"cluster/watchdog":      {raft},

	"broker":  {"broker/internal/...", "cluster", "cluster/connlimit", "cluster/ratelog", "fsm", "protocol/..."},
	protocols: {},
	"broker/amqp10": {
		"broker/internal/spool",
		"broker", auth, connio, "broker/internal/convert", "broker/internal/expression",
		frontend, "broker/internal/holder", "broker/internal/preface", protocols, "broker/internal/refusal",
		"broker/internal/streamarg", "broker/internal/websocket", "cluster/ratelog", "fsm", "protocol/amqp091",
		"protocol/amqp10",
	},
	"broker/history/mqttcheck": {
		"broker/history", "broker/history/amqpcheck", "protocol/amqp091", "protocol/mqtt",
	},
	"broker/internal/mqttconvert": {
		"broker/internal/convert", reserved, "protocol/amqp091", "protocol/amqp10", "protocol/mqtt",
		"protocol/mqtt/topic",
	},
	"broker/mqtt": {
		"broker", auth, connio, frontend, "broker/internal/mqttconvert", "broker/internal/preface", protocols,
		"broker/internal/websocket", "cluster/ratelog", "fsm", "protocol/amqp091", "protocol/mqtt",
		"protocol/mqtt/topic",
	},
	"broker/internal/auth/ldap": {
		"github.com/go-ldap/ldap/v3", "broker/internal/auth/oauth", "cluster/ratelog", "golang.org/x/text/cases",
		"golang.org/x/text/unicode/norm",
	},
	"broker/internal/federation": {
		"broker", "broker/internal/nodeinfo", shovel, "broker/internal/shovel/spec", "cluster/ratelog", "fsm",
		"protocol/amqp091",
	},
	"broker/internal/websocket":   {"github.com/coder/websocket", netio},
	"broker/internal/reserved":    {"protocol/amqp091"},
	"broker/internal/preface":     {netio, "protocol/amqp091", "protocol/amqp10"},
	"broker/internal/expression":  {"broker/internal/convert", "protocol/amqp091", "protocol/amqp10"},
	"broker/internal/convert":     {reserved, "fsm", "protocol/amqp091", "protocol/amqp10"},
	"broker/internal/census":      {protocols, traffic, "fsm"},
	"broker/internal/connio":      {fairshare},
	"broker/internal/consumerlag": {},
	"broker/internal/dispatch":    {connio, consumerlag, "broker/internal/proposer", "broker/internal/streamarg", traffic, "fsm"},
	"broker/internal/streamarg":   {"broker/internal/expression", "fsm", "protocol/amqp091"},
	"broker/internal/drain":       {"broker/internal/dispatch", "broker/internal/sweep", traffic, "fsm"},
	"broker/internal/flow":        {"cluster", "fsm"},
	fairshare:                     {},
	"broker/internal/latency":     {},
	"broker/internal/listing":     {"fsm"},
	"broker/internal/netio":       {},
	"broker/internal/proposer":    {failure, consumerlag, "broker/internal/flow", "broker/internal/latency", "fsm", "protocol/amqp091", "golang.org/x/sync/semaphore"},
	"broker/internal/repair":      {"cluster", "fsm"},
	"broker/internal/sweep":       {"cluster/ratelog", "broker/internal/dispatch", "broker/internal/flow", "broker/internal/proposer", "fsm"},

	auth:                        {protocols, "broker/internal/auth/ldap", "broker/internal/netio", "protocol/mqtt/topic", auth + "/oauth", auth + "/password", auth + "/strlist", auth + "/throttle", "cluster/ratelog", "fsm"},
	auth + "/strlist":           {},
	auth + "/httpauth":          {auth, fairshare, protocols},
	auth + "/websession":        {"broker", auth, auth + "/httpauth", netio, protocols},
	"broker/internal/webui":     {},
	auth + "/oauth":             {auth + "/strlist", "cluster/ratelog", "cluster/pemfile", "fsm/store/vfs", jose},
	auth + "/password":          {"golang.org/x/crypto/argon2"},
	auth + "/usercheck":         {auth, "cluster"},
	auth + "/throttle":          {},
	"broker/internal/listener":  {netio, "broker/internal/certname", "broker/internal/tlsconfig", "cluster/ratelog", "github.com/pires/go-proxyproto"},
	"broker/internal/refusal":   {"broker/internal/preface", netio, "protocol/..."},
	"broker/internal/tlsconfig": {"cluster/pemfile", "golang.org/x/text/..."},
	"broker/internal/certname":  {},

	failure:                     {"fsm"},
	"broker/internal/browse":    {reserved, connio, dispatch, failure, proposer, "broker/internal/repair", "fsm", "protocol/amqp091"},
	"broker/internal/largebody": {connio, failure, fairshare, "broker/internal/flow", "broker/internal/link", proposer, "fsm"},
	"broker/internal/members":   {traffic, "cluster", "protocol/native"},
	"broker/internal/quota":     {failure, "broker/internal/flow", "fsm"},
	"broker/internal/redrive":   {"fsm", "protocol/amqp091"},
	"broker/internal/term":      {auth, "broker/internal/members", "broker/internal/nodeinfo", proposer, "cluster", "fsm"},
	"broker/internal/unacked":   {dispatch},
	"broker/internal/metering": {
		"broker/internal/redrive",
		"broker/internal/census", connio, dispatch, proposer, "broker/internal/streamarg", traffic, "fsm", "protocol/amqp091",
	},

	bodypool: {},
	"broker/internal/link": {
		auth, bodypool, connio, "broker/internal/link/stream", "fsm", "protocol/amqp091", "github.com/vmihailenco/msgpack/v5",
	},
	"broker/internal/guard":   {"broker", "broker/internal/proposer", "fsm", "protocol/native"},
	"broker/internal/receipt": {"broker/internal/link", "fsm"},
	"broker/internal/holder": {
		"broker", auth, "broker/internal/connio", "broker/internal/link/...", traffic, "cluster", "fsm", "protocol/amqp091",
	},

	"broker/internal/events": {
		protocols,
		auth, "broker/internal/flow", "broker/internal/proposer", "cluster/ratelog", "fsm", "protocol/amqp091",
	},
	"broker/internal/metrics": {
		shovel, "broker/internal/federation", "protocol/mqtt/topic",
		protocols,
		"broker/internal/census", fairshare, "broker/internal/listing", "broker/internal/nodeinfo", traffic, "cluster", "fsm",
		"github.com/prometheus/client_golang/...",
	},
	"broker/internal/link/stream": {bodypool, "cluster"},
	"broker/internal/sessioninfo": {"cluster"},

	"broker/internal/nodeinfo":      {"cluster", traffic},
	"broker/internal/parameter":     {shovel + "/spec", "fsm"},
	"broker/internal/termhash":      {"protocol/amqp091"},
	"broker/internal/timeline":      {"broker/httpapi", "protocol/native"},
	jsontable:                       {"protocol/amqp091"},
	traffic:                         {},
	shovel + "/amqpclient":          {netio, reserved, shovel + "/spec", "cluster/pemfile", "protocol/amqp091"},
	"fsm/internal/tables/shoveltie": {"fsm/internal/base/digest"},
	"broker/internal/spool":         {fairshare, vfs},
	shovel + "/spec":                {jsontable, "protocol/amqp091"},

	// These two use broker as the front ends do.
	shovel: {"broker/internal/spool", "broker", auth, protocols, shovel + "/...", "broker/internal/streamarg", "cluster/ratelog", "fsm", "protocol/amqp091",
		"broker/internal/connio", "broker/internal/fairshare", "broker/internal/nodeinfo"},
	"broker/internal/definitions": {
		"broker", auth, auth + "/password", jsontable, "broker/internal/parameter", shovel + "/spec", "fsm", text,
		"broker/diagnosis",
	},

	frontend: {
		"broker", auth, connio, "broker/internal/holder", "broker/internal/link", netio, protocols, traffic, "cluster/ratelog",
		"fsm", "protocol/amqp091",
	},
	"broker/amqp": {
		reserved,
		bodypool, "broker", auth, "broker/internal/connio", frontend, "broker/internal/holder", protocols, "cluster/ratelog",
		"fsm", "protocol/amqp091",
	},
	"broker/native": {
		reserved,
		"broker", auth, "broker/internal/connio", frontend, "broker/internal/guard", "broker/internal/listing", protocols,
		"broker/internal/flow", "fsm", "protocol/native",
	},
	"broker/management": {
		"broker/internal/convert",
		"broker/internal/federation",
		"broker/internal/mqttconvert",
		reserved,
		protocols,
		"broker/diagnosis", fairshare, "broker/internal/latency", "broker/internal/listing",
		"broker", auth, auth + "/httpauth", auth + "/password", "broker/internal/definitions", jsontable, netio,
		"broker/internal/drain", "broker/internal/nodeinfo", "broker/internal/parameter", shovel, shovel + "/spec",
		"broker/internal/flow", "broker/internal/termhash", traffic, "fsm", "protocol/...", text,
	},
	"broker/relay": {"broker/internal/preface", "broker", fairshare, frontend, netio, "broker/internal/refusal", "cluster", "cluster/ratelog", "protocol/amqp091"},
	"broker/httpapi": {
		protocols,
		"broker/internal/nodeinfo", "broker/internal/webui",
		"broker", auth, auth + "/httpauth", fairshare, "cluster", "fsm", "protocol/native",
		"broker/internal/metrics", "github.com/prometheus/client_golang/...",
	},
	"broker/server": {
		"broker/internal/repair", "broker/internal/term", "broker/internal/federation", auth + "/ldap",
		"broker/mqtt",
		frontend,
		"broker/amqp10", "broker/internal/sessioninfo",
		"broker/internal/holder", "broker/internal/metrics",
		auth + "/websession",
		"broker/diagnosis", "broker/internal/timeline", traffic,
		"broker", "broker/amqp", "broker/httpapi", "broker/management", "broker/native", "broker/relay",
		auth, auth + "/oauth", "broker/internal/certname", "broker/internal/listener", "broker/internal/refusal", "broker/internal/tlsconfig",
		"broker/internal/definitions", "broker/internal/nodeinfo", shovel, "broker/internal/spool", "cluster", "fsm",
		"protocol/...", vfs,
	},

	"fsm/internal/rules/route/routetest": {"fsm/internal/base/table/..."},
	"fsm/internal/base/table/tabletest":  {},
	auth + "/oauth/oauthtest":            {jose},
	"broker/internal/tlsconfig/tlstest":  {"broker/internal/tlsconfig"},
	"broker/internal/webtest":            {"broker", "broker/internal/nodetest", "broker/server"},

	"broker/internal/nodetest": {
		"broker", "broker/server", "cluster", "cluster/clustertest", "cluster/stablestore", "fsm", vfs,
	},

	"broker/amqp/amqptest": {"protocol/amqp091"},
	"broker/brokertest":    {"broker/server", "cluster"},
	"broker/faults":        {},
	"broker/history":       {},
	"broker/simulation": {
		"broker/history/mqttcheck",
		"broker", "broker/history", "broker/server", "client", "cluster", "cluster/stablestore",
		"fsm", "fsm/store", vfs, "broker/history/amqpcheck", "protocol/amqp091",
	},
	"broker/history/amqpcheck": {"broker/history", "protocol/amqp091"},

	"client": {"protocol/native"},

	"broker/diagnosis": {"broker/httpapi", "fsm", "protocol/native", "github.com/agnivade/levenshtein"},

	"cmd/warren":                 {"cmd/internal/cli"},
	"cmd/internal/driver/amqp10": {"github.com/Azure/go-amqp", "cmd/internal/cli", "cmd/internal/driver", "protocol/amqp091"},
	"cmd/internal/driver":        {"protocol/amqp091"},
	"cmd/internal/cli": {
		"cluster/pemfile", "cluster/ratelog",
		"broker/diagnosis", "protocol/backupfile", "protocol/amqp10", "protocol/mqtt/topic",
		"broker/server", "client", "cmd/internal/...", "fsm", "protocol/native", kong, text, "golang.org/x/term",
	},
	"cmd/internal/adminapi":   {},
	"cmd/internal/atomicfile": {},
	"cmd/internal/migrate":    {"cluster/pemfile", "cmd/internal/adminapi", "fsm", amqp091},
	"cmd/internal/config": {
		"broker/server", "cluster", "cmd/internal/units", kong, sys, text,
		"github.com/BurntSushi/toml", "github.com/agnivade/levenshtein", "go.yaml.in/yaml/v3",
	},
	"cmd/internal/bench": {
		"cmd/internal/driver",
		"client", "cmd/internal/bench/usage", "cmd/internal/ledger", amqp091,
		"github.com/HdrHistogram/hdrhistogram-go", "github.com/nats-io/nats.go/...",
	},
	"cmd/internal/bench/systems": {
		"cmd/internal/driver",
		"client", "cluster/loopback", "cmd/internal/adminapi", "cmd/internal/bench", "cmd/internal/localcluster",
	},
	"cmd/internal/bench/ratios": {"protocol/mqtt", "cmd/internal/bench/...", amqp091},
	"cmd/internal/bench/usage":  {sys},
	"cmd/internal/bench/scale": {
		"client", "cmd/internal/adminapi", "cmd/internal/bench/...", "cmd/internal/localcluster",
		"protocol/native", amqp091,
	},
	"cmd/internal/chaos": {
		"broker/history/mqttcheck",
		"cmd/internal/driver",
		"broker/history", "client", "cmd/internal/chaos/...", "cmd/internal/ledger", "cmd/internal/localcluster",
		"broker/history/amqpcheck", "protocol/amqp091", "protocol/native", vfs, sys,
	},
	"cmd/internal/chaos/abuse":      {"cmd/internal/chaos/clients", "protocol/amqp091"},
	"cmd/internal/chaos/closes":     {},
	"cmd/internal/chaos/clients":    {"client", "protocol/amqp091", amqp091},
	"cmd/internal/chaos/conditions": {"broker/server", vfs},
	"cmd/internal/chaos/network":    {"cluster", "cluster/loopback", sys},
	"cmd/internal/demo":             {"client", "cmd/internal/bench", "cmd/internal/localcluster"},
	"cmd/internal/ledger":           {},
	"cmd/internal/completion":       {kong},
	"cmd/internal/doctor":           {"broker/diagnosis", "broker/server", vfs, sys},
	"cmd/internal/localcluster":     {"client", "cluster/loopback", "cmd/internal/pki", "protocol/native", vfs},
	"cmd/internal/pki":              {"cmd/internal/atomicfile"},
	"cmd/internal/systemd":          {"cluster/ratelog"},
	"testdata/clients/failover":     {amqp091},
	"cmd/internal/units":            {"github.com/dustin/go-humanize", "github.com/xhit/go-str2duration/v2"},
}

func TestImportsAreAllowed(t *testing.T) {
	for _, s := range sources(t) {
		if s.test() || within(s.name, "cmd/internal/test") || within(s.name, "broker/internal/test") {
			continue
		}
		allowed, known := allowedImports[s.dir()]
		if !known {
			t.Errorf("%s: package %s is not in allowedImports", s.name, s.dir())
			continue
		}
		for _, p := range s.imports() {
			if host, _, _ := strings.Cut(p, "/"); !strings.Contains(host, ".") {
				continue // standard library
			}
			p = strings.TrimPrefix(p, module)
			if !slices.ContainsFunc(allowed, func(pattern string) bool {
				dir, tree := strings.CutSuffix(pattern, "/...")
				return p == dir || tree && within(p, dir)
			}) {
				t.Errorf("%s imports %s, which is not allowed for %s", s.name, p, s.dir())
			}
		}
	}
}

func TestRule24OnlyOneFileOfFSMImportsRaft(t *testing.T) {
	for _, s := range sources(t) {
		if within(s.name, "fsm") && !s.test() && s.name != "fsm/raft.go" && slices.Contains(s.imports(), raft) {
			t.Errorf("%s imports hashicorp/raft; only fsm/raft.go may", s.name)
		}
	}
}
