package config

import "github.com/haobox/haobox/conf/secrets"

// The files that "haobox init" makes for the first fence device. Each node has the same ones.
const (
	// FenceCAFile has the certificates by which the nodes know the hypervisor.
	FenceCAFile = secrets.FenceCAPath
	// FenceHostsFile has its ssh host keys.
	FenceHostsFile = secrets.FenceHostsPath
	// FenceKeyFile is the private key with which the nodes log in there.
	FenceKeyFile = secrets.FenceKeyPath
	// FencePublicKeyFile is for ssh-copy-id. Only the first node has it.
	FencePublicKeyFile = FenceKeyFile + ".pub"
)

// FenceFiles returns all of these files.
func FenceFiles() []string {
	return []string{FenceCAFile, FenceHostsFile, FenceKeyFile, FencePublicKeyFile}
}

// PinnedOption is the option of a fence device that lists the fingerprints of further certificates to trust.
const PinnedOption = "ssl_fingerprint"

// With returns a copy of the options in which name is set to value. It drops the earlier values of that option, also
// those under a synonym, such as "port" for "plug". The agent is not known here, so the synonyms of all agents count.
func (o FenceOptions) With(name, value string) FenceOptions {
	var rest FenceOptions
	for _, a := range o {
		if FenceOptionName("", a.Name) != FenceOptionName("", name) {
			rest = append(rest, a)
		}
	}
	return append(rest, Arg{Name: name, Value: value})
}
