package traffic

import "net"

// Socket is a connection that counts its reads and writes, and the bytes that they transfer.
type Socket struct {
	net.Conn
	Meter Meter
}

// Read implements io.Reader.
func (s *Socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.count(Reads, ReceivedBytes, n)
	return n, err
}

// Write implements io.Writer.
func (s *Socket) Write(b []byte) (int, error) {
	n, err := s.Conn.Write(b)
	s.count(Writes, SentBytes, n)
	return n, err
}

func (s *Socket) count(calls, bytes Metric, n int) {
	if n > 0 {
		s.Meter.Add(calls, 1)
		s.Meter.Add(bytes, n)
	}
}
