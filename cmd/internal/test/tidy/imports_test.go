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
	fairshare   = "broker/internal/limit/fairshare"
	frontend    = "broker/internal/frontend"
	netio       = "broker/internal/socket/netio"
	traffic     = "broker/internal/stats/traffic"
	shovel      = "broker/internal/bridge/shovel"
	jsontable   = "broker/internal/format/jsontable"
	protocols   = "broker/internal/format/protocols"
	failure     = "broker/internal/format/failure"
	connio      = "broker/internal/limit/connio"
	dispatch    = "broker/internal/leader/dispatch"
	consumerlag = "broker/internal/limit/consumerlag"
	bodypool    = "broker/internal/limit/bodypool"
	proposer    = "broker/internal/leader/proposer"
	reserved    = "broker/internal/format/reserved"
	segment     = "fsm/store/segment"
	jose        = "github.com/go-jose/go-jose/v4"
)

// allowedImports lists what each package may import besides the standard library. Warren's paths
// omit the module, and "x/..." includes everything below x. Keep docs/internals/architecture.md in step.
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
		"broker/internal/limit/spool",
		"broker", auth, connio, "broker/internal/format/convert", "broker/internal/format/expression",
		frontend, "broker/internal/frontend/holder", "broker/internal/socket/preface", protocols, "broker/internal/socket/refusal",
		"broker/internal/format/streamarg", "broker/internal/socket/websocket", "cluster/ratelog", "fsm", "protocol/amqp091",
		"protocol/amqp10",
	},
	"broker/history/mqttcheck": {
		"broker/history", "broker/history/amqpcheck", "protocol/amqp091", "protocol/mqtt",
	},
	"broker/internal/format/mqttconvert": {
		"broker/internal/format/convert", reserved, "protocol/amqp091", "protocol/amqp10", "protocol/mqtt",
		"protocol/mqtt/topic",
	},
	"broker/mqtt": {
		"broker", auth, connio, frontend, "broker/internal/format/mqttconvert", "broker/internal/socket/preface", protocols,
		"broker/internal/socket/websocket", "cluster/ratelog", "fsm", "protocol/amqp091", "protocol/mqtt",
		"protocol/mqtt/topic",
	},
	"broker/internal/auth/ldap": {
		"github.com/go-ldap/ldap/v3", "broker/internal/auth/oauth", "cluster/ratelog", "golang.org/x/text/cases",
		"golang.org/x/text/unicode/norm",
	},
	"broker/internal/bridge/federation": {
		"broker", "broker/internal/internode/nodeinfo", shovel, "broker/internal/format/spec", "cluster/ratelog", "fsm",
		"protocol/amqp091",
	},
	"broker/internal/socket/websocket":  {"github.com/coder/websocket", netio},
	"broker/internal/format/reserved":   {"protocol/amqp091"},
	"broker/internal/socket/preface":    {netio, "protocol/amqp091", "protocol/amqp10"},
	"broker/internal/format/expression": {"broker/internal/format/convert", "protocol/amqp091", "protocol/amqp10"},
	"broker/internal/format/convert":    {reserved, "fsm", "protocol/amqp091", "protocol/amqp10"},
	"broker/internal/stats/census":      {protocols, traffic, "fsm"},
	"broker/internal/limit/connio":      {fairshare},
	"broker/internal/limit/consumerlag": {},
	"broker/internal/leader/dispatch":   {connio, consumerlag, "broker/internal/leader/proposer", "broker/internal/format/streamarg", traffic, "fsm"},
	"broker/internal/format/streamarg":  {"broker/internal/format/expression", "fsm", "protocol/amqp091"},
	"broker/internal/leader/drain":      {"broker/internal/leader/dispatch", "broker/internal/leader/sweep", traffic, "fsm"},
	"broker/internal/limit/flow":        {"cluster", "fsm"},
	fairshare:                           {},
	"broker/internal/stats/latency":     {},
	"broker/internal/stats/listing":     {"fsm"},
	"broker/internal/socket/netio":      {},
	"broker/internal/leader/proposer":   {failure, consumerlag, "broker/internal/limit/flow", "broker/internal/stats/latency", "fsm", "protocol/amqp091", "golang.org/x/sync/semaphore"},
	"broker/internal/internode/repair":  {"cluster", "fsm"},
	"broker/internal/leader/sweep":      {"cluster/ratelog", "broker/internal/leader/dispatch", "broker/internal/limit/flow", "broker/internal/leader/proposer", "fsm"},

	auth:                               {protocols, "broker/internal/auth/ldap", "broker/internal/socket/netio", "protocol/mqtt/topic", auth + "/oauth", auth + "/password", auth + "/strlist", auth + "/throttle", "cluster/ratelog", "fsm"},
	auth + "/strlist":                  {},
	auth + "/httpauth":                 {auth, fairshare, protocols},
	auth + "/websession":               {"broker", auth, auth + "/httpauth", netio, protocols},
	"broker/internal/admin/webui":      {},
	auth + "/oauth":                    {auth + "/strlist", "cluster/ratelog", "cluster/pemfile", "fsm/store/vfs", jose},
	auth + "/password":                 {"golang.org/x/crypto/argon2"},
	auth + "/usercheck":                {auth, "cluster"},
	auth + "/throttle":                 {},
	"broker/internal/socket/listener":  {netio, "broker/internal/socket/certname", "broker/internal/socket/tlsconfig", "cluster/ratelog", "github.com/pires/go-proxyproto"},
	"broker/internal/socket/refusal":   {"broker/internal/socket/preface", netio, "protocol/..."},
	"broker/internal/socket/tlsconfig": {"cluster/pemfile", "golang.org/x/text/..."},
	"broker/internal/socket/certname":  {},

	failure:                             {"fsm"},
	"broker/internal/leader/browse":     {reserved, connio, dispatch, failure, proposer, "broker/internal/internode/repair", "fsm", "protocol/amqp091"},
	"broker/internal/leader/largebody":  {connio, failure, fairshare, "broker/internal/limit/flow", "broker/internal/internode/link", proposer, "fsm"},
	"broker/internal/internode/members": {traffic, "cluster", "protocol/native"},
	"broker/internal/limit/quota":       {failure, "broker/internal/limit/flow", "fsm"},
	"broker/internal/leader/redrive":    {"fsm", "protocol/amqp091"},
	"broker/internal/leader/term":       {auth, "broker/internal/internode/members", "broker/internal/internode/nodeinfo", proposer, "cluster", "fsm"},
	"broker/internal/leader/unacked":    {dispatch},
	"broker/internal/leader/metering": {
		"broker/internal/leader/redrive",
		"broker/internal/stats/census", connio, dispatch, proposer, "broker/internal/format/streamarg", traffic, "fsm", "protocol/amqp091",
	},

	bodypool: {},
	"broker/internal/internode/link": {
		auth, bodypool, connio, "broker/internal/internode/link/stream", "fsm", "protocol/amqp091", "github.com/vmihailenco/msgpack/v5",
	},
	"broker/internal/frontend/guard":    {"broker", "broker/internal/leader/proposer", "fsm", "protocol/native"},
	"broker/internal/internode/receipt": {"broker/internal/internode/link", "fsm"},
	"broker/internal/frontend/holder": {
		"broker", auth, "broker/internal/limit/connio", "broker/internal/internode/link/...", traffic, "cluster", "fsm", "protocol/amqp091",
	},

	"broker/internal/leader/events": {
		protocols,
		auth, "broker/internal/limit/flow", "broker/internal/leader/proposer", "cluster/ratelog", "fsm", "protocol/amqp091",
	},
	"broker/internal/admin/metrics": {
		shovel, "broker/internal/bridge/federation", "protocol/mqtt/topic",
		protocols,
		"broker/internal/stats/census", fairshare, "broker/internal/stats/listing", "broker/internal/internode/nodeinfo", traffic, "cluster", "fsm",
		"github.com/prometheus/client_golang/...",
	},
	"broker/internal/internode/link/stream": {bodypool, "cluster"},
	"broker/internal/internode/sessioninfo": {"cluster"},

	"broker/internal/internode/nodeinfo": {"cluster", traffic},
	"broker/internal/format/parameter":   {shovel + "/spec", "fsm"},
	"broker/internal/format/termhash":    {"protocol/amqp091"},
	"broker/internal/admin/timeline":     {"broker/httpapi", "protocol/native"},
	jsontable:                            {"protocol/amqp091"},
	traffic:                              {},
	shovel + "/amqpclient":               {netio, reserved, shovel + "/spec", "cluster/pemfile", "protocol/amqp091"},
	"fsm/internal/tables/shoveltie":      {"fsm/internal/base/digest"},
	"broker/internal/limit/spool":        {fairshare, vfs},
	shovel + "/spec":                     {jsontable, "protocol/amqp091"},

	// These two use broker as the front ends do.
	shovel: {"broker/internal/limit/spool", "broker", auth, protocols, shovel + "/...", "broker/internal/format/streamarg", "cluster/ratelog", "fsm", "protocol/amqp091",
		"broker/internal/limit/connio", "broker/internal/limit/fairshare", "broker/internal/internode/nodeinfo"},
	"broker/internal/admin/definitions": {
		"broker", auth, auth + "/password", jsontable, "broker/internal/format/parameter", shovel + "/spec", "fsm", text,
		"broker/diagnosis",
	},

	frontend: {
		"broker", auth, connio, "broker/internal/frontend/holder", "broker/internal/internode/link", netio, protocols, traffic, "cluster/ratelog",
		"fsm", "protocol/amqp091",
	},
	"broker/amqp": {
		reserved,
		bodypool, "broker", auth, "broker/internal/limit/connio", frontend, "broker/internal/frontend/holder", protocols, "cluster/ratelog",
		"fsm", "protocol/amqp091",
	},
	"broker/native": {
		reserved,
		"broker", auth, "broker/internal/limit/connio", frontend, "broker/internal/frontend/guard", "broker/internal/stats/listing", protocols,
		"broker/internal/limit/flow", "fsm", "protocol/native",
	},
	"broker/management": {
		"broker/internal/format/convert",
		"broker/internal/bridge/federation",
		"broker/internal/format/mqttconvert",
		reserved,
		protocols,
		"broker/diagnosis", fairshare, "broker/internal/stats/latency", "broker/internal/stats/listing",
		"broker", auth, auth + "/httpauth", auth + "/password", "broker/internal/admin/definitions", jsontable, netio,
		"broker/internal/leader/drain", "broker/internal/internode/nodeinfo", "broker/internal/format/parameter", shovel, shovel + "/spec",
		"broker/internal/limit/flow", "broker/internal/format/termhash", traffic, "fsm", "protocol/...", text,
	},
	"broker/relay": {"broker/internal/socket/preface", "broker", fairshare, frontend, netio, "broker/internal/socket/refusal", "cluster", "cluster/ratelog", "protocol/amqp091"},
	"broker/httpapi": {
		protocols,
		"broker/internal/internode/nodeinfo", "broker/internal/admin/webui",
		"broker", auth, auth + "/httpauth", fairshare, "cluster", "fsm", "protocol/native",
		"broker/internal/admin/metrics", "github.com/prometheus/client_golang/...",
	},
	"broker/server": {
		"broker/internal/internode/repair", "broker/internal/leader/term", "broker/internal/bridge/federation", auth + "/ldap",
		"broker/mqtt",
		frontend,
		"broker/amqp10", "broker/internal/internode/sessioninfo",
		"broker/internal/frontend/holder", "broker/internal/admin/metrics",
		auth + "/websession",
		"broker/diagnosis", "broker/internal/admin/timeline", traffic,
		"broker", "broker/amqp", "broker/httpapi", "broker/management", "broker/native", "broker/relay",
		auth, auth + "/oauth", "broker/internal/socket/certname", "broker/internal/socket/listener", "broker/internal/socket/refusal", "broker/internal/socket/tlsconfig",
		"broker/internal/admin/definitions", "broker/internal/internode/nodeinfo", shovel, "broker/internal/limit/spool", "cluster", "fsm",
		"protocol/...", vfs,
	},

	"fsm/internal/rules/route/routetest":       {"fsm/internal/base/table/..."},
	"fsm/internal/base/table/tabletest":        {},
	auth + "/oauth/oauthtest":                  {jose},
	"broker/internal/socket/tlsconfig/tlstest": {"broker/internal/socket/tlsconfig"},
	"broker/internal/test/webtest":             {"broker", "broker/internal/test/nodetest", "broker/server"},

	"broker/internal/test/nodetest": {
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

	"cmd/warren":                       {"cmd/internal/cli"},
	"cmd/internal/tools/driver/amqp10": {"github.com/Azure/go-amqp", "cmd/internal/cli", "cmd/internal/tools/driver", "protocol/amqp091"},
	"cmd/internal/tools/driver":        {"protocol/amqp091"},
	"cmd/internal/cli": {
		"cluster/pemfile", "cluster/ratelog",
		"broker/diagnosis", "protocol/backupfile", "protocol/amqp10", "protocol/mqtt/topic",
		"broker/server", "client", "cmd/internal/...", "fsm", "protocol/native", kong, text, "golang.org/x/term",
	},
	"cmd/internal/remote/adminapi": {},
	"cmd/internal/host/atomicfile": {},
	"cmd/internal/remote/migrate":  {"cluster/pemfile", "cmd/internal/remote/adminapi", "fsm", amqp091},
	"cmd/internal/host/config": {
		"broker/server", "cluster", "cmd/internal/host/units", kong, sys, text,
		"github.com/BurntSushi/toml", "github.com/agnivade/levenshtein", "go.yaml.in/yaml/v3",
	},
	"cmd/internal/tools/bench": {
		"cmd/internal/tools/driver",
		"client", "cmd/internal/tools/bench/usage", "cmd/internal/tools/ledger", amqp091,
		"github.com/HdrHistogram/hdrhistogram-go", "github.com/nats-io/nats.go/...",
	},
	"cmd/internal/tools/bench/systems": {
		"cmd/internal/tools/driver",
		"client", "cluster/loopback", "cmd/internal/remote/adminapi", "cmd/internal/tools/bench", "cmd/internal/host/localcluster",
	},
	"cmd/internal/tools/bench/ratios": {"protocol/mqtt", "cmd/internal/tools/bench/...", amqp091},
	"cmd/internal/tools/bench/usage":  {sys},
	"cmd/internal/tools/bench/scale": {
		"client", "cmd/internal/remote/adminapi", "cmd/internal/tools/bench/...", "cmd/internal/host/localcluster",
		"protocol/native", amqp091,
	},
	"cmd/internal/tools/chaos": {
		"broker/history/mqttcheck",
		"cmd/internal/tools/driver",
		"broker/history", "client", "cmd/internal/tools/chaos/...", "cmd/internal/tools/ledger", "cmd/internal/host/localcluster",
		"broker/history/amqpcheck", "protocol/amqp091", "protocol/native", vfs, sys,
	},
	"cmd/internal/tools/chaos/abuse":      {"cmd/internal/tools/chaos/clients", "protocol/amqp091"},
	"cmd/internal/tools/chaos/closes":     {},
	"cmd/internal/tools/chaos/clients":    {"client", "protocol/amqp091", amqp091},
	"cmd/internal/tools/chaos/conditions": {"broker/server", vfs},
	"cmd/internal/tools/chaos/network":    {"cluster", "cluster/loopback", sys},
	"cmd/internal/tools/demo":             {"client", "cmd/internal/tools/bench", "cmd/internal/host/localcluster"},
	"cmd/internal/tools/ledger":           {},
	"cmd/internal/cli/completion":         {kong},
	"cmd/internal/host/doctor":            {"broker/diagnosis", "broker/server", vfs, sys},
	"cmd/internal/host/localcluster":      {"client", "cluster/loopback", "cmd/internal/host/pki", "protocol/native", vfs},
	"cmd/internal/host/pki":               {"cmd/internal/host/atomicfile"},
	"cmd/internal/host/systemd":           {"cluster/ratelog"},
	"testdata/clients/failover":           {amqp091},
	"cmd/internal/host/units":             {"github.com/dustin/go-humanize", "github.com/xhit/go-str2duration/v2"},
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
