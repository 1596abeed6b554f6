package native

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// newAccessRequest is like newRequest, for the requests that change who may do what.
func newAccessRequest(t native.Type) native.Frame {
	switch t {
	case native.TypeUserPut:
		return &native.UserPut{}
	case native.TypeUserDelete:
		return &native.UserDelete{}
	case native.TypePermissionPut:
		return &native.PermissionPut{}
	case native.TypePermissionDelete:
		return &native.PermissionDelete{}
	case native.TypeTopicPermissionPut:
		return &native.TopicPermissionPut{}
	case native.TypeTopicPermissionDelete:
		return &native.TopicPermissionDelete{}
	case native.TypeUpdateSecret:
		return &native.UpdateSecret{}
	}
	return nil
}

// checkAccessRequest is like check, for the requests of newAccessRequest. It accepts all others.
func checkAccessRequest(f native.Frame) error {
	switch f := f.(type) {
	case *native.UserPut:
		return cmp.Or(checkNames(f.Name), checkNames(f.Tags...), checkString("hashing algorithm", f.Algorithm))
	case *native.UserDelete:
		return checkNames(f.Name)
	case *native.PermissionPut:
		return checkNames(f.Vhost, f.User)
	case *native.PermissionDelete:
		return checkNames(f.Vhost, f.User)
	case *native.TopicPermissionPut:
		return checkNames(f.Vhost, f.User, f.Exchange)
	case *native.TopicPermissionDelete:
		return checkNames(f.Vhost, f.User, f.Exchange)
	}
	return nil
}

// executeAccessRequest performs a request of newAccessRequest.
func executeAccessRequest(ctx context.Context, s *broker.Session, f native.Frame) (err error) {
	switch f := f.(type) {
	case *native.UserPut:
		_, err = s.PutUser(ctx, broker.UserChange{Name: f.Name, Tags: f.Tags, KeepTags: f.KeepTags,
			KeepPassword: f.KeepPassword, Password: f.Password, Algorithm: f.Algorithm, Hash: f.Hash})
	case *native.UserDelete:
		err = s.DeleteUser(ctx, f.Name)
	case *native.PermissionPut:
		_, err = s.PutPermission(ctx, fsm.PermissionInfo{Vhost: f.Vhost, User: f.User,
			Configure: f.Configure, Write: f.Write, Read: f.Read})
	case *native.PermissionDelete:
		err = s.DeletePermission(ctx, f.Vhost, f.User)
	case *native.TopicPermissionPut:
		_, err = s.PutTopicPermission(ctx, fsm.TopicPermissionInfo{Vhost: f.Vhost, User: f.User,
			Exchange: f.Exchange, Write: f.Write, Read: f.Read})
	case *native.TopicPermissionDelete:
		err = s.DeleteTopicPermission(ctx, f.Vhost, f.User, f.Exchange)
	case *native.UpdateSecret:
		err = s.UpdateSecret(ctx, f.Secret)
	default:
		err = refusal(native.NotImplemented, "NOT_IMPLEMENTED - %s", f.FrameType())
	}
	return err
}

func isAccessRequest(f native.Frame) bool { return newAccessRequest(f.FrameType()) != nil }
