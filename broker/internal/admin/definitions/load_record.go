package definitions

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// loadRecordName is the global parameter that holds the loadRecord.
const loadRecordName = fsm.LoadRecordParameter

// maxLoadDigests is the number of documents that a loadRecord remembers.
const maxLoadDigests = 16

// loadRecord tells every future leader which documents Loaders have imported.
type loadRecord struct {
	Digests []string  `json:"digests"` // the latest first
	Time    time.Time `json:"time"`    // of the latest import
}

func readLoadRecord(m *fsm.Machine) (r loadRecord) {
	value, _ := m.Parameter(0, "", loadRecordName)
	if json.Unmarshal([]byte(value), &r) != nil {
		return loadRecord{}
	}
	return r
}

// covers reports whether a node that read a document at the given time need not import it. An
// earlier document counts as new again only if it was read after the latest import. Otherwise a node
// that has not been restarted yet would undo that import.
func (r loadRecord) covers(digest string, read time.Time) bool {
	at := slices.Index(r.Digests, digest)
	return at == 0 || at > 0 && !read.After(r.Time)
}

// adding returns the change that records an import.
func (r loadRecord) adding(digest string, now time.Time) broker.Change {
	others := slices.DeleteFunc(r.Digests, func(d string) bool { return d == digest })
	r = loadRecord{append([]string{digest}, others[:min(len(others), maxLoadDigests-1)]...), now.UTC()}
	return broker.Change{Command: always(fsm.PutParameter{Name: loadRecordName, Value: string(encode(r))})}
}
