package definitions

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// Limits of a document.
const (
	MaxBytes      = 64 << 20 // of all files together
	maxEntries    = 1_000_000
	maxEntryBytes = 1 << 20
	maxKeys       = 256 // of a file's top object or of an entry
)

// section is a list of entries of one kind.
type section struct{ name, kind string }

var (
	globalParameters = section{"global_parameters", "global parameter"}
	users            = section{"users", "user"}
	vhosts           = section{"vhosts", "vhost"}
	permissions      = section{"permissions", "permission"}
	topicPermissions = section{"topic_permissions", "topic permission"}
	parameters       = section{"parameters", "parameter"}
	policies         = section{"policies", "policy"}
	queues           = section{"queues", "queue"}
	exchanges        = section{"exchanges", "exchange"}
	bindings         = section{"bindings", "binding"}

	clusterSections = []section{globalParameters, users, vhosts, permissions, topicPermissions}
	sections        = slices.Concat(clusterSections, []section{parameters, policies, queues, exchanges, bindings})
)

// headerKeys are the top-level keys that only describe a file.
var headerKeys = []string{"rabbit_version", "rabbitmq_version", "product_name", "product_version",
	"rabbitmq_definition_format", "original_cluster_name", "original_vhost_name", "explanation"}

// File is the content of a definitions file. Name appears in notes, and may be empty.
type File struct {
	Name string
	Data []byte
}

// Document is a set of files whose syntax is valid, to be imported together. It is immutable.
type Document struct {
	roots    []value
	entries  map[section][]item
	problems []Note // in the structure; reported together with those of the entries
}

// item is an element of a section.
type item struct {
	value
	index int
}

// Parse checks the syntax of files and finds their entries. Its error is an *Invalid.
func Parse(files ...File) (*Document, error) {
	d := &Document{entries: map[section][]item{}}
	fatal := notes{limit: maxProblems}
	room := maxEntries
	for n, f := range files {
		root, cause := (&source{name: f.Name, order: n}).decode(f.Data)
		if cause == "" {
			cause = d.add(root, &room)
		}
		if cause != "" {
			fatal.add(Note{at: root, Reason: cause})
		}
	}
	if err := fatal.invalid(); err != nil {
		return nil, err
	}
	return d, nil
}

// add records the entries of a file, or returns why it cannot. room is the number of entries that
// the document may still take.
func (d *Document) add(root value, room *int) (cause string) {
	if !root.isObject() {
		return "the file must hold a JSON object with sections such as users and queues"
	}
	d.roots = append(d.roots, root)
	keys := 0
	for key, list := range root.members() {
		keys++
		if keys > maxKeys {
			return fmt.Sprintf("the top object has more than %d keys; it is not a definitions file", maxKeys)
		}
		at := slices.IndexFunc(sections, func(s section) bool { return s.name == key })
		if at < 0 || list.isEmpty() {
			continue
		}
		if !list.isList() {
			d.problems = append(d.problems, Note{at: list, Path: key, Reason: "a section must be a list"})
			continue
		}
		s, index := sections[at], 0
		for v := range list.children {
			*room--
			if *room < 0 {
				return fmt.Sprintf("there are more than %d entries; import them in parts", maxEntries)
			}
			d.entries[s] = append(d.entries[s], item{v, index})
			index++
		}
	}
	return ""
}

// digest identifies the document's text.
func (d *Document) digest() string {
	h := sha256.New()
	for _, root := range d.roots {
		h.Write(root.raw())
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}
