package rabbitconf

import (
	"strings"

	"github.com/dustin/go-humanize"
)

// ParseSize reads a number of bytes as RabbitMQ does. K and M are powers of 1000.
func ParseSize(text string) (bytes uint64, ok bool) {
	bytes, err := humanize.ParseBytes(text)
	return bytes, err == nil && !strings.Contains(text, ",")
}
