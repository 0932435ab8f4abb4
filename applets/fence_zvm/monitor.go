// This file has the action monitor, which tests whether a device could fence, without switching any guest off. A
// "member" is one of the z/VM systems that the device names. The AUTHLIST is z/VM's list of who may call which SMAPI
// function. The directory manager is the z/VM service that knows which guests exist.

package zvm

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
)

const (
	// monitorDirectoryLimit is how long monitor waits for the directory manager. Ours: the default of shell_timeout,
	// which leaves room in Pacemaker's default of 20 s for a monitor.
	monitorDirectoryLimit = 5 * time.Second
	// nobody is the guest on which monitor tries the authority for Image_Recycle, after it has seen that no such
	// guest is logged on.
	nobody = "NO$GUEST"
	// noCall is the ID for device.do of a request that belongs to no power action.
	noCall = 0
)

// monitor succeeds only if the device has what an "off" needs for a guest that is already off. That
// is the harder case: it takes an answer of every system that can run the guest, and a sign that the guest exists.
// One error names all that is missing. The plan need not name a guest.
func (d *device) monitor(ctx context.Context, p Plan) error {
	// Agents take turns at the directory manager. The monitor has its own turn, so that it never delays a fencing.
	// Each run of the agent has its own device and one action, so the link need not be set back.
	d.directoryLink = monitorLink
	// queryTopology logs in to one member after another, and fails if none answers. The last that did is asked below.
	member := 0
	topology, err := d.queryTopology(ctx, func(ctx context.Context, i int) (Answer, error) {
		a, err := d.login(ctx, i)
		if err == nil {
			member = i
		}
		return a, err
	})
	if err == nil {
		const warnOfGaps = false // A z/VM system that the device may lack is an error here; see lacks.
		err = d.report(topology, warnOfGaps)
	}
	if err != nil {
		return err
	}
	lacks := []string{gapAdvice(topology), d.statusAdvice(ctx, member, p.Guest)}
	// A misspelt name also looks like a guest that is off, so by default the agent wants proof that the guest exists.
	mustProveExistence := !p.MissingAsOff && p.Verify.asksForExistence()
	if mustProveExistence && !d.findsGuests(ctx, member) {
		lacks = append(lacks, "z/VM does not say whether a guest exists: check the directory manager, and allow "+
			"Image_Name_Query_DM or Image_Recycle in VSMWORK1 AUTHLIST, or check the names and set verify_plug=0")
	}
	switch missing := strings.Join(slices.DeleteFunc(lacks, func(s string) bool { return s == "" }), "; also, "); {
	case ctx.Err() != nil:
		return &agentproto.FaultError{Fault: agentproto.GenericError, Detail: interrupted}
	case missing != "":
		return &agentproto.FaultError{Fault: agentproto.StatusUnknown,
			Detail: "the device could not fence a guest that is already off, because " + missing}
	}
	return nil
}

// statusAdvice says what to do if the user may not ask for the status of a guest, or returns "". Pacemaker names no
// guest. A refusal then only gives a warning, because the AUTHLIST may be limited to the guests of the cluster.
// Any other failure of the query says nothing about the authority, and the member has just answered the login.
func (d *device) statusAdvice(ctx context.Context, member int, guest string) string {
	a := d.do(ctx, noCall, member, smapi.Request{Function: smapi.ImageStatusQuery, Target: cmp.Or(guest, d.self)})
	switch {
	case smapi.Classify(smapi.ImageStatusQuery, a.Return, a.Reason) != smapi.Privilege:
		return ""
	case guest == "":
		d.log.Warn("the user may not call Image_Status_Query for all guests; test each node with the action status")
		return ""
	}
	return "the user may not call Image_Status_Query for " + guest + ": allow it in VSMWORK1 AUTHLIST"
}

// findsGuests reports whether a member tells a guest that is off from a misspelt name. A directory manager that is
// only slow counts: Pacemaker gives up a device whose monitor fails.
func (d *device) findsGuests(ctx context.Context, member int) bool {
	brief, cancel := platform.WithLimit(ctx, monitorDirectoryLimit)
	defer cancel()
	a := d.do(brief, noCall, member, smapi.Request{Function: smapi.ImageNameQueryDM, Target: d.self})
	switch {
	// Started means that z/VM has taken the request, but has no result yet.
	case a.Err != nil, smapi.Classify(smapi.ImageNameQueryDM, a.Return, a.Reason) == smapi.Started:
		d.log.Warn("z/VM's directory manager does not answer in time, and the fencing of a guest that is already " +
			"off may have to wait for it; verify_plug=0 avoids that")
		return true
	case a.Return == 0:
		return true
	}
	// The directory query was refused. Image_Recycle also recognises an unknown name, so try it on one. First make
	// sure that no guest of that name is logged on, because the call would reboot it. A query without an answer has
	// the codes 0/0, and so counts as "logged on".
	a = d.do(ctx, noCall, member, smapi.Request{Function: smapi.ImageStatusQuery, Target: nobody})
	status := result{smapi.ImageStatusQuery, a.Return, a.Reason}
	if !status.inactive() && !status.is(codeNoSuchGuest) {
		return false
	}
	a = d.do(ctx, noCall, member, smapi.Request{Function: smapi.ImageRecycle, Target: nobody})
	return result{smapi.ImageRecycle, a.Return, a.Reason}.is(codeNoSuchGuest)
}

// gapAdvice says which systems a device may lack and what to do about that, or returns "".
func gapAdvice(c Topology) string {
	switch {
	case errors.Is(c.Gap, ErrUndeclared):
		return "it is not known whether other z/VM systems can run its guests: " + DeclareAdvice
	case errors.Is(c.Gap, ErrMembers):
		return unnamedMembers(c.SSI)
	}
	return ""
}

// unnamedMembers says what to do about a device that lacks members of its SSI cluster.
func unnamedMembers(ssi smapi.SSI) string {
	return "this z/VM system belongs to an SSI cluster (" + smapi.SystemNames(ssi.Members) +
		"): name the addresses of all members in ip, separated by commas"
}
