package mqtt

import "fmt"

// Reason is a reason code of version 5. Those from 0x80 on are failures.
type Reason uint8

// The reason codes that Warren uses.
const (
	Success                Reason = 0x00
	DisconnectWithWill     Reason = 0x04
	NoMatchingSubscribers  Reason = 0x10
	NoSubscriptionExisted  Reason = 0x11
	UnspecifiedError       Reason = 0x80
	MalformedPacket        Reason = 0x81
	ProtocolError          Reason = 0x82
	ImplementationError    Reason = 0x83
	UnsupportedVersion     Reason = 0x84
	InvalidClientID        Reason = 0x85
	BadCredentials         Reason = 0x86
	NotAuthorized          Reason = 0x87
	ServerUnavailable      Reason = 0x88
	ServerBusy             Reason = 0x89
	ServerShuttingDown     Reason = 0x8b
	BadAuthMethod          Reason = 0x8c
	KeepAliveTimeout       Reason = 0x8d
	SessionTakenOver       Reason = 0x8e
	InvalidFilter          Reason = 0x8f
	InvalidTopic           Reason = 0x90
	PacketIDInUse          Reason = 0x91
	PacketIDNotFound       Reason = 0x92
	ReceiveMaximumExceeded Reason = 0x93
	InvalidTopicAlias      Reason = 0x94
	PacketTooLarge         Reason = 0x95
	QuotaExceeded          Reason = 0x97
	AdministrativeAction   Reason = 0x98
	InvalidPayloadFormat   Reason = 0x99
)

// validReasons lists the reason codes of each packet type.
var validReasons = [16]string{
	Connack:  "\x00\x80\x81\x82\x83\x84\x85\x86\x87\x88\x89\x8a\x8c\x90\x95\x97\x99\x9a\x9b\x9c\x9d\x9f",
	Puback:   "\x00\x10\x80\x83\x87\x90\x91\x97\x99",
	Pubrec:   "\x00\x10\x80\x83\x87\x90\x91\x97\x99",
	Pubrel:   "\x00\x92",
	Pubcomp:  "\x00\x92",
	Suback:   "\x00\x01\x02\x80\x83\x87\x8f\x91\x97\x9e\xa1\xa2",
	Unsuback: "\x00\x11\x80\x83\x87\x8f\x91",
	Disconnect: "\x00\x04\x80\x81\x82\x83\x87\x89\x8b\x8c\x8d\x8e\x8f\x90\x93\x94\x95\x96\x97\x98\x99\x9a\x9b\x9c\x9d" +
		"\x9e\x9f\xa0\xa1\xa2",
	Auth: "\x00\x18\x19",
}

// returnCodes holds the meaning of each code of a CONNACK before version 5.
var returnCodes = []Reason{Success, UnsupportedVersion, InvalidClientID, ServerUnavailable, BadCredentials, NotAuthorized}

// Error is a refusal, with the reason code to send to the peer.
type Error struct {
	Reason Reason
	Text   string
}

// Errorf returns an Error with a formatted text.
func Errorf(reason Reason, format string, args ...any) *Error {
	return &Error{reason, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Text }
