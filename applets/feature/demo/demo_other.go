//go:build !linux

package demo

import (
	"context"

	"github.com/urfave/cli/v2"
)

func (t tool) runServiceDemo(context.Context) error { return errNoCluster }

func (t tool) runLuciDemo(context.Context, bool) error { return errNoCluster }

func (t tool) runPostgresDemo(context.Context) error { return errNoCluster }

func (t tool) demoParts() []*cli.Command { return nil }
