//go:build !linux

package doctor

import (
	"context"
	"errors"

	"github.com/haobox/haobox/internal/admin/doctor"
)

func (t tool) symptoms(context.Context) (*doctor.Facts, error) {
	return nil, errors.New("nodes of a cluster run Linux")
}

func openFirewall(context.Context, *doctor.Zone) error { return errors.ErrUnsupported }
