package amqp10

import (
	"encoding/base64"
	"unicode/utf8"
)

// EncodedType is the AMQP 0-9-1 type of a message whose body consists of encoded sections.
const EncodedType = "amqp-1.0"

// BodyView is a body as the management API and the commands show it. Several sections are joined, and
// descriptors are left out. Within JSON, a binary is in base64 and a timestamp in RFC 3339.
type BodyView struct {
	Section   string `json:"section"` // amqp-value, amqp-sequence or data
	Format    string `json:"format"`  // of Content: text, json or base64
	Content   string `json:"content"`
	Truncated bool   `json:"truncated,omitempty"` // Content is only the beginning
}

var bodySections = map[Descriptor]string{TypeData: "data", TypeAMQPSequence: "amqp-sequence", TypeAMQPValue: "amqp-value"}

// ViewBody decodes body sections or, if partial is set, their beginning. It returns nil if b is
// something else. The content has at most limit bytes before any base64 encoding, and the cost is
// linear in the size of b.
func ViewBody(b []byte, partial bool, limit int) *BodyView {
	w := jsonWriter{in: b, limit: min(limit, maxViewBytes(len(b)))}
	code, section, err := w.constructor()
	if err != nil || bodySections[section] == "" {
		return nil
	}
	v := &BodyView{Section: bodySections[section], Format: "json"}
	if section == TypeAMQPSequence {
		w.put("[")
	} else if isBytes(code) {
		v.Format = "text"
	}
	if err = w.sections(section, code); err != nil && err != errViewFull && (err != errTruncated || !partial) {
		return nil
	}
	if section == TypeAMQPSequence && err == nil && !partial {
		w.put("]")
	}
	content := w.out[:min(len(w.out), w.limit)]
	text := content
	if v.Truncated = partial || err != nil || len(content) < len(w.out); v.Truncated {
		text = trimPartialRune(text)
	}
	if utf8.Valid(text) {
		v.Content = string(text)
	} else {
		v.Format, v.Content = "base64", base64.StdEncoding.EncodeToString(content)
	}
	return v
}

func isBytes(code byte) bool { return kindOf[code] >= Binary && kindOf[code] <= Symbol }

// sections writes the sections of a body, whose first constructor has been consumed.
func (w *jsonWriter) sections(section Descriptor, code byte) (err error) {
	for {
		switch kind := kindOf[code]; {
		case section == TypeData && kind == Binary, section == TypeAMQPValue && isBytes(code):
			var b []byte
			b, err = w.sized(code)
			w.out = append(w.out, b...)
		case section == TypeAMQPValue:
			err = w.content(code, 0)
		case section == TypeAMQPSequence && (kind == List || kind == Null):
			err = w.elements(code, 1)
		default:
			return errMalformed
		}
		if err != nil || len(w.in) == 0 {
			return err
		}
		var next Descriptor
		if code, next, err = w.constructor(); err != nil || next == TypeFooter {
			return err
		}
		if next != section || section == TypeAMQPValue {
			return errMalformed
		}
	}
}

// trimPartialRune removes a character that is cut off at the end of b.
func trimPartialRune(b []byte) []byte {
	for i := max(len(b)-utf8.UTFMax+1, 0); i < len(b); i++ {
		if !utf8.FullRune(b[i:]) {
			return b[:i]
		}
	}
	return b
}
