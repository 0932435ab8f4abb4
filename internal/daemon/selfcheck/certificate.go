package selfcheck

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// CertificateNotice is how long before its end a certificate is announced. Our choice: another team usually has to
// renew it.
const CertificateNotice = 30 * 24 * time.Hour

// Certificate is one that a fence device needs.
type Certificate struct {
	// Device is the name of the fence device, and Address that of the server, as the device's options have it.
	Device, Address string
	// Subject and Expires are those of the certificate that expires first: the server's, an authority's, or that with
	// which the node logs in. Expires is zero if the server was not reached.
	Subject string
	Expires time.Time
	// Fault says why the node does not trust the server, or is "".
	Fault string
	// CanPin says that "haobox fence trust" works for the device, which pins the fingerprint of a certificate. It does
	// not for libvirt. Fingerprint is that of the certificate which the server shows now, if CanPin is set.
	CanPin      bool
	Fingerprint string
	// LastPinned is the fingerprint that the device was last told to trust, or "".
	LastPinned string
}

// Certificates returns a problem for each fence device whose certificate expires soon, or no longer works. A device
// may have several certificates, and only the most urgent one is reported.
func Certificates(now time.Time, all []Certificate) (out []finding.Finding) {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b Certificate) int { return a.worksUntil().Compare(b.worksUntil()) })
	for _, c := range all {
		told := slices.ContainsFunc(out, func(x finding.Finding) bool { return x.Object == c.Device })
		reached := !c.Expires.IsZero()
		endsSoon := reached && c.worksUntil().Before(now.Add(CertificateNotice))
		if endsSoon && !told {
			inUse := func(o Certificate) bool { return o.Device == c.Device && o.Fingerprint == c.LastPinned }
			hasSuccessor := c.LastPinned != "" && !slices.ContainsFunc(all, inUse)
			out = append(out, c.problem(now, hasSuccessor)...)
		}
	}
	return out
}

// worksUntil returns the zero time for a certificate that fails already, so that it sorts first.
func (c Certificate) worksUntil() time.Time {
	if c.Fault != "" {
		return time.Time{}
	}
	return c.Expires
}

// problem describes a certificate that does not work or expires soon. hasSuccessor says that the device already trusts
// a replacement, which no server shows yet.
func (c Certificate) problem(now time.Time, hasSuccessor bool) []finding.Finding {
	what := fmt.Sprintf("the certificate %.80q that fence device %s needs at %s", c.Subject, c.Device, c.Address)
	end := c.Expires.UTC().Format("2006-01-02 15:04 UTC")
	remedy := c.remedy(now, hasSuccessor)
	switch {
	case now.After(c.Expires):
		return problem(statuspage.KindCertificateInvalid, c.Device,
			what+" expired on "+end+", so the device fails", remedy)
	case c.Fault != "":
		why, _ := api.Diagnose(c.Device, c.Fault) // Only the reason is needed, without the agent's own advice.
		return problem(statuspage.KindCertificateInvalid, c.Device,
			fmt.Sprintf("%s is not trusted, so the device fails: %.200s", what, why), remedy)
	}
	return problem(statuspage.KindCertificateExpires, c.Device,
		what+" expires on "+end+"; the device will then stop working", remedy)
}

// remedy says what to do about the problem of a certificate.
func (c Certificate) remedy(now time.Time, hasSuccessor bool) string {
	switch {
	case c.CanPin && now.After(c.Expires):
		return api.ExpiredRemedy(c.Device)
	case c.CanPin && c.Fault != "":
		return fmt.Sprintf(`if it is the right one, run "haobox fence trust %s"`, c.Device)
	case hasSuccessor:
		return fmt.Sprintf("its replacement (%.11s...) is already trusted: have it installed on the server",
			c.LastPinned)
	case c.CanPin:
		return fmt.Sprintf(`have it renewed, and run "haobox fence trust %s --certificate FILE" before the `+
			`server gets the new one`, c.Device)
	}
	return "have it renewed; the nodes read libvirt's files for each connection"
}
