package amqp10

// Composite is a described list that has a struct. The structs have the standard's field names, and
// omit the fields that Warren ignores. Types with few fields use [Descriptor.Of] and [Value.Field].
type Composite interface {
	*Open | *Begin | *Attach | *Flow | *Transfer | *Disposition | *Detach | *Source | *Target | *Error | *Header
}

// Optional is an unsigned field that may be null.
type Optional struct {
	N   uint32
	Set bool
}

// Some returns a field that is not null.
func Some(n uint32) Optional { return Optional{n, true} }

// Or returns the field's value, or n if it is null.
func (o Optional) Or(n uint32) uint32 {
	if o.Set {
		return o.N
	}
	return n
}

// The values of Attach.SenderSettleMode.
const (
	Unsettled = iota
	Settled
	Mixed
)

// The performatives, the termini and a message's header. Receiver is the field "role".
type (
	Open struct {
		ContainerID, Hostname                 string
		MaxFrameSize, ChannelMax, IdleTimeout Optional
		OfferedCapabilities, Properties       Value
	}
	Begin struct {
		RemoteChannel, HandleMax                       Optional
		NextOutgoingID, IncomingWindow, OutgoingWindow uint32
	}
	Attach struct {
		Name                                                       string
		Handle                                                     uint32
		Receiver                                                   bool
		SenderSettleMode, ReceiverSettleMode, InitialDeliveryCount Optional
		Source, Target, MaxMessageSize, Properties                 Value
	}
	Flow struct {
		IncomingWindow, NextOutgoingID, OutgoingWindow    uint32
		NextIncomingID, Handle, DeliveryCount, LinkCredit Optional
		Drain, Echo                                       bool
	}
	Transfer struct {
		Handle                    uint32
		DeliveryID, MessageFormat Optional
		DeliveryTag, State        Value
		Settled, More, Aborted    bool
	}
	Disposition struct {
		Receiver, Settled bool
		First             uint32
		Last              Optional
		State             Value
	}
	Detach struct {
		Handle uint32
		Closed bool
		Error  Value
	}
	Source struct {
		Dynamic                                        bool
		Address, DistributionMode                      Value
		Filter, DefaultOutcome, Outcomes, Capabilities Value
	}
	Target struct {
		Dynamic               bool
		Address, Capabilities Value
	}
	Header struct {
		Durable, FirstAcquirer       bool
		Priority, TTL, DeliveryCount Optional
	}
)

// visit lists the fields of each type, in order, for both encoding and decoding. Unlike a method
// call, a type switch does not move the struct to the heap.
func visit[P Composite](f *fields, composite P) {
	switch p := any(composite).(type) {
	case *Open:
		f.begin(TypeOpen, "open").text(String, &p.ContainerID).text(String, &p.Hostname).
			optional(Uint, &p.MaxFrameSize).optional(Ushort, &p.ChannelMax).optional(Uint, &p.IdleTimeout).skip(2).
			value(anyKind, &p.OfferedCapabilities).skip(1).value(Map, &p.Properties)
	case *Begin:
		f.begin(TypeBegin, "begin").optional(Ushort, &p.RemoteChannel).uint(&p.NextOutgoingID).
			uint(&p.IncomingWindow).uint(&p.OutgoingWindow).optional(Uint, &p.HandleMax)
	case *Attach:
		f.begin(TypeAttach, "attach").text(String, &p.Name).uint(&p.Handle).bool(&p.Receiver).
			optional(Ubyte, &p.SenderSettleMode).optional(Ubyte, &p.ReceiverSettleMode).
			value(Described, &p.Source).value(Described, &p.Target).skip(2).optional(Uint, &p.InitialDeliveryCount).
			value(Ulong, &p.MaxMessageSize).skip(2).value(Map, &p.Properties)
	case *Flow:
		f.begin(TypeFlow, "flow").optional(Uint, &p.NextIncomingID).uint(&p.IncomingWindow).uint(&p.NextOutgoingID).
			uint(&p.OutgoingWindow).optional(Uint, &p.Handle).optional(Uint, &p.DeliveryCount).
			optional(Uint, &p.LinkCredit).skip(1).bool(&p.Drain).bool(&p.Echo)
	case *Transfer:
		f.begin(TypeTransfer, "transfer").uint(&p.Handle).optional(Uint, &p.DeliveryID).value(Binary, &p.DeliveryTag).
			optional(Uint, &p.MessageFormat).bool(&p.Settled).bool(&p.More).skip(1).value(Described, &p.State).
			skip(1).bool(&p.Aborted)
	case *Disposition:
		f.begin(TypeDisposition, "disposition").bool(&p.Receiver).uint(&p.First).optional(Uint, &p.Last).
			bool(&p.Settled).value(Described, &p.State)
	case *Detach:
		f.begin(TypeDetach, "detach").uint(&p.Handle).bool(&p.Closed).value(Described, &p.Error)
	case *Source:
		f.begin(TypeSource, "source").value(String, &p.Address).skip(3).bool(&p.Dynamic).skip(1).
			value(Symbol, &p.DistributionMode).value(Map, &p.Filter).value(Described, &p.DefaultOutcome).
			value(anyKind, &p.Outcomes).value(anyKind, &p.Capabilities)
	case *Target:
		f.begin(TypeTarget, "target").value(String, &p.Address).skip(3).bool(&p.Dynamic).skip(1).
			value(anyKind, &p.Capabilities)
	case *Error:
		f.begin(TypeError, "error").text(Symbol, (*string)(&p.Condition)).text(String, &p.Description)
	case *Header:
		f.begin(TypeHeader, "header").bool(&p.Durable).optional(Ubyte, &p.Priority).optional(Uint, &p.TTL).
			bool(&p.FirstAcquirer).optional(Uint, &p.DeliveryCount)
	}
}
