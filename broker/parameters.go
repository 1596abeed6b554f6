package broker

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// PutParameter creates or replaces a parameter of the session's vhost, or a global one if component
// is "". value is JSON. Redacted passwords in URIs are replaced by the stored ones.
func (s *Session) PutParameter(ctx context.Context, component, name, value string) (created bool, err error) {
	defer s.permit.AuditParameter("put", component, name, &err)
	vhost, err := s.permit.Parameter(component)
	if err != nil {
		return false, err
	}
	var passwordsFrom string
	stored, exists := s.machine.Parameter(vhost, component, name)
	if exists && spec.HasURIs(component) {
		if restored := spec.KeepPasswords(value, stored); restored != value {
			value, passwordsFrom = restored, stored
		}
	}
	err = cmp.Or(parameter.Check(component, name, value), parameter.CheckLevel(component, s.machine.FeatureLevel()))
	if err == nil && component == spec.Component {
		value, err = parameter.WithShovelMode(value, stored, s.machine)
	}
	if err != nil {
		return false, errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - Validation failed: %v", err)
	}
	checked := s.permit.CheckedVhosts(value)
	if err := s.permit.ParameterValue(component, value, passwordsFrom); err != nil {
		return false, err
	}
	c := fsm.PutParameter{Vhost: vhost, Component: component, Name: name, Value: value}
	r, err := s.submissions.Call(ctx, s.leadership.withSetter(s.Vhost, c, s.permit.Identity(), checked))
	return r.Created, err
}

// DeleteParameter removes a parameter. It fails with NotFound if the parameter does not exist, or
// if ifValue is neither empty nor its value.
func (s *Session) DeleteParameter(ctx context.Context, component, name, ifValue string) (err error) {
	defer s.permit.AuditParameter("delete", component, name, &err)
	vhost, err := s.permit.Parameter(component)
	if err != nil {
		return err
	}
	_, err = s.submissions.Call(ctx,
		fsm.DeleteParameter{Vhost: vhost, Component: component, Name: name, IfValue: ifValue})
	return err
}

// RestartShovel calls restart if the user may change the shovels of the session's vhost. It fails
// with NotFound if restart returns false.
func (s *Session) RestartShovel(name string, restart func() bool) (err error) {
	defer s.permit.Audit("shovel.restart", &err, slog.String("vhost", s.Vhost.Name), slog.String("name", name))
	return s.restart("shovel", name, restart)
}

func (s *Session) restart(kind, name string, restart func() bool) error {
	if _, err := s.permit.Parameter(spec.Component); err != nil {
		return err
	}
	if s.machine.LinksHeld() {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - all links are held since a restore: run warren links release")
	}
	if !restart() {
		return errorf(fsm.NotFound, "NOT_FOUND - no %s '%s' in vhost '%s'", kind, name, s.Vhost.Name)
	}
	return nil
}

// Parameters lists the global parameters and those of the vhosts whose contents the viewer sees. It
// is empty without the policymaker tag. Values include their passwords.
func (i *Inspection) Parameters() []fsm.ParameterInfo {
	if !i.viewer.Is(auth.Policymaker) {
		return nil
	}
	return slices.DeleteFunc(i.machine.Parameters(), func(p fsm.ParameterInfo) bool {
		return p.Component != "" && !i.viewer.SeesContents(p.Vhost)
	})
}

// ClusterName returns the global parameter cluster_name or, if that is not set, the cluster's ID.
func (b *Broker) ClusterName() string {
	value, _ := b.machine.Parameter(0, "", parameter.ClusterName)
	return cmp.Or(parameter.Text(value), b.originalClusterID())
}

// originalClusterID returns the ID with which the cluster was formed. Unlike the ID that nodes use
// among themselves, it survives a recovery, so that clients reconnect to the recovered cluster.
func (b *Broker) originalClusterID() string { return cmp.Or(b.machine.ClusterID(), b.node.ClusterID()) }
