// This file completes the test of a fence device with several addresses. One "on" is enough for a status, but the
// proof that a guest is off needs an answer from each member of the SSI cluster, also from one that runs no node.

package zvm

import (
	"context"
	"errors"
	"slices"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/parallel"
)

// testsAddresses reports whether the run is a test of the device, which has to ask each address.
func (r *request) testsAddresses() bool {
	isTest := slices.Contains([]string{"device", "addresses"}, r.values.Text("verify_plug"))
	return isTest && r.action == agentproto.Status && len(r.names) > 1
}

// proveAddresses returns why the members could not show that a running guest is off, or nil. It sends SSI_Query only
// if one of them is silent, because z/VM logs each call that the user may not make.
func (d *device) proveAddresses(ctx context.Context, p Plan) *agentproto.FaultError {
	d.limitConnect(p.FirstAnswerLimit)
	answers := make([]Answer, len(d.clients))
	faults := parallel.Run(len(answers), func(i int) error {
		a := d.do(ctx, noCall, i, smapi.Request{Function: smapi.ImageStatusQuery, Target: p.Guest})
		answers[i] = a
		switch res := (result{smapi.ImageStatusQuery, a.Return, a.Reason}); {
		case a.Err != nil:
			return transportFault(d.names[i], a.Err)
		case res.is(codeOK), res.is(codeLogoffPending), res.is(codeNoSuchGuest), res.inactive():
			return nil
		default:
			return res.fault(memberPrefix(d.names, i))
		}
	})
	if errors.Join(faults...) == nil {
		return nil
	}
	answered := func(_ context.Context, i int) (Answer, error) { return answers[i], faults[i] }
	topology, err := d.queryTopology(ctx, answered)
	if err == nil {
		const warnOfGaps = false // The core has judged whether the device names all systems.
		err = d.report(topology, warnOfGaps)
	}
	if err == nil {
		return nil
	}
	why := err.Error()
	if fault, is := errors.AsType[*agentproto.FaultError](err); is {
		why = fault.Detail
	}
	return &agentproto.FaultError{Fault: agentproto.StatusUnknown, Cause: fence.CauseOneAddress | fence.CauseOf(err),
		Detail: "guest " + p.Guest +
			" is on, but could not be proven off after a logoff, because one of its addresses fails: " + why}
}
