package doctor

import (
	"strings"

	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
)

// SSI is what a z/VM fence device says about its SSI cluster.
type SSI struct {
	// Device is the name of the fence device.
	Device string
	// Summary has the mode and the state of each member.
	Summary string
	// Away says that a member is not joined, and Unnamed that one has no address.
	Away, Unnamed bool
	// Forbidden says that the SMAPI user may not call SSI_Query.
	Forbidden bool
	// Undeclared says that neither z/VM nor the device says which systems can run a guest.
	Undeclared bool
	// Gap says why the device cannot prove now that a guest is off; it is "" if it can.
	Gap string
}

// checkSSI checks the members of SSI clusters (docs/adr/0060).
func checkSSI(f *Facts, r *report) string {
	for _, s := range f.SSI {
		fix := "see fence_zvmip(8), SSI clusters"
		switch {
		case s.Undeclared:
			fix = zvm.DeclareAdvice
		case s.Forbidden:
			fix = "add SSI_QUERY for the user of the fence device to VSMWORK1 AUTHLIST on z/VM"
		case s.Unnamed:
			fix = "name the addresses of all members in ipaddr, separated by commas"
		}
		switch device := "fence device " + s.Device; {
		case s.Gap != "":
			r.add(Problem, device+
				" cannot fence a node that is logged off or runs on a member that it does not reach: "+s.Gap, fix)
		case s.Forbidden:
			r.add(Warning, device+" may not call SSI_Query, so it cannot tell when a member is shut down", fix)
		case s.Unnamed:
			r.add(Warning, device+" works only while the members without an address stay down: "+s.Summary, fix)
		case s.Away:
			r.problems(Warning, selfcheck.MemberDown(s.Device, s.Summary))
		}
	}
	if len(f.SSI) == 0 {
		return ""
	}
	return f.SSI[0].Summary
}

// checkZVMLoss says whether the cluster survives the loss of a z/VM system. With one system that is only a note.
// With several, the check "config" has the warning and its remedy.
func checkZVMLoss(f *Facts, _ *report) string {
	if f.Conf == nil {
		return ""
	}
	var lines []string
	systems := f.Conf.ZVMSystems()
	for _, s := range systems {
		if survives, _ := f.Conf.ZVMLoss(s); survives || len(systems) == 1 {
			lines = append(lines, f.Conf.ZVMLossText(s))
		}
	}
	return strings.Join(lines, "; ")
}
