// This file gives the z/VM fence agents their transports.

package wiring

import (
	"github.com/haobox/haobox/internal/hypervisor/zvm"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
	"github.com/haobox/haobox/platform/transport"
)

// DialZVM is for zvm.Agent.
func DialZVM(e zvm.Endpoint) (smapi.Dialer, error) {
	d, err := transport.NewDialer(e.Text, transport.Defaults{Port: smapi.Port, Program: smapi.Program},
		transport.ClientTLS{CAFile: e.CAFile, Insecure: e.Insecure, Warn: e.Warn})
	if err != nil {
		return nil, err
	}
	return smapi.DialFunc(d.Dial), nil
}
