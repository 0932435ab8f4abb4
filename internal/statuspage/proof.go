// This file judges whether each node could be fenced if it failed. fenced tests that ahead of time: another node asks
// the node's fence devices for its status. The result is a "proof". A proof no longer counts if it is too old, if the
// devices have changed in cluster.conf, or if the node that made it can no longer connect to them.

package statuspage

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/util/finding"
)

// The kinds of problems with the proof of fencing. Their object is a node.
const (
	KindFencingMissing  finding.Kind = "fencing-missing"
	KindFencingUnproven finding.Kind = "fencing-unproven"
	KindFencingBroken   finding.Kind = "fencing-broken"
	KindFencingChanged  finding.Kind = "fencing-changed"
	KindFencingOld      finding.Kind = "fencing-proof-old"
)

// KindFencePathLost is the problem of a node that gets no connection to a fence device of another.
const KindFencePathLost finding.Kind = "fence-device-unreachable"

// The kinds of problems with the certificate of a fence device. Their object is the device.
const (
	KindCertificateExpires finding.Kind = "fence-certificate-expires"
	KindCertificateInvalid finding.Kind = "fence-certificate-invalid"
)

// These texts explain api.ProofStatus.Unrenewed.
const (
	withoutTLS = "it is not checked routinely, because the password would be sent without TLS"
	tlsRemedy  = "for routine checks, use TLS or fence_zvm"
)

// proven reports whether the others could fence a node, as far as a proof shows it.
func (f Facts) proven(node string) bool {
	wrong := slices.ContainsFunc(f.Reports, func(r api.NodeReport) bool {
		return r.Node == node &&
			slices.ContainsFunc(r.Problems, func(x finding.Finding) bool { return x.Kind == KindWrongMachine })
	})
	if wrong {
		return false // Its fence devices control another machine.
	}
	return f.proofOf(node).Proven() && f.outOfReach(node) == ""
}

// outOfReach says why a successful proof no longer counts, or returns "". That is so if, for each method that worked,
// the node that made the proof now reports that it cannot connect to one of its devices. The report comes sooner than
// a new proof, which has to wait until the device times out.
func (f Facts) outOfReach(node string) string {
	reachable, why := f.reachableProof(node)
	if reachable.Works() {
		return ""
	}
	return why
}

// reachableProof returns the answers in the valid proof of a node. A device counts as failed in them if the node that
// made the proof can no longer connect to it. why names one such device.
func (f Facts) reachableProof(node string) (reachable api.Proof, why string) {
	s := f.proofOf(node)
	if !s.Proven() {
		return reachable, ""
	}
	reachable.Answers = slices.Clone(s.Proof.Answers)
	prover := slices.IndexFunc(f.Reports, func(r api.NodeReport) bool { return r.Node == s.By })
	if prover < 0 { // The node that made the proof has sent no report, so its answers stand.
		return reachable, ""
	}
	for i, a := range reachable.Answers {
		if slices.Contains(f.Reports[prover].Unreachable, a.Device) {
			reachable.Answers[i].Outcome = api.OutcomeFailed
			why = s.By + " cannot connect to fence device " + a.Device
		}
	}
	return reachable, why
}

// proofOf returns what fenced knows about the fencing of a node, or the zero value.
func (f Facts) proofOf(node string) api.ProofStatus {
	if i := slices.IndexFunc(f.Proofs, func(s api.ProofStatus) bool { return s.Name == node }); i >= 0 {
		return f.Proofs[i]
	}
	return api.ProofStatus{}
}

// lacksFenceMethod reports whether fenced says that a node has no fence method.
func (f Facts) lacksFenceMethod(node string) bool {
	s := f.proofOf(node)
	return s.Name == node && !s.HasMethods
}

// judgeProofs adds at most one problem for each node. For a node that is not a member, it reports only a missing
// method or a failed device.
func (p *Page) judgeProofs(f Facts) {
	for _, s := range f.Proofs {
		x := finding.Finding{Level: finding.Bad, Object: s.Name}
		// A cluster of one node needs no fencing, unless its setup has only put that off ("haobox init --no-fencing").
		needsFencing := len(f.Proofs) > 1 || s.Postponed
		proofApplies := s.Proof != nil && !s.ConfigChanged
		switch {
		case !s.HasMethods && needsFencing:
			x.Kind = KindFencingMissing
			x.Text = "there is no fencing for " + s.Name + ": if it fails, its services wait for an administrator"
			x.Remedy = `add a fence device with "haobox fence add"`
		case !s.HasMethods:
			continue
		case proofApplies && s.Proof.Failure() != nil:
			if slices.Contains(f.Domain.Victims, s.Proof.Node) {
				continue // The node is waiting to be fenced, which is reported as a problem of its own.
			}
			x = broken(s)
		case s.Member && !s.Proven():
			x = unproven(s)
		case s.Member && s.Unrenewed:
			p.FencingNotes = append(p.FencingNotes, fmt.Sprintf("The fencing of %s was last proven at %s: %s; %s.",
				s.Name, formatTime(s.Proof.Time.Local()), withoutTLS, tlsRemedy))
			continue
		default:
			continue
		}
		p.add(x)
	}
}

// broken returns the problem for a proof in which a device has failed. Another method of the node may still work.
func broken(s api.ProofStatus) finding.Finding {
	a, what := s.Proof.Failure(), s.Name+" cannot be fenced"
	if s.Proof.Works() {
		what += " by method " + a.Method
	}
	why, remedy := api.Diagnose(a.Device, a.Detail)
	remedy = cmp.Or(remedy, `fix the device, or change it with "haobox fence set"; then run "haobox fence check"`)
	switch cause := fence.Guess(a.Detail); {
	case a.Outcome == api.OutcomeDenied:
		remedy = `let the device's user switch the node off, then run "haobox fence check --retry-password"`
	case cause.Has(fence.PasswordRefused):
		refuses := "z/VM refuses the password (BAD_USER_PW or PW_EXPIRED)"
		if cause.Has(fence.CauseLogonRefused) {
			refuses = "the HMC refuses the password"
		}
		why = refuses + ", so it is no longer sent"
	}
	return finding.Finding{Level: finding.Bad, Kind: KindFencingBroken, Object: s.Name, Since: s.Proof.Since,
		Remedy: remedy,
		Text:   fmt.Sprintf("%s: device %s, checked by %s: %s", what, cmp.Or(a.Device, "none"), s.By, why)}
}

// unproven returns the problem of a member that has no valid proof, and is not reported as broken. Its level is only
// Warning, because a proof is either under way, or ruled out by an agent or a setting that somebody has chosen.
// s.WaitReason says why no automatic check is coming, and is empty if one is.
func unproven(s api.ProofStatus) finding.Finding {
	x := finding.Finding{Level: finding.Warning, Kind: KindFencingUnproven, Object: s.Name,
		Text: "the fencing of " + s.Name}
	why, byHand := cmp.Or(s.WaitReason, "a check is in progress"), s.WaitReason != ""
	switch {
	case s.Proof == nil, s.SelfChecked:
		x.Text += " was never proven by another node"
	case s.ConfigChanged:
		x.Kind, x.Text = KindFencingChanged, x.Text+" has changed since it was last checked"
		why = cmp.Or(s.WaitReason, "it will be checked again as soon as the nodes use the same cluster.conf")
	case !s.Proof.Works():
		i := slices.IndexFunc(s.Proof.Answers, func(a api.DeviceAnswer) bool {
			return a.Outcome == api.OutcomeUnknown
		})
		x.Text += " cannot be proven without switching the node off"
		if i >= 0 {
			x.Text += ": " + s.Proof.Answers[i].Detail
		}
		x.Remedy = fmt.Sprintf(
			`use an agent that has a status action, or try "haobox node fence %s", which switches the node off`,
			s.Name)
		return x
	default: // The proof has expired.
		x.Kind, x.Since = KindFencingOld, s.Proof.Time.Add(s.Proof.MaxAge())
		x.Text += " was last proven at " + formatTime(s.Proof.Time.Local())
		if s.Unrenewed {
			x.Text += ": " + withoutTLS
			x.Remedy = `run "haobox fence check" on each node; ` + tlsRemedy
			return x
		}
		why, byHand = cmp.Or(s.WaitReason, "no automatic check has succeeded since"), true
	}
	x.Text += ": " + why
	if byHand {
		x.Remedy = `run "haobox fence check" on another node`
	}
	return x
}
