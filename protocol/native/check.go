package native

import (
	"fmt"
	"unicode/utf8"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// CheckTable returns an error if DecodeTable would reject b. It does not allocate for a valid
// table.
func CheckTable(b []byte) error { return amqp091.Table(b).Check() }

// CheckProperties returns an error if DecodeProperties would reject b, or if a string property is
// not valid UTF-8 as AMQP 0-9-1 requires. It does not allocate for valid properties.
func CheckProperties(b []byte) error {
	p := amqp091.PropertyBytes(b)
	if err := p.Check(); err != nil {
		return err
	}
	for property, value := range p.All() {
		if property.Text() && !utf8.Valid(value) {
			return fmt.Errorf("%w: string is not valid UTF-8: %q", ErrProperties, value)
		}
	}
	return nil
}
