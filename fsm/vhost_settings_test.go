package fsm

import (
	"errors"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/store"
)

// newSettingsHarness returns a machine at feature level 3, and the number of its vhost "v".
func newSettingsHarness(t *testing.T) (*harness, uint64) {
	w := newHarness(t)
	w.do(append(raiseTo(3), PutVhost{Name: "v"})...)
	v, _ := w.Vhost("v")
	return w, v.Number
}

func TestLevel3CommandsAreRefusedBelowIt(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(2)...)
	for _, c := range samples(t) {
		if OpcodeOf(c) < OpPutVhostSettings || OpcodeOf(c) > OpPublishEvent {
			continue
		}
		for _, r := range []Result{w.CheckFeatureLevel(c), w.one(c)} {
			if r.Code != PreconditionFailed || !strings.Contains(r.Message, "needs feature level 3") {
				t.Errorf("%T: got %+v, want a refusal that names the level", c, r)
			}
		}
	}
}

func TestSettingsAndParametersSurviveASnapshot(t *testing.T) {
	w, v := newSettingsHarness(t)
	settings := VhostSettings{Description: "größe\n", Tags: []string{"b", "a"}, DefaultQueueType: "quorum", DelayByExchange: true, Protected: true, Tracing: true}
	w.do(PutVhostSettings{Vhost: v, Settings: settings}, PutParameter{Vhost: v, Component: "shovel", Name: "s", Value: "1"}, PutParameter{Vhost: 0, Component: "", Name: "g", Value: "2"})
	w.is("Applied.Parameters", w.observed.Parameters, true)
	w.is("replacement", w.one(PutParameter{Vhost: v, Component: "shovel", Name: "s", Value: "3"}), Result{})
	_, hash := w.Hash()
	w.reload()
	_, restored := w.Hash()
	w.is("hash", restored, hash)
	w.is("settings", w.VhostSettings(v), settings)
	w.is("parameters", w.Parameters(),
		[]ParameterInfo{{VhostInfo{}, "", "g", "2"}, {VhostInfo{Number: v, Name: "v"}, "shovel", "s", "3"}})
}

func TestDeletingAVhostRemovesItsSettingsAndParameters(t *testing.T) {
	w, v := newSettingsHarness(t)
	w.do(PutVhostSettings{Vhost: v, Settings: VhostSettings{Protected: true}}, PutParameter{Vhost: v, Component: "c", Name: "p", Value: "1"},
		PutParameter{Vhost: 1, Component: "c", Name: "p", Value: "2"})
	w.is("deletion while protected", w.one(DeleteVhost{Name: "v"}).Code, PreconditionFailed)
	w.do(PutVhostSettings{Vhost: v, Settings: VhostSettings{Description: "d"}})
	w.do(DeleteVhost{Name: "v"})
	w.is("Applied.Parameters", w.observed.Parameters, true)
	w.do(PutVhost{Name: "v"})
	w.reload() // recomputes the hash, and fails if the deleted state was still counted
	again, _ := w.Vhost("v")
	w.is("settings", w.VhostSettings(again.Number), VhostSettings{})
	w.is("parameters", w.Parameters(), []ParameterInfo{{VhostInfo{Number: 1, Name: "/"}, "c", "p", "2"}})
}

func TestInvalidSettingsAndParametersAreRefused(t *testing.T) {
	w, v := newSettingsHarness(t)
	for cause, c := range map[string]Command{
		"at most 4096 bytes":  PutVhostSettings{Vhost: v, Settings: VhostSettings{Description: strings.Repeat("d", 4097)}},
		"valid UTF-8":         PutVhostSettings{Vhost: v, Settings: VhostSettings{Description: "\xff"}},
		"a vhost may have":    PutVhostSettings{Vhost: v, Settings: VhostSettings{Tags: make([]string, 33)}},
		"comma":               PutVhostSettings{Vhost: v, Settings: VhostSettings{Tags: []string{"a,b"}}},
		"use classic or":      PutVhostSettings{Vhost: v, Settings: VhostSettings{DefaultQueueType: "stream"}},
		"NOT_FOUND":           PutParameter{Vhost: 99, Component: "c", Name: "p", Value: "secret"},
		"has no component":    PutParameter{Vhost: 0, Component: "c", Name: "p", Value: "secret"},
		"component must not":  PutParameter{Vhost: v, Component: "", Name: "p", Value: "secret"},
		"name must not":       PutParameter{Vhost: v, Component: "c", Name: "", Value: "secret"},
		"at most 16384 bytes": PutParameter{Vhost: v, Component: "c", Name: "p", Value: strings.Repeat("secret", 3000)},
	} {
		if r := w.one(c); !strings.Contains(r.Message, cause) || strings.Contains(r.Message, "secret") {
			t.Errorf("got %q, want a refusal with %q and without the value", r.Message, cause)
		}
	}
	w.is("settings", w.VhostSettings(v), VhostSettings{})
	w.is("parameters", len(w.Parameters()), 0)
}

func TestStateHashCoversSettingsAndParameters(t *testing.T) {
	_, v := newSettingsHarness(t)
	commands := []Command{
		PutVhostSettings{Vhost: 1, Settings: VhostSettings{Description: "a"}},
		PutParameter{Vhost: v, Component: "a", Name: "a", Value: "a"}, PutParameter{Vhost: 1, Component: "a", Name: "a", Value: "a"}, PutParameter{Vhost: 0, Component: "", Name: "a", Value: "a"},
		PutParameter{Vhost: v, Component: "b", Name: "a", Value: "a"}, PutParameter{Vhost: v, Component: "a", Name: "b", Value: "a"}, PutParameter{Vhost: v, Component: "a", Name: "a", Value: "b"},
	}
	for _, s := range []VhostSettings{{}, {Description: "a"}, {Tags: []string{"ab"}}, {Tags: []string{"a", "b"}},
		{DefaultQueueType: "classic"}, {DelayByExchange: true}, {Protected: true}, {Tracing: true}} {
		commands = append(commands, PutVhostSettings{Vhost: v, Settings: s})
	}
	seen := map[uint64]Command{}
	for _, c := range commands {
		w, _ := newSettingsHarness(t)
		w.do(c)
		_, hash := w.Hash()
		if other, ok := seen[hash]; ok {
			t.Errorf("%+v and %+v give the same hash", c, other)
		}
		seen[hash] = c
	}
}

func TestImageWithDanglingSettingsIsRefused(t *testing.T) {
	for _, section := range []sectionV5{
		{Settings: []vhostSettingsImage{{Vhost: 99}}}, {Parameters: []parameters.Image{{Vhost: 99}}},
	} {
		w, _ := newSettingsHarness(t)
		i, err := decodeImage(w.manifest().State)
		must(t, err)
		i.v5 = section
		if _, err := i.state(nil); !errors.Is(err, store.ErrManifest) {
			t.Errorf("%+v: got %v, want ErrManifest", section, err)
		}
	}
}

func TestStoredSettingsShareNoMemoryWithTheEntry(t *testing.T) {
	m, settings := New(Options{}), VhostSettings{Description: "d", Tags: []string{"t"}, DefaultQueueType: "quorum"}
	var b Batch
	b.Begin(1, 1, 1, 0)
	for _, c := range append(raiseTo(3), PutVhostSettings{Vhost: 1, Settings: settings}, PutParameter{Vhost: 1, Component: "c", Name: "p", Value: "v"}) {
		b.Append(c)
	}
	entry := b.Finish()
	if _, err := m.Apply(1, 1, entry); err != nil {
		t.Fatal(err)
	}
	clear(entry)
	clear(m.VhostSettings(1).Tags)
	if value, _ := m.Parameter(1, "c", "p"); value != "v" || !m.VhostSettings(1).Equal(settings) {
		t.Errorf("got %q and %+v, want \"v\" and %+v", value, m.VhostSettings(1), settings)
	}
}
