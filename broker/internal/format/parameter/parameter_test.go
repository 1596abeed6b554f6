package parameter

import (
	"errors"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	const amqp10 = `{"src-protocol":"amqp10","src-uri":"amqp://a","src-address":"q","dest-uri":"amqp://","dest-queue":"q"}`
	for _, c := range []struct {
		component, name, value, want string
		unsupported                  bool
	}{
		{"", "g", `[1,"s3cret"]`, "", false},
		{"", "g", `{"s3cret"`, "must be JSON", false},
		{"", "", `1`, "name must be", false},
		{"", ClusterName, `""`, "must be a string", false},
		{"", "warren_default_delivery_limit", ` -1`, "", false},
		{"", "warren_default_delivery_limit", `"20"`, "must be an integer", false},
		{"", "warren_default_delivery_limit", `2.5`, "must be an integer", false},
		{"shovel", "s", `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`, "", false},
		{"shovel", "s", `{"src-uri":"amqp://u:s3cret@a"}`, "dest-uri is missing", false},
		{"shovel", "s", amqp10, "not supported", true},
		{"federation-upstream-set", "f", `{}`, "must be a list", false},
		{"odd", "o", `{}`, `"odd" not found`, true},
		{VhostLimits, "limits", `{}`, "not as a parameter", false},
	} {
		err := Check(c.component, c.name, c.value)
		if (err == nil) != (c.want == "") || errors.Is(err, ErrUnsupported) != c.unsupported ||
			err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cret")) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
