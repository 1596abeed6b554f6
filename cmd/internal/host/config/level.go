package config

import (
	"fmt"
	"strconv"
	"strings"
)

// Level is a limit on the cluster's feature level: a number, or "auto" for none.
type Level struct {
	Limit   *uint16 // nil for auto
	problem string
}

// UnmarshalText parses a feature level. An invalid value is reported later, during validation.
func (l *Level) UnmarshalText(text []byte) error {
	*l = Level{}
	word := strings.TrimSpace(string(text))
	if n, err := strconv.ParseUint(word, 10, 16); err == nil {
		l.Limit = new(uint16(n))
	} else if !strings.EqualFold(word, "auto") {
		l.problem = fmt.Sprintf("%q is not a feature level; use auto, or the number that "+
			"warren cluster status shows", text)
	}
	return nil
}
