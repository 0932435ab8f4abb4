package scheduler

// checkMembership refuses a node whose rgmanager is not a working member with quorum.
func checkMembership(n Node) Verdict {
	switch {
	case !n.Member:
		return NotMember
	case !n.Quorate: // it cannot join without quorum, so this is the better reason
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
