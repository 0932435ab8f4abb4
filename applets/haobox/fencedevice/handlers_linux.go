// This file has the handlers of "haobox fence show", "add", "set", "remove" and "trust". A change is checked against
// the agent's metadata, applied to the cluster, and then "proven": the members ask the device for the state of each
// node, without fencing it.

package fencedevice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/transport"
)

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

func (h Handlers) operator(ctx context.Context, o clusterops.ChangeOptions) Operator {
	return Operator{Cluster: h.Node, Secrets: clusterops.MemberSecrets{Node: h.Node.Node}, Options: o.Options(ctx)}
}

// Show returns the options and the nodes of a device.
func (h Handlers) Show(ctx context.Context, in DeviceName) (Info, error) {
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return Info{}, err
	}
	return Describe(conf, in.Name)
}

// Add defines a device, and gives it to its nodes. One that is already as the input says stays as it is.
func (h Handlers) Add(ctx context.Context, in DeviceEdit) (DeviceResult, error) {
	const add = true
	return h.edit(ctx, in, add)
}

// Set changes a device, or how its nodes use it.
func (h Handlers) Set(ctx context.Context, in DeviceEdit) (DeviceResult, error) {
	const add = false
	return h.edit(ctx, in, add)
}

// Remove takes a device from the nodes of the input, or out of the configuration if that names none.
func (h Handlers) Remove(ctx context.Context, in DeviceRemoval) (api.Change, error) {
	if len(in.Nodes) == 0 { // JSON may give an empty list, but Operator.Remove tests for nil.
		in.Nodes = nil
	}
	return h.operator(ctx, in.ChangeOptions).Remove(ctx, in.Name, in.Nodes)
}

// check refuses an input that is wrong in any cluster. No error repeats a word that may be a password.
func (in DeviceEdit) check(add bool) error {
	all := in.AllOptions()
	for _, a := range all {
		// A name is valid if it comes back unchanged from the parser for KEY=VALUE.
		parsed, err := config.ParseArgs([]string{a.Name + "="})
		if err != nil || parsed[0].Name != a.Name {
			return rpc.Errorf(rpc.Invalid, "the options of a fence agent have the form KEY=VALUE")
		}
	}
	if in.breaksIdentity(add) {
		return rpc.Errorf(rpc.Invalid, "a fence device cannot be renamed, and needs an agent")
	}
	changesOptions := len(all) > 0 || len(in.Unset) > 0
	changesUse := len(in.Nodes) > 0 || in.Method != "" || in.First
	if !changesOptions && !changesUse {
		return rpc.Errorf(rpc.Invalid, "specify what to change, such as password=; see 'haobox fence set --help'")
	}
	return nil
}

// breaksIdentity reports whether the edit would change the name of the device, or leave it without an agent.
func (in DeviceEdit) breaksIdentity(add bool) bool {
	for _, a := range in.AllOptions() {
		dropsAgent := a.Name == "agent" && a.Value == ""
		if a.Name == "name" || dropsAgent {
			return true
		}
	}
	if slices.Contains(in.Unset, "name") || slices.Contains(in.Unset, "agent") {
		return true
	}
	return add && config.FenceOptions(in.Spec.Options).Get("agent") == ""
}

// edit is Add if add is set, and otherwise Set.
func (h Handlers) edit(ctx context.Context, in DeviceEdit, add bool) (out DeviceResult, err error) {
	if err := in.check(add); err != nil {
		return out, err
	}
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return out, err
	}
	spec, options := &in.Spec, config.FenceOptions(in.Spec.Options)
	if !add {
		device, err := Find(conf, in.Name)
		if err != nil {
			return out, err
		}
		options = slices.Concat(device.Args, options)
	}
	// This fails only for a missing agent or an unknown option, and the user may force both.
	if err := h.completeFromAgent(ctx, options.Get("agent"), spec, add); err != nil && !in.Force {
		return out, err
	}
	out.Missing = spec.missingPasswords(options.Get("username"))
	if out.Missing != nil {
		return out, fmt.Errorf("the %s is missing", out.Missing[0].Prompt)
	}
	// An option without a value is removed. These come last, or an unset password would count as a missing one.
	for _, key := range in.Unset {
		spec.Options = append(spec.Options, config.Arg{Name: key})
	}
	// runAnywhere is runAndProve, except on a machine that cannot join the cluster until this device is corrected.
	return (&change{Operator: h.operator(ctx, in.ChangeOptions), spec: spec, add: add}).runAnywhere(ctx)
}

// completeFromAgent reads the agent's metadata, and changes spec in two ways. It sets needsPort. For a new device that
// needs a password, it appends that option without a value, so that missingPasswords reports it.
//
// It fails if the agent is not installed, or would ignore an option. spec is completed even then, because the user
// may force the change.
func (h Handlers) completeFromAgent(ctx context.Context, name string, spec *Spec, add bool) error {
	options := spec.AgentOptions()
	machine := setup.Machine{Node: h.Node.Node, Progress: func(line string) { rpc.Progress(ctx, line) }}
	agent, err := machine.AskAgent(ctx, name, options)
	spec.needsPort = slices.ContainsFunc(agent.Params, func(p edit.Param) bool {
		return p.Required && config.FenceOptionName(name, p.Name) == "plug"
	})
	if add && setup.NeedsPassword(agent, options) {
		spec.Options = append(spec.Options, config.Arg{Name: "password"})
	}
	return err
}

// missingPasswords returns the password options that have no value, first those of the device and then those of each
// node. user is the device's login, or "".
func (s *Spec) missingPasswords(user string) (all []MissingPassword) {
	for _, use := range append([]Use{{Options: s.Options}}, s.Nodes...) {
		owner := cmp.Or(user, s.Name)
		if use.Node != "" {
			owner = s.Name + " for " + use.Node
		}
		for _, a := range use.Options {
			if a.Value == "" && IsPassword(a.Name) {
				all = append(all, MissingPassword{Node: use.Node, Option: a.Name, Prompt: a.Name + " of " + owner})
			}
		}
	}
	return all
}

// runAndProve makes the change, and then has the members prove the device: they test that it could fence each node,
// without fencing. The check before the change has asked the device from only one node.
func (c *change) runAndProve(ctx context.Context) (out DeviceResult, err error) {
	out.Change, err = c.run(ctx)
	if err != nil {
		return out, err
	}
	if c.Options.Check || !out.Change.Changed {
		return out, nil
	}
	out.Active = true // All members have the change now, so a later error only says that it is not proven.
	for _, note := range out.Change.Notes {
		rpc.Progress(ctx, note)
	}
	if c.Options.Force { // A forced password may not be valid yet, and a proof with it could lock the account.
		return out, nil
	}
	out.Proofs, err = c.prove(ctx)
	if errors.Is(err, ondemand.ErrGaveWay) { // The proof has yielded to a real fencing, which may need this change.
		out.Note, err = ondemand.ErrGaveWay.Error(), nil
	}
	if err != nil {
		err = fmt.Errorf(`%s was changed, but %w; fix that, and run "haobox fence check"`, c.spec.Name, err)
	}
	return out, err
}

// prove returns the answers of the device for its nodes, and an error for the first that is a failure.
func (c *change) prove(ctx context.Context) (rows []clusterops.FenceRow, err error) {
	conf, err := c.Cluster.ConfigWith(ctx, "")
	if err != nil || !conf.FenceDaemon.Prove { // cluster.conf can turn proofs off.
		return nil, err
	}
	const allNodes, insist = "", false // To insist would send a password even after it has been refused.
	proofs, err := c.Cluster.ProveFencing(ctx, allNodes, insist)
	if err != nil {
		return nil, fmt.Errorf("it is not proven: %w", err)
	}
	for _, row := range clusterops.FenceRows(conf, proofs, "") {
		if row.Device != c.spec.Name {
			continue
		}
		rows = append(rows, row)
		if row.State == clusterops.FenceFailed {
			err = cmp.Or(err, fmt.Errorf("it cannot fence %s: %s", row.Node, row.Detail))
		}
	}
	return rows, err
}

// Trust pins further certificates for a device. The input must name each of them, as a file or by its fingerprint: a
// blanket "yes" from the client is not enough. If a server presents another one, the result has its fingerprint, with
// which the user can repeat the request.
func (h Handlers) Trust(ctx context.Context, in DeviceTrust) (out DeviceResult, err error) {
	pins, err := in.fingerprints()
	if err != nil {
		return out, err
	}
	conf, err := h.Node.ConfigWith(ctx, "")
	if err == nil {
		err = CheckCanPin(conf, in.Name)
	}
	if err != nil {
		return out, err
	}
	if in.Certificate != nil {
		pins, err = h.successor(ctx, conf, in)
	} else {
		out.Untrusted, err = Untrusted(ctx, h.Node.Env, conf, in.Name, pins)
	}
	// ErrNothingToTrust means that the servers' present certificates are trusted already.
	switch trusted := errors.Is(err, ErrNothingToTrust); {
	case trusted && len(pins) == 0:
		return DeviceResult{Change: api.Change{Version: conf.Version}, Note: "No change: the servers of " + in.Name +
			" are trusted. To trust the next certificate, use --certificate FILE."}, nil
	case trusted:
		rpc.Progress(ctx, "The servers of "+in.Name+" are trusted, so the fingerprint is used for the next "+
			"certificate.\nOnly --certificate FILE would also check its name and its dates.")
	case err != nil:
		return out, err
	}
	spec, err := TrustSpec(conf, in.Name, pins)
	if err != nil {
		return out, err
	}
	return (&change{Operator: h.operator(ctx, in.ChangeOptions), spec: spec}).runAndProve(ctx)
}

func (in DeviceTrust) fingerprints() ([]transport.Fingerprint, error) {
	given, err := transport.ParseFingerprints(strings.Join(in.Fingerprints, ","))
	switch {
	case in.Certificate != nil && len(in.Fingerprints) > 0:
		return nil, rpc.Errorf(rpc.Invalid, "specify either --certificate or --fingerprint")
	case err != nil:
		return nil, rpc.Errorf(rpc.Invalid, "--fingerprint: %v", err)
	case len(in.Fingerprints) > 0 && len(given) == 0:
		return nil, rpc.Errorf(rpc.Invalid, "--fingerprint: it is empty")
	}
	return given, nil
}

// successor checks the certificate file of the input, which a server is going to use next. It returns its fingerprint.
func (h Handlers) successor(
	ctx context.Context, conf *config.Config, in DeviceTrust,
) ([]transport.Fingerprint, error) {
	next, err := Successor(in.Certificate, h.Node.Env.Clock.Now())
	if err == nil {
		err = CheckNames(conf, in.Name, next)
	}
	if err != nil {
		return nil, fmt.Errorf("trust %s: %w", cmp.Or(in.File, "the file"), err)
	}
	rpc.Progress(ctx, fmt.Sprintf("The certificate %q is valid from %s to %s.", next.Subject.String(),
		next.NotBefore.UTC().Format(time.DateOnly), next.NotAfter.UTC().Format(time.DateOnly)))
	return []transport.Fingerprint{transport.FingerprintOf(next)}, nil
}
