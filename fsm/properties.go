package fsm

import "github.com/warrenmq/warren/fsm/internal/table"

// CheckProperties returns the refusal that a publish with these properties would get, or an OK
// result. A CC or BCC header must be an array. The check takes nanoseconds if neither is present.
func CheckProperties(properties []byte) Result {
	if f := table.InvalidCC(properties); f != nil {
		return refuse(PreconditionFailed, `invalid message: {unacceptable_type_in_header,"%s",%s}`, f.Name, f.TypeName())
	}
	return Result{}
}

// StripBCC returns the properties without the BCC header, which only the broker may see. It returns
// the same slice if there is no such header, and a copy otherwise. Read and Get already strip the
// header; callers must do so for a message that is returned to its publisher.
func StripBCC(properties []byte) []byte { return table.WithoutBCC(properties) }

// ValidExpiration reports whether the encoded properties have a valid expiration or none. An
// invalid expiration would be ignored and the message would never expire, so front ends refuse it.
func ValidExpiration(p []byte) bool { return table.HasValidExpiration(p) }
