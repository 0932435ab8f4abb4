//go:build !linux

package service

import (
	"context"
	"errors"
)

func (Operator) removeWithData(context.Context, *removal, string) error { return errors.ErrUnsupported }
