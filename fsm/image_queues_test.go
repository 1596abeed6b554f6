package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

// Released snapshots were encoded by reflection.
func TestQueuesAndBindingsEncodeAsByReflection(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		encode := func(v any) []byte {
			var b bytes.Buffer
			must(t, newImageEncoder(&b).Encode(v))
			return b.Bytes()
		}
		queues, bindings := rapid.Make[[]queueImage]().Draw(t, "queues"), rapid.Make[[]bindingImage]().Draw(t, "bindings")
		for _, pair := range [][2]any{
			{queueImages(queues), queues}, {bindingImages(bindings), bindings},
			{queueImages{{}}, []queueImage{{}}}, {bindingImages{{}}, []bindingImage{{}}}, {queueImages(nil), []queueImage(nil)},
		} {
			if got, want := encode(pair[0]), encode(pair[1]); !bytes.Equal(got, want) {
				t.Fatalf("%T: got %x, want %x", pair[0], got, want)
			}
		}
	})
}

func TestEverySectionIsListed(t *testing.T) {
	listed := map[reflect.Type]bool{}
	for _, s := range new(image).list() {
		listed[reflect.TypeOf(s.section).Elem()] = true
	}
	for field := range reflect.TypeFor[sections]().Fields() {
		if !listed[field.Type] {
			t.Errorf("image.list lacks sections.%s", field.Name)
		}
	}
}

func TestCaptureDoesNotAllocateForUnchangedObjects(t *testing.T) {
	allocations := func(queues int) float64 {
		m := New(Options{})
		applyTo(t, 1, smallQueues(queues), m)
		return testing.AllocsPerRun(1, func() {
			if _, err := m.takeSnapshot(); err != nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := allocations(10), allocations(1000); many > few+10 {
		t.Errorf("capturing 10 queues allocates %v times, and 1,000 queues %v times", few, many)
	}
}

// smallQueues returns the commands that create n queues, each with a binding and a message.
func smallQueues(n int) (commands []Command) {
	for i := range n {
		name := fmt.Sprint("small-", i)
		commands = append(commands, PutQueue{Vhost: 1, Name: name, Durable: true},
			PutBinding{Vhost: 1, Source: "amq.direct", Destination: name, Key: name},
			Publish{Vhost: 1, RoutingKey: name, Properties: []byte{0, 0}, Body: []byte(name)})
	}
	return commands
}
