package scheduler

// checkConfiguration refuses a node with another cluster.conf: it would start other resources.
func checkConfiguration(n Node) Verdict {
	if !n.UpToDate {
		return OtherConfig
	}
	return Fits
}
