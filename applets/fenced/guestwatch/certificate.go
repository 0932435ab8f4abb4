package guestwatch

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// This file inspects the servers behind the fence devices, without logging in. That finds their TLS certificates, and
// also refreshes the saved addresses of their names, so that fencing works while the name service is down.

// InspectLimit bounds a connection of [Driver.Inspect]. Ours: twice the default of login_timeout.
const InspectLimit = 10 * time.Second

// Certificate is one that a fence device needs.
type Certificate = selfcheck.Certificate

// InspectServer is [Driver.Inspect] for one server. It returns the server's certificate, or nil if the device does
// not verify one. Expires is zero if the server was not reached. limit bounds the look-up of its name.
func InspectServer(
	ctx context.Context, env platform.Env, address string, d *transport.Dialer, limit time.Duration,
) []Certificate {
	// A server without TLS is contacted only if it has a name, whose address is worth saving.
	needsNameService := d.Endpoint.Scheme == transport.TCP && !d.Endpoint.IsAddress()
	if d.Endpoint.Scheme != transport.TLS && !needsNameService {
		return nil
	}
	d.LookUp(ctx, agentproto.AddressBook(env, limit, nil))
	ctx, cancel := context.WithTimeout(ctx, InspectLimit)
	defer cancel()
	v, _ := d.Inspect(ctx) // fenced's regular tests of the fence devices report a server that cannot be reached.
	c := Certificate{Address: address, CanPin: true}
	switch {
	case d.Endpoint.Scheme != transport.TLS || d.TLS.Insecure:
		return nil
	case v.Err != nil: // The server has sent a certificate, so v.Server is set, but it is not trusted.
		c.Subject, c.Expires, c.Fault = v.Server.Subject.String(), v.Server.NotAfter, v.Err.Error()
	case v.Server != nil: // It is trusted, until the first certificate of its chain expires.
		c.Subject, c.Expires = v.FirstToExpire.Subject.String(), v.FirstToExpire.NotAfter
	}
	if v.Server != nil {
		c.Fingerprint = transport.FingerprintOf(v.Server).String()
	}
	if pinned := d.TLS.Pinned; len(pinned) > 0 {
		c.LastPinned = pinned[len(pinned)-1].String()
	}
	return []Certificate{c}
}

// deviceUse is a fence device with the options of one node.
type deviceUse struct {
	device *config.FenceDevice
	input  []byte // This is what the agent reads from standard input.
}

// usesOf returns the fence devices of some nodes. Those that differ only in their plug come once.
func usesOf(conf *config.Config, nodes []config.Node) (uses []deviceUse) {
	var seen []config.FenceOptions
	for _, n := range nodes {
		for _, d := range n.Devices() {
			// The plug names the guest. With the device's name in its place, the options compare equal for all
			// guests, but not for different devices.
			device, options := conf.FenceDevice(d.Name), conf.FenceOptions(d).With("plug", d.Name)
			same := func(o config.FenceOptions) bool { return slices.Equal(o, options) }
			if device != nil && !slices.ContainsFunc(seen, same) {
				uses = append(uses, deviceUse{device, config.FenceArgs(d, *device, n.Name)})
				seen = append(seen, options)
			}
		}
	}
	return uses
}

// Inspect inspects the fence devices that the nodes of conf use, side by side. Unless only is "", it inspects just the
// device of that name.
func (s Set) Inspect(ctx context.Context, env platform.Env, conf *config.Config, only string) []Certificate {
	uses := slices.DeleteFunc(usesOf(conf, conf.Nodes), func(u deviceUse) bool {
		return only != "" && only != u.device.Name
	})
	found := make([][]Certificate, len(uses))
	parallel.Run(len(uses), func(i int) error {
		for _, driver := range s { // A driver returns nil for an agent that is not its own.
			found[i] = append(found[i], driver.Inspect(ctx, env, uses[i].device.Agent, uses[i].input)...)
		}
		for k := range found[i] {
			found[i][k].Device = uses[i].device.Name
		}
		return nil
	})
	return slices.Concat(found...)
}
