package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
)

// A snapshot would not preserve these states, so a node that restarts would diverge from the others.
func TestExportsThatASnapshotWouldChangeAreRefused(t *testing.T) {
	m := richState(t)
	export := exportOf(t, m)
	for text, change := range map[string]func(*image){
		"out of order": func(i *image) { slices.Reverse(i.Exchanges) }, // the order of DropTransient
		"never used":   func(i *image) { i.Windows = []dedup.Image{{Number: i.Queues[1].Number, Duplicates: 1}} },
	} {
		i, err := decodeImage(stateOf(m).view().encode())
		must(t, err)
		change(i)
		if _, err := forgeExport(t, export, i.encode()); !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
}
