package amqp10

const (
	maxSections = 65_536
	// maxCheckedBody is the size above which IsBody checks only the outline of the sections.
	maxCheckedBody = 1 << 20
)

// Message holds a message's sections, each with its descriptor. An absent one is nil.
type Message struct {
	Header, Annotations, Properties, Application, Footer Value

	Body   []byte // one or more sections
	IsData bool   // Body is a single data section
}

// sectionKinds holds the type of each section's content, from TypeHeader on.
var sectionKinds = [...]Kind{List, Map, Map, List, Map, Binary, List, anyKind, Map}

// ParseMessage validates a message and splits it into sections. It drops delivery annotations.
func ParseMessage(b []byte) (Message, error) { return parseMessage(b, false) }

// IsBody reports whether b consists of body sections and, if allowed, a footer. Its cost is bounded.
func IsBody(b []byte, allowFooter bool) bool {
	m, err := parseMessage(b, len(b) > maxCheckedBody)
	return err == nil && len(m.Body)+len(m.Footer) == len(b) && (allowFooter || m.Footer == nil)
}

func parseMessage(b []byte, shallow bool) (m Message, err error) {
	var last Descriptor
	c := validator{shallow: shallow}
	for n := 0; len(b) > 0; n++ {
		section, rest, err := c.split(b)
		if err != nil {
			return m, err
		}
		d := section.Descriptor()
		repeated := d == last && (d == TypeData || d == TypeAMQPSequence)
		switch got := section.Content().Kind(); {
		case n == maxSections:
			return m, Errorf(DecodeError, "the message has more than %d sections", maxSections)
		case d < TypeHeader || d > TypeFooter:
			return m, Errorf(DecodeError, "section %d of the message has the unknown descriptor 0x%x", n+1, d)
		case !repeated && (d <= last || m.Body != nil && d != TypeFooter):
			return m, Errorf(DecodeError, "message section 0x%x must not follow section 0x%x", d, last)
		case got == Null && d != TypeData || d == TypeAMQPValue:
		case got != sectionKinds[d-TypeHeader]:
			return m, Errorf(DecodeError, "message section 0x%x has type %s, expected %s", d, got, sectionKinds[d-TypeHeader])
		}
		switch d {
		case TypeHeader:
			m.Header = section
		case TypeMessageAnnotations:
			m.Annotations = section
		case TypeProperties:
			m.Properties = section
		case TypeApplicationProperties:
			m.Application = section
		case TypeFooter:
			m.Footer = section
		case TypeData, TypeAMQPSequence, TypeAMQPValue:
			if !repeated {
				m.Body = b[:0]
			}
			m.Body, m.IsData = m.Body[:len(m.Body)+len(section)], d == TypeData && !repeated
		}
		b, last = rest, d
	}
	if m.Body == nil {
		return m, Errorf(DecodeError, "the message has no body section")
	}
	return m, nil
}

// AppendDataPrefix appends what precedes size bytes in a data section. As far as the size allows,
// it uses the encoding of the data section like or, if that is nil, the shortest one.
func AppendDataPrefix(b []byte, like Value, size int) []byte {
	if like == nil {
		like = emptyData
	}
	code, content := kinds[Binary].codes[0], like.Content()
	if size <= 0xff {
		code = content[0]
	}
	return appendUnsigned(append(append(b, like[:len(like)-len(content)]...), code), width(code), uint64(size))
}

var emptyData = TypeData.Describe(Binary.Text(""))

// The indexes of Properties.
const (
	MessageID = iota
	UserID
	To
	Subject
	ReplyTo
	CorrelationID
	ContentType
	ContentEncoding
	AbsoluteExpiryTime
	CreationTime
	GroupID
	GroupSequence
	ReplyToGroupID
)

// Properties holds the fields of a properties section. A null field is nil.
type Properties [ReplyToGroupID + 1]Value

// PropertiesOf returns the fields of Message.Properties.
func PropertiesOf(section Value) (p Properties) {
	var f fields
	_, f.b = section.Content().items()
	for i := 0; i < len(p) && len(f.b) > 0; i++ {
		p[i] = f.take(anyKind)
	}
	return p
}

// Section returns the properties section, or nil if all fields are nil.
func (p *Properties) Section() Value {
	for n := len(p); n > 0; n-- {
		if p[n-1] != nil {
			return TypeProperties.Of(p[:n]...)
		}
	}
	return nil
}
