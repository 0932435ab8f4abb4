package scheduler

// checkMembership refuses a node whose rgmanager is not a working member with quorum.
func checkMembership(n Node) Verdict {
	switch {
	case !n.Member:
		return NotMember
	case !n.Quorate: // A node cannot join without quorum, so this reason says more than the next one.
		return NotQuorate
	case !n.Joined:
		return NotMember
	case n.Leaving:
		return NodeLeaving
	case n.ResetDue:
		return AwaitsReset
	}
	return Fits
}
