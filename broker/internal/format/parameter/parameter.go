package parameter

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// Components under which RabbitMQ presents limits and operator policies. Warren stores those with
// fsm.PutLimit and fsm.PutPolicy, never as parameters.
const (
	VhostLimits    = "vhost-limits"
	OperatorPolicy = "operator_policy"
)

// ClusterName is the global parameter that holds the cluster's name as a JSON string.
const ClusterName = "cluster_name"

// ErrUnsupported marks a parameter that RabbitMQ may accept, but that Warren cannot act on.
var ErrUnsupported = errors.New("unsupported parameter")

// unsupported is an error that matches ErrUnsupported without including its text.
type unsupported struct{ error }

func (unsupported) Is(target error) bool { return target == ErrUnsupported }

// Check validates a parameter that is to be stored. The component of a global parameter is "", and
// value is JSON.
func Check(component, name, value string) error {
	if err := CheckComponent(component); err != nil {
		return err
	}
	switch {
	case !isLabel(name):
		return fmt.Errorf("a parameter's name must be 1 to %d bytes of text without control characters",
			fsm.MaxNameBytes)
	case len(value) > fsm.MaxParameterBytes:
		return fmt.Errorf("a parameter's value must be at most %d bytes long, not %d",
			fsm.MaxParameterBytes, len(value))
	case !utf8.ValidString(value) || !json.Valid([]byte(value)):
		return errors.New("a parameter's value must be JSON")
	case component != "":
		return checkValue(component, value)
	case name == fsm.DeliveryLimitParameter && !isInteger(value):
		return fmt.Errorf("%s must be an integer without quotes, such as 20, or -1 for no limit", name)
	case name == ClusterName && !isLabel(Text(value)):
		return fmt.Errorf("the cluster's name must be a string of 1 to %d bytes without control characters",
			fsm.MaxNameBytes)
	}
	return nil
}

// CheckComponent refuses a component whose parameters Warren does not store.
func CheckComponent(component string) error {
	switch {
	case component == "", spec.HasURIs(component), component == spec.SetComponent:
		return nil
	case component == VhostLimits:
		return errors.New("set the limits of a vhost as limits, not as a parameter")
	case component == OperatorPolicy, component == "policy":
		return errors.New("set a policy as a policy, not as a parameter")
	}
	return unsupported{fmt.Errorf("component %.60q not found: Warren has %s, %s, %s, %s and %s",
		component, spec.Component, spec.UpstreamComponent, spec.SetComponent, VhostLimits, OperatorPolicy)}
}

// CheckLevel refuses a component that a node at the cluster's feature level would store without acting
// on it, or hiding its passwords.
func CheckLevel(component string, level uint16) error {
	if level >= fsm.LevelFederation || component != spec.UpstreamComponent && component != spec.SetComponent {
		return nil
	}
	return unsupported{fmt.Errorf("federation needs feature level %d, but the cluster is at level %d: "+
		"upgrade every node and unset --max-feature-level", fsm.LevelFederation, level)}
}

func checkValue(component, value string) (err error) {
	switch component {
	case spec.Component:
		_, err = spec.Parse(value)
	case spec.UpstreamComponent:
		_, err = spec.ParseUpstream(value, "")
	case spec.SetComponent:
		_, err = spec.ParseSet(value)
	}
	if errors.Is(err, spec.ErrUnsupported) {
		return unsupported{err}
	}
	return err
}

// Text returns the string that a JSON value holds, or "" for any other value.
func Text(value string) (text string) {
	if json.Unmarshal([]byte(value), &text) != nil {
		return ""
	}
	return text
}

func isLabel(text string) bool {
	return text != "" && len(text) <= fsm.MaxNameBytes && utf8.ValidString(text) &&
		!strings.ContainsFunc(text, unicode.IsControl)
}

func isInteger(value string) bool {
	_, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	return err == nil
}
