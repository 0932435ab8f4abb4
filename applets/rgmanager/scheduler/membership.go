package scheduler

// checkMembership returns why a node cannot take services, judging by its rgmanager, or Fits. A Member is in the
// process group of the rgmanagers. It takes work only once it has also Joined, by telling the others what it runs.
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
	case n.ResetDue: // Its watchdog is about to reset it.
		return AwaitsReset
	}
	return Fits
}
