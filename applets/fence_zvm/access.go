// This file reads the options of a fence device for those who reach z/VM without running an agent. stdin always has
// the options as the agent reads them.

package zvm

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Access is the way to the z/VM systems of a fence device.
type Access struct {
	// Addresses and Clients have one entry for each system, and at least one. All have the same user and password.
	Addresses []string
	Clients   []*smapi.Client

	request *request
	env     platform.Env
}

// Access checks the options and finds the password. It uses no network.
func (a *Agent) Access(ctx context.Context, env platform.Env, stdin []byte) (*Access, error) {
	r, err := a.request(env, stdin)
	if err == nil {
		err = r.check(ctx, env)
	}
	if err != nil {
		return nil, err
	}
	return &Access{Addresses: r.names, Clients: r.clients(env, nil), request: r, env: env}, nil
}

// LookUp resolves the host names, so that a slow name server does not use up the limit of a connection.
func (a *Access) LookUp(ctx context.Context) { a.request.lookUp(ctx, a.env) }

// Topology asks each address. connect limits the time to make each connection. An error means that a server has
// refused, or that none has answered.
func (a *Access) Topology(ctx context.Context, connect time.Duration) (Topology, error) {
	a.LookUp(ctx)
	d := a.request.device(a.env, &agentproto.Log{}) // It stays silent at level 0.
	d.limitConnect(connect)
	return d.queryTopology(ctx, d.login)
}

// Clients returns a SMAPI client for each address in the options of a fence device, and the guests that the options
// name.
func (a *Agent) Clients(
	ctx context.Context, env platform.Env, stdin []byte,
) (clients []*smapi.Client, guests []string, err error) {
	access, err := a.Access(ctx, env, stdin)
	if err != nil {
		return nil, nil, err
	}
	access.LookUp(ctx)
	return access.Clients, access.request.plugs, nil
}

// Names returns the addresses and the guests in the options of a fence device. Unlike
// Clients, it needs no password.
func (a *Agent) Names(env platform.Env, stdin []byte) (addresses, guests []string, err error) {
	r, err := a.request(env, stdin)
	if err != nil {
		return nil, nil, err
	}
	addressErr, plugsErr := r.checkAddress(), r.checkPlugs()
	return r.names, r.plugs, cmp.Or(addressErr, plugsErr)
}

// Servers returns the addresses with their transports, and how long the name service gets. It needs no password, and
// returns no servers for invalid options.
func (a *Agent) Servers(
	env platform.Env, stdin []byte,
) (addresses []string, servers []*transport.Dialer, lookupLimit time.Duration) {
	r, err := a.request(env, stdin)
	if err != nil || r.checkAddress() != nil {
		return nil, nil, 0
	}
	for i, d := range r.dialers {
		if d, ok := d.(machineDialer); ok { // Dial returns only this type.
			addresses, servers = append(addresses, r.names[i]), append(servers, d.transport)
		}
	}
	return addresses, servers, agentproto.LookupLimit(r.values)
}

// CheckDeclared returns ErrUndeclared unless the device has the option all_systems.
func (a *Agent) CheckDeclared(env platform.Env, stdin []byte) error {
	r, err := a.request(env, stdin)
	if err == nil && !r.values.Bool(AllSystems) {
		return ErrUndeclared
	}
	return err
}

// SendsInClear reports whether the agent uses TCP without TLS.
func (a *Agent) SendsInClear(env platform.Env, stdin []byte) bool {
	if a.Name != IP {
		return false
	}
	r, err := a.request(env, stdin)
	if err != nil { // The agent would refuse the options, and send nothing.
		return false
	}
	return slices.ContainsFunc(strings.Split(r.values.Text("ip"), ","), func(address string) bool {
		e, err := endpoint(IP, strings.TrimSpace(address), r.values)
		return err == nil && strings.HasPrefix(e.Text, "tcp")
	})
}

// IsActive asks one system whether a guest is active there. Any answer but a clear one is an error.
func IsActive(ctx context.Context, c *smapi.Client, guest string) (bool, error) {
	resp, err := c.Do(ctx, smapi.Request{Function: smapi.ImageStatusQuery, Target: guest})
	if err != nil {
		return false, err
	}
	switch r := (result{smapi.ImageStatusQuery, resp.Return, resp.Reason}); {
	case r.is(codeOK), r.is(codeLogoffPending):
		return true, nil
	case r.inactive():
		return false, nil
	}
	return false, &smapi.ResultError{Function: smapi.ImageStatusQuery, Return: resp.Return, Reason: resp.Reason}
}
