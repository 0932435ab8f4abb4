// Package guestwatch defines what the fence daemon (fenced) needs from each kind of hypervisor: a report that a guest
// has ended, which comes before corosync notices, and a way to try a password with a single login. Nothing here
// switches a guest off; that is the work of a fence agent.
// A [Driver] adds only what needs the hypervisor's own protocol.
//
// The drivers are in applets/fenced/hypervisor, which says how to add one. The applets hand them to fenced and to the
// commands that check fence devices.
package guestwatch

import (
	"context"
	"strings"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/platform"
)

// Driver is one kind of hypervisor. Any goroutine may call its methods.
type Driver interface {
	// Account returns the account with which a run of a fence agent logs in. options are the agent's standard
	// input. The result is nil for an agent of another kind, for one that sends no password, and for options that
	// the agent will refuse.
	Account(ctx context.Context, env platform.Env, agent string, options []byte) *Account
	// Inspect connects to each server of a fence agent's options, and sends no password. That keeps the servers'
	// addresses known for a time without a name server. It returns the certificates that the agent needs, and nil for
	// an agent of another kind.
	Inspect(ctx context.Context, env platform.Env, agent string, options []byte) []Certificate
	// Reach connects to the servers of a fence agent's options, and sends no request. It returns nil if all of them
	// take the connection, and for an agent of another kind. If only some do, the error is a [SomeDownError].
	Reach(ctx context.Context, env platform.Env, agent string, options []byte) error
	// SendsInClear reports whether a fence agent's password would cross a network unencrypted. It connects to nothing.
	SendsInClear(env platform.Env, agent string, options []byte) bool
	// Identify asks the hosts of a fence device which of their guests this machine is. It logs in at most once. The
	// reply is zero if the driver cannot tell, and for an agent of another kind.
	Identify(ctx context.Context, env platform.Env, device config.FenceOptions) (machineid.Reply, error)
	// Watch begins to watch the fence devices of this kind in conf, until ctx ends. It does not wait. If subscribe
	// is false, the watcher receives no events and only follows the health of the devices.
	Watch(ctx context.Context, host Host, conf *config.Config, subscribe bool) Watcher
}

// Account is a user and a password at a hypervisor.
type Account struct {
	// PasswordID is the value for [fencing.Login]. It does not reveal the password.
	PasswordID string
	// Addresses are the servers that the agent sends the password to.
	Addresses []string
	// Withheld is the error for a password that is not sent, because the hypervisor has refused it before.
	Withheld error
	// Try logs in once, at the first address that answers. The error describes a refusal, and is nil otherwise.
	Try func(ctx context.Context) (api.LoginVerdict, error)
}

// Servers returns the Addresses as [fencing.Login] has them.
func (a *Account) Servers() string { return strings.Join(a.Addresses, ",") }

// Watcher watches the fence devices of one kind in one configuration. It reports the end of a guest with
// [Host.Vote]. Any goroutine may call its methods.
type Watcher interface {
	// CanProveOff is asked before a node is switched off because a voter, which is a source of reports, says that it
	// has failed. It reports whether the devices could still fence the node afterwards. If they could not, it logs
	// why, and the node must stay on until it is fenced. It returns true for a node that the devices do not fence.
	CanProveOff(ctx context.Context, node cluster.NodeID, voter string) bool
	// Devices returns the devices of which the watcher knows something, sorted by name, for the node's report.
	Devices() []selfcheck.Device
}

// Host is what fenced offers to a [Watcher]. Any goroutine may call its methods.
type Host interface {
	// Env is the environment of the fence agents. Its Runner starts programs outside of fenced's sandbox.
	Env() platform.Env
	// Infof writes a line to fenced's log.
	Infof(format string, args ...any)
	// Warnf writes a warning to fenced's log.
	Warnf(format string, args ...any)
	// Vote reports to fenced that a guest has ended. It has nothing to do with the votes of quorum. It proves nothing
	// either, so fenced still asks the fence agent.
	Vote(v fencing.Vote)
	// ProveAgain says that a device was lost or is back, so the results of the tests that it can fence its nodes
	// (its proofs) may be outdated.
	ProveAgain()
	// AwaitSecrets waits until this node has the other members' passwords, or until ctx ends.
	AwaitSecrets(ctx context.Context)
	// Login waits until the cluster's limit on logins lets a password go out, and then calls login, which makes one
	// request. urge says how urgent the login is, and so which limits apply.
	// It returns false without calling login if the password was refused before. The error is that of ctx.
	Login(ctx context.Context, passwordID string, urge api.LoginUrge, login func() api.LoginVerdict) (bool, error)
}

// Set holds the drivers of all kinds of hypervisor.
type Set []Driver

// Account returns the account that one of the drivers finds for a run of a fence agent, or nil.
func (s Set) Account(ctx context.Context, env platform.Env, agent string, options []byte) *Account {
	for _, d := range s {
		account := d.Account(ctx, env, agent, options)
		if account != nil {
			return account
		}
	}
	return nil
}
