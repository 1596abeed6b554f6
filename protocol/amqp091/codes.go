package amqp091

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Code is a reply code. It gives the reason for closing a channel or connection, or for returning a
// message.
type Code uint16

// Reply codes. Code.Hard reports which of them close the connection instead of the channel.
const (
	ReplySuccess       Code = 200
	ContentTooLarge    Code = 311
	NoRoute            Code = 312
	NoConsumers        Code = 313
	ConnectionForced   Code = 320
	InvalidPath        Code = 402
	AccessRefused      Code = 403
	NotFound           Code = 404
	ResourceLocked     Code = 405
	PreconditionFailed Code = 406
	FrameError         Code = 501
	SyntaxError        Code = 502
	CommandInvalid     Code = 503
	ChannelError       Code = 504
	UnexpectedFrame    Code = 505
	ResourceError      Code = 506
	NotAllowed         Code = 530
	NotImplemented     Code = 540
	InternalError      Code = 541
)

var codeNames = map[Code]string{
	ReplySuccess: "REPLY_SUCCESS", ContentTooLarge: "CONTENT_TOO_LARGE", NoRoute: "NO_ROUTE", NoConsumers: "NO_CONSUMERS",
	ConnectionForced: "CONNECTION_FORCED", InvalidPath: "INVALID_PATH", AccessRefused: "ACCESS_REFUSED", NotFound: "NOT_FOUND",
	ResourceLocked: "RESOURCE_LOCKED", PreconditionFailed: "PRECONDITION_FAILED", FrameError: "FRAME_ERROR",
	SyntaxError: "SYNTAX_ERROR", CommandInvalid: "COMMAND_INVALID", ChannelError: "CHANNEL_ERROR",
	UnexpectedFrame: "UNEXPECTED_FRAME", ResourceError: "RESOURCE_ERROR", NotAllowed: "NOT_ALLOWED",
	NotImplemented: "NOT_IMPLEMENTED", InternalError: "INTERNAL_ERROR",
}

// String returns the code's name, such as NOT_FOUND, or its number if the code is unknown.
func (c Code) String() string {
	if name := codeNames[c]; name != "" {
		return name
	}
	return fmt.Sprintf("%d", uint16(c))
}

// Hard reports whether the code closes the connection rather than the channel.
func (c Code) Hard() bool {
	switch c {
	case ReplySuccess, ContentTooLarge, NoRoute, NoConsumers, AccessRefused, NotFound, ResourceLocked, PreconditionFailed:
		return false
	}
	return true
}

// Error is a protocol violation by the peer, in the form that channel.close and connection.close
// report. Frame and method decoding return an *Error for every failure except an I/O error.
type Error struct {
	Code  Code
	Text  string   // explanation, without the code's name
	Cause MethodID // method that caused the error; 0 if unknown
	// Fatal means that frame boundaries are lost. The caller must send connection.close and close
	// the connection without reading further.
	Fatal bool
}

// Errorf returns an Error with a formatted explanation. cause may be 0.
func Errorf(code Code, cause MethodID, format string, args ...any) *Error {
	return &Error{Code: code, Cause: cause, Text: fmt.Sprintf(format, args...)}
}

// Hard reports whether the error must close the whole connection rather than one channel. An error
// on channel 0 always closes the connection, even if Hard returns false.
func (e *Error) Hard() bool { return e.Fatal || e.Code.Hard() }

// ReplyText returns "NAME - explanation" as valid UTF-8, truncated to the 255 bytes that a close
// method can carry.
func (e *Error) ReplyText() string {
	return ShortText(strings.ToValidUTF8(e.Code.String()+" - "+e.Text, "\uFFFD"))
}

func (e *Error) Error() string {
	if e.Cause == 0 {
		return fmt.Sprintf("%d %s - %s", uint16(e.Code), e.Code, e.Text)
	}
	return fmt.Sprintf("%d %s - %s (%s)", uint16(e.Code), e.Code, e.Text, e.Cause)
}

// ShortText truncates s at a character boundary to fit the 255 bytes of a short string.
func ShortText(s string) string {
	if len(s) <= maxShort {
		return s
	}
	n := maxShort
	for n > maxShort-utf8.UTFMax && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}
