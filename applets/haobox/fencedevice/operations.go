package fencedevice

import (
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These operations are about one fence device.
var (
	Show = rpc.Operation[DeviceName, Info]{
		Name: "fence.show", Permission: access.View, ReadOnly: true, Limit: clusterops.ReadLimit,
		Summary: "Get the options and the nodes of a fence device.",
	}
	Add = rpc.Operation[DeviceEdit, DeviceResult]{
		Name: "fence.add", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Try a new fence device, and add it.",
	}
	Set = rpc.Operation[DeviceEdit, DeviceResult]{
		Name: "fence.set", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Change a fence device, its password or its nodes.",
	}
	Trust = rpc.Operation[DeviceTrust, DeviceResult]{
		Name: "fence.trust", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Trust the new certificate of a fence device on all nodes.",
	}
	Remove = rpc.Operation[DeviceRemoval, api.Change]{
		Name: "fence.remove", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Remove a fence device from all or some nodes.",
	}
)

// Rekey is only for root, because an unfinished replacement must be repeated on the same node.
var Rekey = rpc.Operation[rpc.None, rpc.None]{
	Name: "fence.rekey", Permission: access.Root, Limit: rpc.WaitLimit,
	Summary: "Replace the ssh key with which the nodes log in to the libvirt hosts.",
}

// DeviceName names a fence device.
type DeviceName struct {
	Name string `json:"name"`
}

// Target implements rpc.Targeted.
func (in DeviceName) Target() string { return in.Name }

// DeviceEdit is the input of Add and Set. A password is kept as a named secret. One without a value is reported as
// missing.
type DeviceEdit struct {
	Spec
	// Unset are the options that the device is to lose.
	Unset []string `json:"unset,omitempty"`
	clusterops.ChangeOptions
}

// Target implements rpc.Targeted.
func (in DeviceEdit) Target() string { return in.Name }

// Supply gives a missing password its value, so that the request can be repeated.
func (s *Spec) Supply(p MissingPassword, value string) {
	// The options of the device itself count as a Use without a node. Each Use shares its Options with s, so the
	// assignment changes s. Index finds the option only while its value is empty.
	for _, use := range append([]Use{{Options: s.Options}}, s.Nodes...) {
		if i := slices.Index(use.Options, config.Arg{Name: p.Option}); i >= 0 && use.Node == p.Node {
			use.Options[i].Value = value
			return
		}
	}
	s.Options = append(s.Options, config.Arg{Name: p.Option, Value: value}) // The request did not name this option.
}

// DeviceTrust is the input of Trust. Without a certificate, the node connects to the servers of the device.
type DeviceTrust struct {
	DeviceName
	// Certificate is the next certificate of the server, in PEM or DER form.
	Certificate []byte `json:"certificate,omitzero"`
	// File is the name that messages give to it.
	File string `json:"file,omitempty"`
	// Fingerprints are the SHA-256 sums of the certificates that the person has confirmed.
	Fingerprints []string `json:"fingerprints,omitempty"`
	clusterops.ChangeOptions
}

// DeviceRemoval is the input of Remove. Only with Force may a node lose its last device.
type DeviceRemoval struct {
	DeviceName
	// Nodes lose the device. Without any, it leaves the configuration.
	Nodes []string `json:"nodes,omitempty"`
	clusterops.ChangeOptions
}

// DeviceResult is what a change of a fence device has achieved, or what it still needs.
type DeviceResult struct {
	Change api.Change `json:"change"`
	// Active says that all members have the changed device. An error beside it says that it is not proven.
	Active bool `json:"active,omitempty"`
	// Proofs are the answers that the device has given since.
	Proofs []clusterops.FenceRow `json:"proofs,omitempty"`
	// Note says why nothing was changed, or why nothing was proven.
	Note string `json:"note,omitempty"`
	// Missing are the passwords with which a refused request has to be repeated.
	Missing []MissingPassword `json:"missing,omitempty"`
	// Untrusted is the certificate whose fingerprint a refused request lacks.
	Untrusted *Certificate `json:"untrusted,omitempty"`
}

// MissingPassword is an option that needs a value.
type MissingPassword struct {
	// Node is "" for an option of the device itself.
	Node   string `json:"node,omitempty"`
	Option string `json:"option"`
	// Prompt describes it for a person, such as "password of MAINT".
	Prompt string `json:"prompt"`
}

// Certificate is one that a server has presented.
type Certificate struct {
	Host string `json:"host"`
	// Fingerprint is its SHA-256 sum.
	Fingerprint string `json:"fingerprint"`
}
