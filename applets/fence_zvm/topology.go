// This file checks whether a fence device reaches all z/VM systems that can run a guest. In an SSI cluster, a guest
// can move between the systems (the "members"), and each member calls a guest "not active" that runs on another one.
// So a device can prove that a guest is off only if it has no "gap": a member that may be running, and that has no
// address in the device or is "silent" (does not answer). A silent member that may be left out is "excused".

package zvm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

var (
	// ErrMembers means that a fence device cannot prove that a guest is off.
	ErrMembers = errors.New("the fence device does not name all members of the SSI cluster")
	// ErrUndeclared means that neither z/VM nor the option all_systems says which systems can run a guest.
	ErrUndeclared = errors.New("SSI_Query does not say whether z/VM is a member of an SSI cluster")
)

// Unreachable selects how to treat an SSI member that does not answer.
type Unreachable int

const (
	// UnreachableDown excuses the silent members in two cases: z/VM says that they are down, or the guest was forced
	// off on a member that answers. A guest runs on only one member at a time.
	UnreachableDown Unreachable = iota
	// UnreachableFails needs an answer from every member.
	UnreachableFails
	// UnreachableIgnored lets the members that answer decide. A guest that runs on a silent
	// member is then reported as off.
	UnreachableIgnored
)

// UnreachableOf returns the meaning of a value of the option ssi_unreachable.
func UnreachableOf(value string) Unreachable {
	switch value {
	case "fail":
		return UnreachableFails
	case "ignore":
		return UnreachableIgnored
	}
	return UnreachableDown
}

// hosts returns the members that need an address. ssi.Hosts are those that may be running guests: all members, except
// those that the cluster agrees are down.
func (u Unreachable) hosts(ssi smapi.SSI) []smapi.SSIMember {
	if u == UnreachableDown {
		return ssi.Hosts()
	}
	return ssi.Members
}

// restIsDown reports whether all silent addresses belong to members that z/VM reports as down. SSI_Query returns no
// addresses, so it compares numbers: as many addresses must answer as members can run a guest, and the cluster must
// have enough other members for the silent ones.
func restIsDown(ssi smapi.SSI, answering, silent int) bool {
	return len(ssi.Hosts()) == answering && answering+silent <= len(ssi.Members)
}

// IsStandalone reports whether the error of SSI_Query says that the system is not in an SSI cluster.
func IsStandalone(err error) bool {
	e, answered := errors.AsType[*smapi.ResultError](err)
	return answered && result{smapi.SSIQuery, e.Return, e.Reason}.standalone()
}

// notDown returns the end of the message about a silent member that SSI_Query has not excused. ssi.Away are the
// members that are not joined to the cluster.
func notDown(ssi smapi.SSI) string {
	switch {
	case len(ssi.Members) == 0:
		return ""
	case len(ssi.Hosts()) == len(ssi.Members) && len(ssi.Away()) > 0:
		return "; " + ssi.Summary() +
			": if a member has failed, reset its LPAR and then enter SET SSI MEMBER name DOWN on z/VM"
	}
	return "; " + ssi.Summary() + ", so a guest can be running on a member that does not answer"
}

// Topology is what the addresses of a fence device say about the z/VM systems behind them.
type Topology struct {
	// SSI has no members if the system stands alone, or if SSI_Query has failed.
	SSI smapi.SSI
	// Forbidden says that the SMAPI user may not call SSI_Query.
	Forbidden bool
	// Declared says that the device has the option all_systems.
	Declared bool
	// Addresses is the number of addresses.
	Addresses int
	// Gap says why the device cannot prove now that a guest is off; it is nil if it can.
	Gap error

	// silent has the fault of each address that did not answer.
	silent []*agentproto.FaultError
}

// limitConnect keeps a member that is down, and so never refuses a connection, from using up the caller's time.
func (d *device) limitConnect(limit time.Duration) {
	for _, c := range d.clients {
		if len(d.clients) > 1 && limit > 0 {
			c.ConnectLimit = min(c.ConnectLimit, limit)
		}
	}
}

// queryTopology calls ask for each address in turn, and then sends SSI_Query to the first one that has answered. It
// returns at the first refusal, so that a wrong password is sent only once. ask returns an error for any failure,
// and also sets Answer.Err if the server has given no return code.
func (d *device) queryTopology(
	ctx context.Context, ask func(ctx context.Context, member int) (Answer, error),
) (Topology, error) {
	c := Topology{Addresses: len(d.clients), Declared: d.allSystems}
	first := -1
	for i := range d.clients {
		a, err := ask(ctx, i)
		switch {
		case err == nil:
			if first < 0 {
				first = i
			}
		// These failures end the query, because the member does not count as silent:
		//   - It has answered with a refusal, which is an error without a.Err.
		//   - The error will stay, as with a certificate that is not trusted.
		//   - It is the only member, so nobody could excuse it.
		//   - Silent members would be ignored, and this one has not failed to connect, so it may be running.
		case a.Err == nil, permanent(a.Err), len(d.clients) == 1,
			d.unreachable == UnreachableIgnored && !errors.Is(a.Err, smapi.ErrConnect):
			return c, err
		default:
			c.silent = append(c.silent, transportFault(d.names[i], a.Err))
		}
	}
	if first < 0 {
		fault := *c.silent[0]
		fault.Detail = "no member of the SSI cluster answers: " + fault.Detail
		return c, &fault
	}
	// Without an answer, a.SSI is empty. Then no member counts as down, and only all_systems makes the systems known.
	// The 0 is the ID of the answer, which nothing needs here.
	a := d.do(ctx, 0, first, smapi.Request{Function: smapi.SSIQuery, Target: "ALL"})
	c.SSI = a.SSI
	c.Forbidden = smapi.Classify(smapi.SSIQuery, a.Return, a.Reason) == smapi.Privilege
	down := d.unreachable == UnreachableDown && restIsDown(c.SSI, c.Addresses-len(c.silent), len(c.silent))
	excused := down || d.unreachable == UnreachableIgnored
	systemsKnown := c.Declared || len(c.SSI.Members) > 0 || result{smapi.SSIQuery, a.Return, a.Reason}.standalone()
	switch {
	case len(c.silent) > 0 && !excused:
		fault := *c.silent[0]
		fault.Detail += notDown(c.SSI)
		c.Gap = &fault
	case len(d.unreachable.hosts(c.SSI)) > c.Addresses:
		c.Gap = fmt.Errorf("%w (%s)", ErrMembers, smapi.SystemNames(c.SSI.Members))
	case !systemsKnown:
		c.Gap = ErrUndeclared
	}
	return c, nil
}

// report returns the fault of a silent member that is not excused. Otherwise it logs warnings: for each excused
// member, for members that are down and have no address, and with warnOfGaps for systems that the device may lack.
func (d *device) report(c Topology, warnOfGaps bool) error {
	advice := gapAdvice(c)
	// gapAdvice has a text for each kind of gap, except for a silent member.
	if c.Gap != nil && advice == "" {
		return c.Gap
	}
	for _, f := range c.silent {
		d.log.Warn(f.Detail)
	}
	switch {
	case warnOfGaps && advice != "":
		d.log.Warn(`"not active" does not prove that a guest is off, because ` + advice)
	case advice == "" && len(c.SSI.Members) > c.Addresses:
		d.log.Warn(unnamedMembers(c.SSI) + "; the device works only while the others stay down")
	}
	return nil
}
