package tidy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layer is a row of the table in docs/internals/architecture.md. Lists are separated by spaces.
type layer struct {
	dirs      string // the layer's directory, then the public packages that belong to it
	libraries string // the modules that it may import, without their hosts
}

// A package imports only from its own layer and the later ones. Tests and main packages are exempt.
var layers = []layer{
	{"cmd/internal/test", "go-rod/rod"},
	{"cmd/internal/cli cmd/warren", "alecthomas/kong x/term x/text"},
	{"cmd/internal/tools", "HdrHistogram/hdrhistogram-go nats-io/nats.go rabbitmq/amqp091-go x/sys"},
	{"cmd/internal/remote", "age klauspost/compress minio/minio-go prometheus/client_golang rabbitmq/amqp091-go x/sync x/text"},
	{"cmd/internal/host", "BurntSushi/toml agnivade/levenshtein alecthomas/kong dustin/go-humanize " +
		"xhit/go-str2duration yaml/v3 x/sys x/text"},
	{"broker/internal/test broker/brokertest broker/simulation broker/history broker/faults", ""},
	{"broker/server", ""},
	{"broker/internal/admin broker/management broker/httpapi broker/diagnosis",
		"agnivade/levenshtein prometheus/client_golang proto/slim/otlp protobuf x/text"},
	{"broker/internal/bridge", ""},
	{"broker/internal/frontend broker/amqp broker/amqp10 broker/mqtt broker/native broker/relay",
		"klauspost/compress pierrec/lz4 x/sync"},
	{"broker", ""},
	{"broker/internal/leader", "x/sync"},
	{"broker/internal/internode", "vmihailenco/msgpack"},
	{"broker/internal/auth", "go-jose/go-jose go-ldap/ldap x/crypto x/oauth2 x/sync x/text"},
	{"broker/internal/stats", ""},
	{"broker/internal/limit", ""},
	{"broker/internal/socket", "coder/websocket pires/go-proxyproto x/text"},
	{"broker/internal/format", ""},
	{"cluster", "hashicorp/raft hashicorp/raft-boltdb hashicorp/memberlist hashicorp/go-hclog " +
		"hashicorp/go-msgpack vmihailenco/msgpack youmark/pkcs8 bbolt"},
	{"fsm", "hashicorp/raft vmihailenco/msgpack"},
	{"fsm/internal/tables", "cespare/xxhash"},
	{"fsm/internal/rules", "agnivade/levenshtein vmihailenco/msgpack"},
	{"fsm/internal/command", ""},
	{"fsm/internal/msgstore", ""},
	{"fsm/internal/base", "cespare/xxhash"},
	{"fsm/store", "x/sys"},
	{"client", ""},
	{"protocol", ""},
}

// narrowed lists all that a top-level directory may import from the others. Only broker's test layer
// uses the client, so that an embedded server does not link it.
var narrowed = map[string]string{
	"broker":  "cluster fsm protocol",
	"cluster": "fsm/store/vfs fsm/store/segment",
	"fsm":     "protocol/mqtt/topic",
}

func withinAny(name, dirs string) bool {
	return slices.ContainsFunc(strings.Fields(dirs), func(dir string) bool { return within(name, dir) })
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(dir string) int {
	return slices.IndexFunc(layers, func(l layer) bool {
		return dir == l.dirs || l.dirs != "broker" && l.dirs != "fsm" && withinAny(dir, l.dirs)
	})
}

func mayImport(dir, imported string) bool {
	own := layerOf(dir)
	target, ofWarren := strings.CutPrefix(imported, module)
	if !ofWarren {
		host, library, _ := strings.Cut(imported, "/")
		return !strings.Contains(host, ".") || withinAny(library, layers[own].libraries)
	}
	top, _, _ := strings.Cut(dir, "/")
	if only, ok := narrowed[top]; ok && own != layerOf("broker/internal/test") && !withinAny(target, top+" "+only) {
		return false
	}
	return layerOf(target) >= own
}

func TestImportsFollowTheLayers(t *testing.T) {
	for _, s := range sources(t) {
		if s.test() || s.file.Name.Name == "main" {
			continue
		}
		if layerOf(s.dir()) < 0 {
			t.Fatalf("%s is in no layer; see docs/internals/architecture.md", s.dir())
		}
		for _, p := range s.imports() {
			secondRaft := p == "github.com/hashicorp/raft" && s.dir() == "fsm" && s.name != "fsm/raft.go" // rule 24
			if secondRaft || !mayImport(s.dir(), p) {
				t.Errorf("%s may not import %s", s.name, p)
			}
		}
	}
}

func TestForbiddenImportsAreDetected(t *testing.T) {
	for dir, imported := range map[string]string{
		"broker/internal/limit/flow": module + "broker",
		"broker":                     module + "broker/amqp",
		"broker/server":              module + "client",
		"cluster/logstore":           module + "fsm/store",
		"client":                     "golang.org/x/sys/unix",
	} {
		if mayImport(dir, imported) {
			t.Errorf("%s may import %s", dir, imported)
		}
	}
}

// The tests of the manual check that the links resolve.
func TestArchitectureListsTheLayersInOrder(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/internals/architecture.md"))
	rest := string(page)
	for _, l := range layers {
		dir, found := strings.Fields(l.dirs)[0], false
		if _, rest, found = strings.Cut(rest, "| ["+dir+"](../../"+dir+"/README.md) |"); !found {
			t.Fatalf("the row of %s is missing or out of order (error: %v)", dir, err)
		}
	}
}
