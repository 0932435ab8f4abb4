package enginetest

import "github.com/haobox/haobox/internal/cluster"

// Silent is an engine of node 1 that delivers no event. It lets a test start a daemon that needs no cluster. Its
// methods Status and Close must not be called.
type Silent struct{ cluster.Engine }

// Local returns node 1.
func (Silent) Local() cluster.Node { return cluster.Node{ID: 1} }

// Watch does nothing.
func (Silent) Watch(func(cluster.Event)) (stop func(), err error) { return func() {}, nil }

// Join returns a group that drops all messages.
func (Silent) Join(string, func(cluster.Event)) (cluster.Group, error) { return silentGroup{}, nil }

type silentGroup struct{}

func (silentGroup) Self() cluster.Member { return cluster.Member{Node: 1, Instance: 1} }
func (silentGroup) Send([]byte) error    { return nil }
func (silentGroup) Leave() error         { return nil }
