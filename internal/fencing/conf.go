package fencing

import (
	"cmp"
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// ConfigOf returns the configuration of the fence daemon of the node self. What
// the command line says is the caller's to put over it.
func ConfigOf(c *config.Config, self cluster.NodeID) Config {
	fd := c.FenceDaemon
	out := Config{
		TwoNode: c.Cman.TwoNode, PostJoinDelay: fd.PostJoinDelay, PostFailDelay: fd.PostFailDelay,
		CleanStart: fd.CleanStart, SkipUndefined: fd.SkipUndefined, OverrideTime: fd.OverrideTime,
		RetryMax:   fd.RetryMax,
		CheckDelay: fd.CheckDelay, RaceDelay: fd.RaceDelay, Token: c.Totem.Token, Events: fd.Events, Prove: fd.Prove,
	}
	if c.Quorumd != nil {
		// What a qdiskd says of the disk's votes lasts for a cycle or
		// quorum_dev_poll; but a pause may come at the end of that, when the
		// daemon has been dead or its disk silent for long.
		out.PauseLimit = min(c.Quorumd.Interval, c.Totem.Token)
	}
	out.Race, _ = ParseRace(fd.Race)
	for _, n := range c.Nodes {
		out.Nodes = append(out.Nodes,
			Node{ID: cluster.NodeID(n.ID), Name: n.Name, Delay: n.FenceDelay, HasMethods: len(n.Methods) > 0,
				Votes: n.Votes, Fingerprint: Fingerprint(c, &n)})
		if n.ID == int(self) {
			out.Unfence = len(n.Unfence) > 0
		}
	}
	return out.withDefaults()
}

func (c Config) withDefaults() Config {
	if c.OverrideTime <= 0 {
		c.OverrideTime = defaultOverrideTime
	}
	if c.RetryMax <= 0 {
		c.RetryMax = defaultRetryMax
	}
	c.RetryMax = max(c.RetryMax, c.OverrideTime)
	if c.CheckDelay <= 0 {
		c.CheckDelay = defaultCheckDelay
	}
	if c.Token <= 0 {
		c.Token = defaultToken
	}
	if c.OffTime <= 0 {
		c.OffTime = defaultOffTime
	}
	if c.PauseLimit <= 0 || c.PauseLimit > c.Token {
		c.PauseLimit = c.Token
	}
	c.Nodes = slices.Clone(c.Nodes)
	slices.SortFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return c
}
