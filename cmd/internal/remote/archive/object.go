package archive

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unique"
)

const (
	nameTime  = "20060102T150405.000Z"
	shownTime = "2006-01-02T15:04:05.999Z07:00"
	// baseRounding is the unit to which the time of a base is rounded up.
	baseRounding = time.Second
)

// Point is a moment in a cluster's history.
type Point struct {
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`
}

func (p Point) String() string {
	return fmt.Sprintf("%s (index %d)", p.Time.UTC().Format(shownTime), p.Index)
}

func (p Point) compare(q Point) int {
	return cmp.Or(cmp.Compare(p.Index, q.Index), p.Time.Compare(q.Time))
}

// span is the extent of some points.
type span struct{ first, last Point }

func (s *span) include(p Point) {
	if p.compare(s.first) < 0 {
		s.first = p
	} else if p.compare(s.last) > 0 {
		s.last = p
	}
}

func (s span) covers(t Target) bool { return !t.before(s.first) && !t.after(s.last) }

// follows reports whether the span begins after another has ended.
func (s span) follows(other span) bool { return other.last.Time.Sub(s.first.Time) <= baseRounding }

// chainID is CLUSTER/CHAIN.
type chainID string

var validChain = regexp.MustCompile(`^[0-9A-Za-z_-]{1,64}/[0-9a-f]{12}$`)

func (c chainID) split() (cluster, chain string) {
	cluster, chain, _ = strings.Cut(string(c), "/")
	return cluster, chain
}

func (c chainID) cluster() string {
	cluster, _ := c.split()
	return cluster
}

func (c chainID) prefix() string { return string(c) + "/" }

// before returns a name that sorts just before the chain's objects with a sequence.
func (c chainID) before(sequence uint64) string { return fmt.Sprintf("%s/%012d", c, sequence) }

type kind uint8

const (
	baseKind kind = iota
	logKind
)

var extensions = [...]string{baseKind: ".backup", logKind: ".log"}

// object is what a listing tells about an object.
type object struct {
	Point
	chain     chainID
	kind      kind
	sequence  uint64
	digest    [sha256.Size]byte
	size      int64
	coldClass string // see objstore.Entry
}

func (o object) name() string {
	return fmt.Sprintf("%s-%d-%s-%x%s", o.chain.before(o.sequence), o.Index, o.Time.UTC().Format(nameTime),
		o.digest, extensions[o.kind])
}

func compareObjects(a, b object) int {
	return cmp.Or(cmp.Compare(a.sequence, b.sequence), a.Point.compare(b.Point))
}

// parseName is the inverse of object.name.
func parseName(name string, size int64) (o object, ok bool) {
	slash := strings.LastIndexByte(name, '/')
	parts := strings.SplitN(name[slash+1:], "-", 4)
	if slash < 0 || len(parts) != 4 || len(parts[3]) < 2*sha256.Size || !validChain.MatchString(name[:slash]) {
		return o, false
	}
	o.chain, o.size = unique.Make(chainID(name[:slash])).Value(), size
	if strings.HasSuffix(name, extensions[logKind]) {
		o.kind = logKind
	}
	// An invalid part fails the comparison below.
	o.sequence, _ = strconv.ParseUint(parts[0], 10, 63)
	o.Index, _ = strconv.ParseUint(parts[1], 10, 63)
	o.Time, _ = time.Parse(nameTime, parts[2])
	_, _ = hex.Decode(o.digest[:], []byte(parts[3][:2*sha256.Size]))
	return o, o.name() == name
}
