// This file connects the simulated HMC with the z/VM systems and the hooks, so that one event changes what the HMC
// says, what SMAPI says, and the machines behind the hooks.
//
// The HMC (Hardware Management Console) controls the mainframes (CPCs) and their partitions (LPARs). A partition holds
// either a z/VM system, called a member, or a cluster node. A hook is a command that starts or stops the real machine
// behind a simulated guest.

package smapid

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/haobox/haobox/applets/fence_zvm/hmcsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// HMCSetup describes the simulated HMC.
type HMCSetup struct {
	hmcsim.Config
	// Listen is tls:HOST:PORT.
	Listen string
}

// hmc reads the key "hmc" of a configuration file.
func (r *reader) hmc(to **HMCSetup) setter {
	return func(n ast.Node, path string) {
		h := &HMCSetup{}
		*to = h
		r.mapping(n, path, []field{
			{"listen", r.str(&h.Listen)},
			{"job_time", r.duration(&h.JobTime)},
			{"lag", r.duration(&h.Lag)},
			{"session_limit", r.duration(&h.SessionLimit)},
			{"users", r.list(func(n ast.Node, path string) {
				var u hmcsim.User
				r.mapping(n, path, []field{{"name", r.str(&u.Name)}, {"password", r.str(&u.Password)},
					{"tasks", r.strings(&u.Tasks)}, {"objects", r.strings(&u.Objects)}})
				h.Users = append(h.Users, u)
			})},
			{"cpcs", r.list(func(n ast.Node, path string) {
				var c hmcsim.CPC
				r.mapping(n, path, []field{
					{"name", r.str(&c.Name)}, {"dpm", r.boolean(&c.DPM)}, {"lpars", r.list(r.lpar(&c.LPARs))},
				})
				h.CPCs = append(h.CPCs, c)
			})},
		})
		if !strings.HasPrefix(h.Listen, "tls:") {
			r.addError(n, path, "an HMC has listen: tls:HOST:PORT")
		}
		err := h.Validate()
		if err != nil {
			r.addError(n, path, "%s", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
	}
}

// lpar reads one partition: its name, or keys.
func (r *reader) lpar(to *[]hmcsim.LPAR) setter {
	return func(n ast.Node, path string) {
		var l hmcsim.LPAR
		on := true
		if r.isMapping(n, path) {
			r.mapping(n, path, []field{{"name", r.str(&l.Name)}, {"member", r.str(&l.Member)},
				{"on", r.boolean(&on)}, {"load_on_activate", r.boolean(&l.LoadOnActivate)}})
		} else {
			r.str(&l.Name)(n, path)
		}
		l.Off = !on
		*to = append(*to, l)
	}
}

// console is the HMC while it is served.
type console struct {
	*hmcsim.HMC
	listener net.Listener
	// actual is HMCSetup.Listen with the port that the listener has got.
	actual      string
	certificate []byte
}

// openHMC opens the listener of the HMC, if the configuration has one.
func (d *Daemon) openHMC(ctx context.Context) (err error) {
	setup := d.cfg.HMC
	if setup == nil {
		return nil
	}
	c := &console{HMC: hmcsim.New(setup.Config, d.clock, d.affect)}
	for _, cpc := range setup.CPCs {
		for _, l := range cpc.LPARs {
			if l.Member == "" {
				continue
			}
			m := d.member(l.Member)
			if m == nil {
				return fmt.Errorf("partition %s/%s: there is no member %q", cpc.Name, l.Name, l.Member)
			}
			state, _ := m.now()
			if l.Off && !state.Gone() {
				return fmt.Errorf("partition %s/%s is off, so give member %s the state down", cpc.Name, l.Name, m.name)
			}
			c.SetMember(m.name, !state.Gone())
		}
	}
	c.listener, c.actual, c.certificate, err = d.cfg.Network.Listen(ctx, setup.Listen, d.cfg.Certificate, TLSGood)
	if err != nil {
		return fmt.Errorf("listen at %s: %w", setup.Listen, err)
	}
	d.hmc = c
	return nil
}

// serveHMC answers the HMC's clients until ctx is done.
func (d *Daemon) serveHMC(ctx context.Context) {
	if d.hmc == nil {
		return
	}
	defer d.hmc.Close()
	err := unixhttp.Serve(ctx, d.hmc.listener, d.hmc)
	if err != nil {
		d.warn("HMC: %v", err)
	}
}

// affect applies an operation of the HMC to the system in a partition. A member changes its state; openHMC has checked
// that it exists. For a node, it runs the same hooks as for a guest with the partition's name. There are no hooks for
// Freeze and Thaw, so they do nothing to a node.
func (d *Daemon) affect(ctx context.Context, l hmcsim.LPAR, e hmcsim.Effect) error {
	switch {
	case l.Member != "" && e == hmcsim.Kill:
		return d.killMember(ctx, d.member(l.Member))
	case l.Member != "" && e == hmcsim.Freeze:
		return d.setMember(ctx, l.Member, zvmsim.MemberHung)
	case l.Member != "": // The effect is Boot or Thaw.
		return d.setMember(ctx, l.Member, zvmsim.MemberUp)
	case e == hmcsim.Kill:
		return d.hooks.run(ctx, zvmsim.Hook{Guest: l.Name, Event: zvmsim.Off})
	case e == hmcsim.Boot:
		return d.hooks.run(ctx, zvmsim.Hook{Guest: l.Name, Event: zvmsim.On})
	}
	return nil
}

// killMember crashes a z/VM system, and runs the logoff hooks of all its guests. It runs them even if the system had
// already ended, because the machines behind its guests may still be running.
func (d *Daemon) killMember(ctx context.Context, m *memberState) error {
	var errs []error
	if state, _ := m.now(); !state.Gone() {
		errs = append(errs, d.setMember(ctx, m.name, zvmsim.MemberCrashed))
	}
	var guests []zvmsim.GuestStatus
	d.server.View(func(c *zvmsim.Core) { guests = c.Guests() })
	for _, g := range guests {
		if g.Member == m.name {
			errs = append(errs,
				d.hooks.run(ctx, zvmsim.Hook{System: g.System, Member: m.name, Guest: g.Name, Event: zvmsim.Off}))
		}
	}
	return errors.Join(errs...)
}

// postHMC carries out a command, and returns the state of the HMC. An empty command only asks.
func (d *Daemon) postHMC(r *http.Request, in hmcsim.Command) (any, error) {
	if d.hmc == nil {
		return nil, errors.New(`this simulator has no HMC; add the key "hmc" to its configuration`)
	}
	if in.Do != "" {
		err := d.hmc.Do(r.Context(), in)
		if err != nil {
			return nil, err
		}
	}
	return d.hmc.Status(), nil
}
