package amqp091

// AppendBody appends one body frame, so that a large body can be encoded piece by piece after
// AppendHeader. The piece must fit the negotiated frame size.
func AppendBody(dst []byte, channel uint16, piece []byte) []byte {
	return endFrame(append(beginFrame(dst, FrameBody, channel), piece...), len(dst))
}
