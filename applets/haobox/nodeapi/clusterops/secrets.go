package clusterops

import (
	"time"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// secretLimit bounds the operations on secrets. Our choice: one may wait for a change of cluster.conf, for the fence
// devices, and for a silent member.
const secretLimit = 10 * time.Minute

// These are the operations on named secrets, such as the passwords of fence devices. No result contains the value of a
// secret.
var (
	ListSecrets = rpc.Operation[rpc.None, Secrets]{
		Name: "secret.list", Summary: "List which nodes have which named secret.",
		Permission: access.Configure, ReadOnly: true, Limit: secretLimit,
	}
	SetSecret = rpc.Operation[SecretValue, Secrets]{
		Name: "secret.set", Summary: "Distribute a named secret to all members.",
		Permission: access.Configure, Limit: secretLimit,
	}
	RemoveSecret = rpc.Operation[SecretName, Secrets]{
		Name: "secret.remove", Summary: "Remove a named secret that is not in use from all members.",
		Permission: access.Configure, Limit: secretLimit,
	}
)

// SecretName names a secret.
type SecretName struct {
	// Name is what follows "secret:" in cluster.conf, or the path of a fence file that "haobox init" has made.
	Name string `json:"name"`
}

// Target implements rpc.Targeted.
func (s SecretName) Target() string { return s.Name }

// SecretValue is a new value for a secret.
type SecretValue struct {
	SecretName
	// Value is the secret itself.
	Value string `json:"value"`
	// Force keeps the new value even if a fence device refuses it.
	Force bool `json:"force,omitempty"`
}

// Secrets says which nodes have which secret. It comes together with an error if a member has not answered.
type Secrets struct {
	secrets.Inventory
	// Alone says that no other node was asked, because the cluster is not running on this one.
	Alone bool `json:"alone,omitempty"`
}
