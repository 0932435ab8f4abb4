// This file lets fenced check z/VM fence devices without running their agents. z/VM has two agents, which both call
// its management API, SMAPI. IP (fence_zvmip) uses TCP and a password. IUCV (fence_zvm) uses a channel between guests,
// and needs none. In each method, options is what the agent would get on its standard input.

package zvm

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Driver is the [guestwatch.Driver] of z/VM.
type Driver struct{}

// Account returns the SMAPI user of a run of fence_zvmip. It returns nil for any other agent, and for options that
// the agent would refuse.
func (Driver) Account(ctx context.Context, env platform.Env, agent string, options []byte) *guestwatch.Account {
	if path.Base(agent) != IP {
		return nil
	}
	r, err := (&Agent{Name: IP, Dial: Dial}).request(env, options)
	if err != nil || r.check(ctx, env) != nil {
		return nil
	}
	// There is a client for each address, and check has made sure of at least one. All have the same user and
	// password.
	clients := r.clients(env, nil)
	return &guestwatch.Account{
		PasswordID: passwordID(clients[0]),
		Addresses:  r.names,
		Withheld:   fmt.Errorf("%w; %s", ErrWithheld, api.PasswordRemedy),
		Try: func(ctx context.Context) (api.LoginVerdict, error) {
			r.lookUp(ctx, env)
			return tryPassword(ctx, clients)
		},
	}
}

// Inspect connects to each server of fence_zvmip without logging in, and returns the certificates that it needs.
func (Driver) Inspect(ctx context.Context, env platform.Env, agent string, options []byte) []guestwatch.Certificate {
	if path.Base(agent) != IP {
		return nil
	}
	r, err := (&Agent{Name: IP, Dial: Dial}).request(env, options)
	if err != nil || r.checkAddress() != nil {
		return nil // fenced's test of the device reports invalid options.
	}
	found := make([][]guestwatch.Certificate, len(r.dialers))
	parallel.Run(len(found), func(i int) error {
		if d, ok := r.dialers[i].(machineDialer); ok { // Dial returns only this type.
			found[i] = guestwatch.InspectServer(ctx, env, r.names[i], d.transport, agentproto.LookupLimit(r.values))
		}
		return nil
	})
	return slices.Concat(found...)
}

// Reach returns an error unless all servers of a z/VM agent accept a connection. It sends no request.
func (Driver) Reach(ctx context.Context, env platform.Env, agent string, options []byte) error {
	name := path.Base(agent)
	if name != IP && name != IUCV {
		return nil
	}
	var servers []*transport.Dialer
	r, err := (&Agent{Name: name, Dial: Dial}).request(env, options)
	if err != nil || r.checkAddress() != nil {
		return nil //nolint:nilerr // fenced's test of the device reports invalid options.
	}
	for _, d := range r.dialers {
		if d, ok := d.(machineDialer); ok {
			servers = append(servers, d.transport)
		}
	}
	return guestwatch.ReachServers(ctx, env, servers, agentproto.LookupLimit(r.values))
}

// SendsInClear reports whether a run of fence_zvmip uses TCP without TLS.
func (Driver) SendsInClear(env platform.Env, agent string, options []byte) bool {
	return (&Agent{Name: path.Base(agent)}).sendsInClear(env, options)
}

func (a *Agent) sendsInClear(env platform.Env, options []byte) bool {
	if a.Name != IP {
		return false
	}
	r, err := a.request(env, options)
	if err != nil { // The agent would refuse the options, and send nothing.
		return false
	}
	return slices.ContainsFunc(strings.Split(r.values.Text("ip"), ","), func(address string) bool {
		e, err := endpoint(IP, strings.TrimSpace(address), r.values)
		return err == nil && strings.HasPrefix(e.Text, "tcp")
	})
}

// tryPassword logs in at the first address that answers.
func tryPassword(ctx context.Context, clients []*smapi.Client) (api.LoginVerdict, error) {
	for _, c := range clients {
		err := c.CheckAuthentication(ctx)
		switch verdictOf(err) {
		case api.VerdictAccepted:
			return api.VerdictAccepted, nil
		case api.VerdictRefused:
			return api.VerdictRefused, fmt.Errorf("user %s: %w", c.User, err)
		}
	}
	return api.VerdictUnknown, nil
}

// passwordID names the user and the password of a client. The ID goes over the network, so it has only 16 bits of
// a checksum: too few to find the password by guessing.
func passwordID(c *smapi.Client) string {
	sum := sha256.Sum256([]byte(c.Password))
	return fmt.Sprintf("%s/%x", c.User, sum[:2])
}

// verdictOf says what the result of a request means for its password.
func verdictOf(err error) api.LoginVerdict {
	switch {
	case err == nil:
		return api.VerdictAccepted
	case WrongPassword(err):
		return api.VerdictRefused
	}
	return api.VerdictUnknown
}
