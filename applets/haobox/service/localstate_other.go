//go:build !linux

package service

import (
	"context"
	"errors"

	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
)

func (Operator) warnOfLocalState(context.Context, Definition, string, []string) {}

func (Operator) observe(Definition) observer { return noObserver{} }

// noObserver sees nothing, because a node runs only on Linux.
type noObserver struct{}

func (noObserver) Look(context.Context, string) (verify.Footprint, error) {
	return verify.Footprint{}, errors.ErrUnsupported
}

func (noObserver) LookAll(context.Context, []string) map[string]verify.Footprint { return nil }

func (noObserver) Await(context.Context, *api.Service, verify.Footprint, func(string)) (verify.Footprint, error) {
	return verify.Footprint{}, errors.ErrUnsupported
}
