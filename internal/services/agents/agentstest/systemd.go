package agentstest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

// Systemd is a fake agents.Units whose jobs affect only their own unit. The name of a unit and the number of a process
// choose how they misbehave.
type Systemd struct {
	Absent, Stopping bool
	Units            []platform.Unit
	Calls            []string
}

// Running implements agents.Units.
func (u *Systemd) Running() bool { return !u.Absent }

func (u *Systemd) find(name string) *platform.Unit {
	if i := slices.IndexFunc(u.Units, func(x platform.Unit) bool { return x.Name == name }); i >= 0 {
		return &u.Units[i]
	}
	return &platform.Unit{Name: name, Load: "not-found", Active: "inactive"}
}

// Describe implements agents.Units.
func (u *Systemd) Describe(_ context.Context, names ...string) (out []platform.Unit, _ error) {
	for _, name := range names {
		out = append(out, *u.find(name))
	}
	return out, nil
}

// Check implements agents.Units.
func (u *Systemd) Check(ctx context.Context, names ...string) ([]platform.Unit, error) {
	return u.Describe(ctx, names...)
}

// Start implements agents.Units.
func (u *Systemd) Start(ctx context.Context, name string) error {
	u.Calls = append(u.Calls, "start "+name)
	switch name {
	case "refuses.service":
		return errors.New("the job ended as failed")
	case "dies.service":
		return nil
	case "slow.service":
		if err := (platform.SystemClock{}).Sleep(ctx, 10*90*time.Second); err != nil {
			return err
		}
	}
	u.find(name).Active = "active"
	return nil
}

// Stop implements agents.Units.
func (u *Systemd) Stop(ctx context.Context, name string) error {
	u.Calls = append(u.Calls, "stop "+name)
	if name == "slow.service" && len(u.find(name).Processes) > 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	u.find(name).Active = "inactive"
	return nil
}

// Reload implements agents.Units.
func (u *Systemd) Reload(_ context.Context, name string) error {
	u.Calls = append(u.Calls, "reload "+name)
	return nil
}

// Hold implements agents.Units.
func (u *Systemd) Hold(_ context.Context, name string, parts []string) ([]string, error) {
	u.Calls = append(u.Calls, fmt.Sprint("hold ", name, parts))
	return nil, nil
}

// Release implements agents.Units.
func (u *Systemd) Release(context.Context, string) error {
	u.Calls = append(u.Calls, "release")
	return nil
}

// Mark implements agents.Units.
func (u *Systemd) Mark(_ context.Context, name string) error {
	u.find(name).Marker = "marked"
	return nil
}

// ShuttingDown implements agents.Units.
func (u *Systemd) ShuttingDown(context.Context) (bool, error) { return u.Stopping, nil }

// Kill is an agents.Kill for the processes of the units.
func (u *Systemd) Kill(pid, signal int) error {
	u.Calls = slices.Compact(append(u.Calls, fmt.Sprint("signal ", signal)))
	for i := range u.Units {
		if pid == EndsNever+signal {
			u.Units[i].Processes = nil
		}
	}
	return nil
}

// Processes that survive the stop of their unit, and the signal that ends each.
const (
	EndsByTerm = 100 + agents.SIGTERM
	EndsByKill = 100 + agents.SIGKILL
	EndsNever  = 100
)
