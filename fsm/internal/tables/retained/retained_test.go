package retained

import (
	"fmt"
	"strings"
	"testing"
)

func TestMatchComparesOnlyThePrefix(t *testing.T) {
	var table Table
	for name := range strings.FieldsSeq("$a/b / a a/ a/b a/b/c a-b ab/b") {
		table.Put(Message{Vhost: 1, Topic: name})
	}
	table.Put(Message{Vhost: 1, Topic: "z", Expires: 5})
	table.Put(Message{Vhost: 2, Topic: "a/c"})
	for filter, want := range map[string]string{"a": "[a] 1", "z": "[] 1", "a/#": "[a a/ a/b a/b/c] 4", "a/+/#": "[a/ a/b a/b/c] 4",
		"+/b": "[a/b ab/b] 10", "/#": "[/] 2", "$a/+": "[$a/b] 2"} {
		var topics []string
		matches, compared := table.Match(1, filter, 5)
		for _, m := range matches {
			topics = append(topics, m.Topic)
		}
		if got := fmt.Sprint(topics, compared); got != want {
			t.Errorf("%s: got %s, want %s", filter, got, want)
		}
	}
}
