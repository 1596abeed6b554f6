//go:build !linux

package cli

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

func restartAsOwnerOf(string) error                 { return errors.ErrUnsupported }
func detach(context.Context, rabbitconf.Site) error { return errors.ErrUnsupported }
