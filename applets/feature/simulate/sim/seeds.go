package sim

import (
	"errors"
	"fmt"
)

// ErrNothing means that a configuration has nothing to simulate.
var ErrNothing = errors.New("nothing to simulate")

// Check returns why a configuration cannot be simulated, or nil.
func (c Config) Check() error {
	ids := map[int]bool{}
	for _, n := range c.Conf.Nodes {
		if n.ID <= 0 || ids[n.ID] {
			return fmt.Errorf("node %s has no number of its own (nodeid): %w", n.Name, ErrNothing)
		}
		ids[n.ID] = true
	}
	switch {
	case len(ids) == 0:
		return fmt.Errorf("it has no nodes: %w", ErrNothing)
	case len(c.Conf.Set(c.Rules).Tree) == 0:
		return fmt.Errorf("it has no services: %w", ErrNothing)
	}
	for _, d := range c.Defects {
		if err := d.check(c); err != nil {
			return err
		}
	}
	return nil
}

// Seeds describes Count runs of one configuration, with consecutive random seeds that begin at From.
type Seeds struct {
	Config
	From, Count uint64
}

// Run simulates run number i, counted from 0.
func (s Seeds) Run(i uint64) *Result {
	cfg := s.Config
	cfg.Seed = s.From + i
	return Run(cfg)
}
