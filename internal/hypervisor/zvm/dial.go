package zvm

import (
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
	"github.com/haobox/haobox/platform/transport"
)

// Dial is the [Agent.Dial] of a real machine. It speaks TCP, TLS, IUCV, vsock and unix sockets.
func Dial(e Endpoint) (smapi.Dialer, error) {
	d, err := transport.NewDialer(e.Text, transport.Defaults{Port: smapi.Port, Program: smapi.Program},
		transport.ClientTLS{CAFile: e.CAFile, Insecure: e.Insecure, Warn: e.Warn})
	if err != nil {
		return nil, err
	}
	return smapi.DialFunc(d.Dial), nil
}
