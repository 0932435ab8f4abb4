//go:build linux

package fencedhost

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// An exchange counts for a member only if it has begun after that member's join.
func TestSecretSync_HasAskedAll(t *testing.T) {
	t.Parallel()
	s := newSecretSync()
	join := cluster.View{Joined: []cluster.Change{{}}}
	var end func()
	for _, step := range []struct {
		name string
		do   func()
		want bool
	}{
		{"this node joins", func() { s.observe(join) }, false},
		{"an exchange begins", func() { end = s.beginExchange() }, false},
		{"another node joins", func() { s.observe(join) }, false},
		{"the exchange ends", func() { end() }, false},
		{"a second one begins and ends", func() { s.beginExchange()() }, true},
		{"a node leaves", func() { s.observe(cluster.View{Left: []cluster.Change{{}}}) }, true},
	} {
		step.do()
		if got := s.hasAskedAll(); got != step.want {
			t.Errorf("after %s: got %v, want %v", step.name, got, step.want)
		}
	}
}
