package amqp10

// Descriptor is the code of a described type.
type Descriptor uint64

// The descriptors of performatives, delivery states, termini, transactions, SASL frames, message
// sections and filters.
const (
	TypeOpen                        Descriptor = 0x10
	TypeBegin                       Descriptor = 0x11
	TypeAttach                      Descriptor = 0x12
	TypeFlow                        Descriptor = 0x13
	TypeTransfer                    Descriptor = 0x14
	TypeDisposition                 Descriptor = 0x15
	TypeDetach                      Descriptor = 0x16
	TypeEnd                         Descriptor = 0x17
	TypeClose                       Descriptor = 0x18
	TypeError                       Descriptor = 0x1d
	TypeReceived                    Descriptor = 0x23
	TypeAccepted                    Descriptor = 0x24
	TypeRejected                    Descriptor = 0x25
	TypeReleased                    Descriptor = 0x26
	TypeModified                    Descriptor = 0x27
	TypeSource                      Descriptor = 0x28
	TypeTarget                      Descriptor = 0x29
	TypeCoordinator                 Descriptor = 0x30
	TypeDeclare                     Descriptor = 0x31
	TypeDischarge                   Descriptor = 0x32
	TypeDeclared                    Descriptor = 0x33
	TypeTransactionalState          Descriptor = 0x34
	TypeSASLMechanisms              Descriptor = 0x40
	TypeSASLInit                    Descriptor = 0x41
	TypeSASLChallenge               Descriptor = 0x42
	TypeSASLResponse                Descriptor = 0x43
	TypeSASLOutcome                 Descriptor = 0x44
	TypeHeader                      Descriptor = 0x70
	TypeDeliveryAnnotations         Descriptor = 0x71
	TypeMessageAnnotations          Descriptor = 0x72
	TypeProperties                  Descriptor = 0x73
	TypeApplicationProperties       Descriptor = 0x74
	TypeData                        Descriptor = 0x75
	TypeAMQPSequence                Descriptor = 0x76
	TypeAMQPValue                   Descriptor = 0x77
	TypeFooter                      Descriptor = 0x78
	TypeSQLFilter                   Descriptor = 0x120
	TypePropertiesFilter            Descriptor = 0x173
	TypeApplicationPropertiesFilter Descriptor = 0x174
)

var descriptorsByName = map[string]Descriptor{
	"amqp:open:list": TypeOpen, "amqp:begin:list": TypeBegin, "amqp:attach:list": TypeAttach,
	"amqp:flow:list": TypeFlow, "amqp:transfer:list": TypeTransfer, "amqp:disposition:list": TypeDisposition,
	"amqp:detach:list": TypeDetach, "amqp:end:list": TypeEnd, "amqp:close:list": TypeClose,
	"amqp:error:list": TypeError, "amqp:received:list": TypeReceived, "amqp:accepted:list": TypeAccepted,
	"amqp:rejected:list": TypeRejected, "amqp:released:list": TypeReleased, "amqp:modified:list": TypeModified,
	"amqp:source:list": TypeSource, "amqp:target:list": TypeTarget, "amqp:coordinator:list": TypeCoordinator,
	"amqp:declare:list": TypeDeclare, "amqp:discharge:list": TypeDischarge, "amqp:declared:list": TypeDeclared,
	"amqp:transactional-state:list": TypeTransactionalState, "amqp:sasl-mechanisms:list": TypeSASLMechanisms,
	"amqp:sasl-init:list": TypeSASLInit, "amqp:sasl-challenge:list": TypeSASLChallenge,
	"amqp:sasl-response:list": TypeSASLResponse, "amqp:sasl-outcome:list": TypeSASLOutcome,
	"amqp:header:list": TypeHeader, "amqp:delivery-annotations:map": TypeDeliveryAnnotations,
	"amqp:message-annotations:map": TypeMessageAnnotations, "amqp:properties:list": TypeProperties,
	"amqp:application-properties:map": TypeApplicationProperties, "amqp:data:binary": TypeData,
	"amqp:amqp-sequence:list": TypeAMQPSequence, "amqp:amqp-value:*": TypeAMQPValue, "amqp:footer:map": TypeFooter,
	"amqp:sql-filter": TypeSQLFilter, "amqp:properties-filter": TypePropertiesFilter,
	"amqp:application-properties-filter": TypeApplicationPropertiesFilter,
}

// Descriptor returns the code of a described value, also if that is given by name. It returns 0 for
// an unknown name, and for a value without a descriptor.
func (v Value) Descriptor() Descriptor {
	if len(v) > 2 && v[0] == codeDescribed && v[1] == codeSmallUlong {
		return Descriptor(v[2])
	}
	switch d, _ := v.Unwrap(); d.Kind() {
	case Ulong:
		return Descriptor(d.Number())
	case Symbol:
		return descriptorsByName[string(d.Bytes())]
	}
	return 0
}

// Append starts a described value. The caller appends its content.
func (d Descriptor) Append(b []byte) []byte {
	return AppendNumber(append(b, codeDescribed), Ulong, uint64(d))
}

// Describe returns a described value.
func (d Descriptor) Describe(content Value) Value { return appendValue(d.Append(nil), content) }

// Of returns a described list.
func (d Descriptor) Of(fields ...Value) Value { return d.Describe(List.Of(fields...)) }

// Field returns an element of a described list, or nil if it is omitted.
func (v Value) Field(index int) Value {
	for e := range v.Content().Elements() {
		index--
		if index < 0 {
			return e
		}
	}
	return nil
}
