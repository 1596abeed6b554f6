package access

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// constants returns the literal values of a package's constants whose names match, by name.
func constants(t *testing.T, dir, names string) map[string]string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join("../../../..", dir, "*.go"))
	wanted, found := regexp.MustCompile(names), map[string]string{}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			group, ok := d.(*ast.GenDecl)
			if !ok || group.Tok != token.CONST {
				continue
			}
			for _, spec := range group.Specs {
				spec := spec.(*ast.ValueSpec)
				for i, id := range spec.Names {
					if !wanted.MatchString(id.Name) {
						continue
					}
					if found[id.Name] = ""; i < len(spec.Values) {
						if literal, ok := spec.Values[i].(*ast.BasicLit); ok {
							found[id.Name] = strings.Trim(literal.Value, `"`)
						}
					}
				}
			}
		}
	}
	if len(found) == 0 {
		t.Fatalf("%s has no constant that matches %s", dir, names)
	}
	return found
}

func TestEveryAMQPMethodHasAnEntry(t *testing.T) {
	covered := append([]amqp091.MethodID{ // the matrix sends these around its requests
		amqp091.ConnectionTuneOkID, amqp091.ConnectionCloseID, amqp091.ConnectionCloseOkID,
		amqp091.ChannelOpenID, amqp091.ChannelCloseID, amqp091.ChannelCloseOkID}, strayMethods...)
	for _, r := range requests() {
		for _, m := range r.amqp {
			covered = append(covered, m.ID())
		}
	}
	for class := range uint16(256) {
		for method := range uint16(256) {
			if id := amqp091.MakeMethodID(class, method); id.FromClient() && !slices.Contains(covered, id) {
				t.Errorf("%s has no entry in requests", id)
			}
		}
	}
}

func TestEveryNativeFrameTypeHasAnEntry(t *testing.T) {
	covered := []native.Type{
		native.TypeHello, native.TypeChannelOpen, native.TypeChannelClose, // sent around the requests
		native.TypeObserve, native.TypeGuard, // they only precede other requests; see client/repeat_test.go
		native.TypeResume, // see TestOnlyItsOwnClientResumesASession in broker/internal/test/resume
	}
	covered = append(covered, brokerFrames...)
	for _, r := range requests() {
		for _, f := range r.native {
			covered = append(covered, f.FrameType())
		}
	}
	for name, value := range constants(t, "protocol/native", `^Type[A-Z]`) {
		if n, err := strconv.ParseUint(value, 0, 32); err != nil || !slices.Contains(covered, native.Type(n)) {
			t.Errorf("native.%s has no entry in requests", name)
		}
	}
}

// brokerFrames are the native frames that only the broker sends.
var brokerFrames = []native.Type{native.TypeDeliver, native.TypeRedirect, native.TypeReturn, native.TypeFlow, native.TypeExpired}

func TestClientsCannotSendBrokerFrames(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		frames := map[native.Type]native.Frame{native.TypeDeliver: &native.Deliver{},
			native.TypeRedirect: &native.Redirect{},
			native.TypeReturn:   &native.Return{}, native.TypeFlow: &native.Flow{}, native.TypeExpired: &native.Expired{}}
		for _, kind := range brokerFrames {
			conn := c.openNative(bystander, home)
			conn.expect(native.CommandInvalid, frames[kind])
			conn.expectClosed()
		}
	})
}

func TestEveryListKindHasAnEntry(t *testing.T) {
	for name, kind := range constants(t, "protocol/native", `^List[A-Z]`) {
		if !slices.ContainsFunc(listings, func(l listing) bool { return l.kind == kind }) {
			t.Errorf("native.%s has no entry in listings", name)
		}
	}
}

// brokerOpcodes are the commands that no AMQP or native request names. The broker proposes most of
// them on its own, or as a consequence of a request that was already permitted.
var brokerOpcodes = map[string]string{
	"Expire":              "a TTL ends",
	"DeadLetter":          "the exchange was checked when the queue was declared",
	"Trim":                "a queue exceeds its length limit",
	"Release":             "a delay ends; the exchange was checked at the publish",
	"Claim":               "precedes a delivery to a permitted consumer",
	"Mark":                "precedes a delivery to a permitted consumer",
	"MarkRuns":            "precedes a delivery to a permitted consumer",
	"ScaleLimits":         "the smallest memory budget changes",
	"LimitDelayIDs":       "the smallest memory budget changes",
	"Schedule":            "a queued message is early",
	"EnqueueScheduled":    "restores a queue; checked like Enqueue",
	"ClockOffset":         "a leadership begins, or a wall clock jumps",
	"ConsumerPresence":    "follows a permitted consume or its end",
	"UseQueue":            "a get or a passive declaration renews x-expires",
	"DeleteUnused":        "an auto-delete or x-expires queue is unused",
	"DropUpload":          "discards a session's own body parts",
	"ClientGone":          "a connection ends",
	"LeaderStarted":       "a leadership begins",
	"LeaderResumed":       "a leadership begins",
	"RecordRecovery":      "the first leadership after a recovery begins",
	"CreateVhost":         "replaces a PutVhost that was already permitted",
	"MarkLate":            "a node has not reported its sessions to a new leader",
	"OpenSession":         "records a connection that was admitted",
	"RecordClient":        "records what a session was permitted to consume, for the next leader",
	"Once":                "identifies a command that was already permitted",
	"Matched":             "carries a command that was already permitted",
	"Steps":               "numbers commands that were already permitted",
	"DropExclusive":       "a leadership begins",
	"DropTransient":       "the whole cluster has restarted",
	"MemberBoots":         "records restarts of nodes",
	"Audit":               "compares the nodes' states",
	"FoundCluster":        "a cluster is formed",
	"PutConsoleKey":       "the cluster has no key for the console's sessions",
	"LogOut":              "only over HTTP, for the session of the request",
	"PutPolicies":         "only in an import, which needs an administrator",
	"TrashMessages":       "replaces a DeleteMessages that was already permitted",
	"MarkNewCluster":      "no leader proposes it",
	"SetDefaultLogin":     "a node's settings have a new password",
	"RaiseFeatureLevel":   "all nodes support a higher level",
	"PublishEvent":        "a change matches a binding of the event exchange, which needed a permission",
	"Enqueue":             "a shovel moves a message; its ends were checked when it was set",
	"Forward":             "no leader proposes it",
	"PublishOrDefer":      "a shovel publishes; each message is checked as in a transaction",
	"CopyToStream":        "a shovel copies a stream; its ends were checked when it was set",
	"PutShovelPosition":   "a shovel has forwarded messages from a stream",
	"AdvanceCursor":       "follows the acknowledgement of a permitted delivery",
	"Annotate":            "only over AMQP 1.0; broker/internal/frontend tests its read permission",
	"DeleteCursor":        "only over HTTP; see the matrix in broker/management",
	"DeleteStreamName":    "only over HTTP; see the matrix in broker/management",
	"CountSubscription":   "follows a permitted subscription of the stream protocol",
	"PauseQueue":          "only over HTTP; see the matrix in broker/management",
	"Previewed":           "only over HTTP; see the matrix in broker/management",
	"BeginRestore":        "only over HTTP; see the matrix in broker/management",
	"RestorePart":         "only over HTTP; see the matrix in broker/management",
	"RestoreImage":        "only over HTTP; see the matrix in broker/management",
	"RestoreMessages":     "only over HTTP; see the matrix in broker/management",
	"RestoreShared":       "only over HTTP; see the matrix in broker/management",
	"FinishRestore":       "only over HTTP; see the matrix in broker/management",
	"ReleaseLinks":        "only over HTTP; see the matrix in broker/management",
	"PutVhostSettings":    "only over HTTP; see the matrix in broker/management",
	"PutTrashTime":        "only over HTTP; see the matrix in broker/management",
	"DeleteTrash":         "only over HTTP; see the matrix in broker/management",
	"PutParameter":        "only over HTTP; see the matrix in broker/management",
	"PutShovel":           "only over HTTP; see the matrix in broker/management",
	"DeleteCorrupt":       "needs a corrupt file; see TestFlippedBitIsDeletedOnlyWithReadPermission",
	"PutUpstream":         "only over HTTP; see the tests in broker/internal/bridge/federation",
	"DeleteParameter":     "only over HTTP, or when a shovel has finished",
	"AdoptDefaultUser":    "precedes an administrator's change of the default user",
	"DeleteMQTTSession":   "when it is due, or over HTTP; see the matrix in broker/management",
	"DeleteRetained":      "when it is due, or over HTTP; see the matrix in broker/management",
	"ConnectMQTT":         "only over MQTT; see the tests of broker/mqtt",
	"DisconnectMQTT":      "only over MQTT; see the tests of broker/mqtt",
	"SubscribeMQTT":       "only over MQTT; see the tests of broker/mqtt",
	"UnsubscribeMQTT":     "only over MQTT; see the tests of broker/mqtt",
	"PublishMQTT":         "only over MQTT; see the tests of broker/mqtt",
	"ChangeSubscriptions": "only over MQTT; see the tests of broker/mqtt",
	"AdvanceMQTT":         "only over MQTT; see the tests of broker/mqtt",
	"AppendToStream":      "only over the stream protocol; see its tests",
	"StoreOffset":         "only over the stream protocol; see its tests",
}

func TestEveryOpcodeHasAnEntry(t *testing.T) {
	entries := map[string]bool{}
	for name := range brokerOpcodes {
		entries["Op"+name] = true
	}
	for _, r := range requests() {
		if r.opcode != "" {
			entries["Op"+r.opcode] = true
		}
	}
	for name := range constants(t, "fsm", `^Op[A-Z]`) {
		if !entries[name] {
			t.Errorf("fsm.%s has no entry in requests or brokerOpcodes", name)
		}
		delete(entries, name)
	}
	for name := range entries {
		t.Errorf("an entry names fsm.%s, which does not exist", name)
	}
}
