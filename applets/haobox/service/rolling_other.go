//go:build !linux

package service

import (
	"context"
	"errors"
)

func (Operator) restartRolling(context.Context, string, string) error { return errors.ErrUnsupported }
