package definitions

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits on notes. A last note counts those that were left out.
const (
	maxProblems       = 1000
	maxNotes          = 100_000 // skipped entries, and warnings
	maxProblemsInText = 100
	maxQuotedBytes    = 300 // of a name in a note
	maxReasonBytes    = 1000
)

// Report is the outcome of an import.
type Report struct {
	DryRun   bool               `json:"dry_run"`
	Counts   map[string]*Counts `json:"counts"` // by section
	Skipped  []Note             `json:"skipped"`
	Warnings []Note             `json:"warnings"`
	// Links names the shovels and upstreams that begin to take messages from another broker.
	Links []Note `json:"links,omitempty"`
	// Losses says which stored messages the import removes, and whose dead-lettering it ends. It is
	// never nil, so that clients can tell it from a release that does not predict them.
	Losses []string `json:"losses"`
	// Shovels holds the vhost and the name of each shovel that the import sets.
	Shovels map[[2]string]bool `json:"-"`

	setsTracing bool // only logged, because a warning would change the status of the response
}

// Counts tells what became of the entries of one section.
type Counts struct {
	Created   int `json:"created"`
	Updated   int `json:"updated"`
	Unchanged int `json:"unchanged"`
	Skipped   int `json:"skipped"`
}

// Total adds up the counts of all sections.
func (r *Report) Total() (t Counts) {
	for _, c := range r.Counts {
		t = Counts{t.Created + c.Created, t.Updated + c.Updated, t.Unchanged + c.Unchanged, t.Skipped + c.Skipped}
	}
	return t
}

// Note is a remark on one place in a file. It never contains a password.
type Note struct {
	File   string `json:"file,omitempty"`
	Path   string `json:"path"` // such as queues[3]
	Line   int    `json:"line"`
	Column int    `json:"column"` // in characters, from 1
	Kind   string `json:"kind"`   // such as queue
	Vhost  string `json:"vhost"`
	Name   string `json:"name"`
	Reason string `json:"reason"`

	at value
}

// String returns the position, the entry and the reason.
func (n Note) String() string {
	var parts []string
	if n.File != "" {
		parts = append(parts, n.File)
	}
	if n.Line > 0 {
		parts = append(parts, fmt.Sprintf("line %d, column %d", n.Line, n.Column))
	}
	entry := n.Path
	if n.Name != "" {
		entry += fmt.Sprintf(" %q", n.Name)
	}
	if n.Vhost != "" {
		entry += fmt.Sprintf(" in vhost %q", n.Vhost)
	}
	if entry != "" {
		parts = append(parts, strings.TrimSpace(entry))
	}
	return strings.Join(append(parts, n.Reason), ": ")
}

// Invalid is the error for definitions that have problems. None of their entries was imported.
type Invalid struct{ Problems []Note }

// Error lists the problems, one on each line.
func (e *Invalid) Error() string {
	var b strings.Builder
	b.WriteString("the definitions are invalid, so nothing was imported:")
	for _, p := range e.Problems[:min(len(e.Problems), maxProblemsInText)] {
		b.WriteString("\n  " + p.String())
	}
	if len(e.Problems) > maxProblemsInText {
		b.WriteString("\n  and more")
	}
	return b.String()
}

// notes collects a bounded number of notes.
type notes struct {
	limit   int
	list    []Note
	omitted int
}

func (n *notes) add(note Note) {
	if len(n.list) >= n.limit {
		n.omitted++
		return
	}
	note.Path, note.Reason = clip(note.Path, maxQuotedBytes), clip(note.Reason, maxReasonBytes)
	note.Vhost, note.Name = clip(note.Vhost, maxQuotedBytes), clip(note.Name, maxQuotedBytes)
	n.list = append(n.list, note)
}

func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}

// located returns the notes in the order of the files, with their lines and columns. It reads each
// file once. The result is never nil.
func (n *notes) located() []Note {
	list := append([]Note{}, n.list...)
	slices.SortStableFunc(list, func(a, b Note) int {
		return cmp.Or(cmp.Compare(a.at.source.order, b.at.source.order), cmp.Compare(a.at.start, b.at.start))
	})
	var last value
	line, column := 1, 1
	for i := range list {
		note := &list[i]
		if note.at.source != last.source {
			last, line, column = value{source: note.at.source}, 1, 1
		}
		passed := last.source.text[last.start:note.at.start]
		if at := bytes.LastIndexByte(passed, '\n'); at >= 0 {
			line, column, passed = line+bytes.Count(passed, []byte("\n")), 1, passed[at+1:]
		}
		column += utf8.RuneCount(passed)
		last, note.at = note.at, value{}
		note.File, note.Line, note.Column = last.source.name, line, column
	}
	if n.omitted > 0 {
		list = append(list, Note{Reason: fmt.Sprintf("%d more are not listed", n.omitted)})
	}
	return list
}

// invalid returns the notes as an *Invalid, or nil if there are none.
func (n *notes) invalid() error {
	if len(n.list) == 0 {
		return nil
	}
	return &Invalid{n.located()}
}
