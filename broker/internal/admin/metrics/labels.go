package metrics

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/stats/census"
)

// isControl reports whether a terminal may interpret r. The text format escapes line feeds itself.
func isControl(r rune) bool {
	return unicode.IsControl(r) && r != '\n' || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

func isValidLabel(name string) bool {
	return utf8.ValidString(name) && !strings.ContainsFunc(name, isControl)
}

// labelValue returns name with each byte that is not valid UTF-8 written as \xNN, and each control
// character as \uNNNN.
func labelValue(name string) string {
	if isValidLabel(name) {
		return name
	}
	var b strings.Builder
	for len(name) > 0 {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&b, `\x%02x`, name[0])
		} else if isControl(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteString(name[:size])
		}
		name = name[size:]
	}
	return b.String()
}

// labelQueues returns distinct values of the labels vhost and queue for each queue. Valid names are
// never changed. If an escaped name equals another, it is followed by # and the queue's number.
func labelQueues(queues []*census.Queue) []labelled[census.Queue] {
	list, taken := make([]labelled[census.Queue], 0, len(queues)), make(map[[2]string]bool, len(queues))
	add := func(q *census.Queue) {
		key := [2]string{labelValue(q.Vhost), labelValue(q.Name)}
		for taken[key] {
			key[1] += fmt.Sprintf("#%d", q.Number)
		}
		taken[key] = true
		list = append(list, labelled[census.Queue]{q, key[:]})
	}
	var invalid []*census.Queue
	for _, q := range queues {
		if !isValidLabel(q.Vhost) || !isValidLabel(q.Name) {
			invalid = append(invalid, q)
		} else if !taken[[2]string{q.Vhost, q.Name}] { // a census may see a queue and its replacement
			add(q)
		}
	}
	slices.SortFunc(invalid, func(a, b *census.Queue) int { return cmp.Compare(a.Number, b.Number) })
	for _, q := range invalid {
		add(q)
	}
	return list
}
