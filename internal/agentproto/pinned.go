package agentproto

import "github.com/haobox/haobox/platform/transport"

// PinnedOption is the option that [Pinned] reads.
var PinnedOption = Option{
	Name: "ssl_fingerprint", Long: "ssl-fingerprint", Arg: "sha256",
	Summary: "Also trust the certificate with this SHA-256 fingerprint; separate several with commas",
}

// Pinned returns the certificates that an agent trusts beside the authorities. The error is a [UsageError].
func Pinned(v *Values) ([]transport.Fingerprint, error) {
	all, err := transport.ParseFingerprints(v.Text(PinnedOption.Name))
	if err != nil {
		return nil, usagef("Failed: %s: %v", PinnedOption.Name, err)
	}
	return all, nil
}
