package definitions

import (
	"encoding/json"
	"fmt"
	"io"
	"iter"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

// WriteJSON writes the export as one JSON object. It builds the rows of queues, exchanges and
// bindings one at a time, and holds no lock. Call it only once.
func (x *Exported) WriteJSON(w io.Writer) error {
	start, err := json.Marshal(x)
	if err != nil {
		return err
	}
	if _, err := w.Write(start[:len(start)-1]); err != nil { // without the closing brace
		return err
	}
	if err := writeRows(w, x, "queues", (*fsm.VhostDefinitions).Queues, x.queueRow); err != nil {
		return err
	}
	if err := writeRows(w, x, "exchanges", (*fsm.VhostDefinitions).Exchanges, x.exchangeRow); err != nil {
		return err
	}
	if err := writeRows(w, x, "bindings", (*fsm.VhostDefinitions).Bindings, x.bindingRow); err != nil {
		return err
	}
	if len(x.notes) > 0 {
		if _, err := fmt.Fprintf(w, ",%q:%s", ownNotes, encode(x.notes)); err != nil {
			return err
		}
	}
	_, err = io.WriteString(w, "}")
	return err
}

// writeRows writes a field that lists the objects of all exported vhosts, except those that row
// rejects.
func writeRows[Object, Row any](w io.Writer, x *Exported, field string,
	objects func(*fsm.VhostDefinitions) iter.Seq[Object], row func(*fsm.VhostDefinitions, Object) (Row, bool)) error {
	if _, err := fmt.Fprintf(w, ",%q:", field); err != nil {
		return err
	}
	array := jsontable.NewArrayWriter[Row](w)
	for n := range x.vhosts {
		for o := range objects(&x.vhosts[n]) {
			r, ok := row(&x.vhosts[n], o)
			if !ok {
				continue
			}
			if err := array.Add(r); err != nil {
				return err
			}
		}
	}
	return array.Close()
}

func (x *Exported) queueRow(v *fsm.VhostDefinitions, q fsm.QueueInfo) (queueRow, bool) {
	r := queueTyper{x.blank, v.Settings.DefaultQueueType}.row(q, x.nameOf(v))
	return r, x.admits(queues, r.Vhost, r.Name, r.Arguments)
}

func (x *Exported) exchangeRow(v *fsm.VhostDefinitions, e fsm.ExchangeInfo) (exchangeRow, bool) {
	r := exchangeRow{e.Name, x.nameOf(v), e.Type, e.Durable, e.AutoDelete, e.Internal, jsontable.Decode(e.Arguments)}
	return r, x.admits(exchanges, r.Vhost, r.Name, r.Arguments)
}

func (x *Exported) bindingRow(v *fsm.VhostDefinitions, b fsm.BindingInfo) (bindingRow, bool) {
	kind := queues.kind
	if b.Kind == fsm.ToExchange {
		kind = exchanges.kind
	}
	r := bindingRow{b.Source, x.nameOf(v), b.Destination, kind, b.Key, exportBindingArguments(b.Arguments)}
	return r, x.admits(bindings, r.Vhost, r.Source+" -> "+r.Destination, r.Arguments, r.Key)
}
