package fencing_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestScenarios plays the files of testdata/scenarios: what happens to a small
// cluster, one line each, and in the golden file what its fence daemons said and
// did. "go test -run TestScenarios -update" writes them. The lines:
//
//	nodes COUNT [race WORD | token TIME]   the cluster; the first line
//	boot 1 2 | crash 2              machines, with their fenced
//	freeze 2 | thaw 2 | split 1 2 | heal
//	kill 2 | fenced 2               fenced is killed, and started
//	stop 2 | restart 2              systemd ends it, for good or to start it again
//	join 2 | leave 2                fence_tool
//	ack 1 CNODE2                    fence_ack_manual, on node 1
//	maintenance 1 TIME | off        haobox cluster maintenance on or off, on node 1
//	halt 2                          its kernel stops, its power stays on
//	vote 2 failed | vote 2 off      z/VM tells all nodes
//	post_fail_delay TIME            before the nodes boot
//	weight 2 9                      what the services of a node are worth
//	agents fail | agents work [TIME] | agents unreachable
//	rgmanager 2 runs | silent | gone
//	uses 2 [TEXT]                   what relies on fencing there
//	wait TIME | show
func TestScenarios(t *testing.T) {
	t.Parallel()
	goldentest.Scenarios(t, func(t *testing.T, text string) string {
		p := play{t: t}
		goldentest.Lines(text, &p.out, p.do)
		return p.out.String()
	})
}

// play is a scenario that is played.
type play struct {
	*lab
	t   *testing.T
	out strings.Builder
}

// number reads a number, such as that of a node.
func (p *play) number(word string) cluster.NodeID {
	n, err := strconv.ParseUint(word, 10, 32)
	if err != nil {
		p.t.Fatal(err)
	}
	return cluster.NodeID(n)
}

func (p *play) time(word string) time.Duration {
	d, err := time.ParseDuration(word)
	if err != nil {
		p.t.Fatal(err)
	}
	return d
}

func (p *play) do(w []string) {
	switch w[0] {
	case "nodes":
		p.lab = newLab(p.t, int(p.number(w[1])))
		if len(w) > 3 && w[2] == "token" {
			p.lab, w = newLabToken(p.t, int(p.number(w[1])), p.time(w[3])), w[:2]
		}
		p.told = func(by cluster.NodeID, what string) { fmt.Fprintln(&p.out, by, what) }
		if len(w) > 3 {
			p.cfg.Race, _ = fencing.ParseRace(w[3])
		}
		return
	case "wait":
		p.run(p.time(w[1]))
		return
	case "post_fail_delay":
		p.cfg.PostFailDelay = p.time(w[1])
		return
	case "heal":
		p.sim.Heal()
		return
	case "agents":
		p.unreachable = w[1] == "unreachable"
		works, takes := w[1] == "work", time.Second
		if len(w) > 2 {
			takes = p.time(w[2])
		}
		p.attempt = func(_, _ cluster.NodeID) (bool, time.Duration) { return works, takes }
		return
	case "show":
		for id := cluster.NodeID(1); int(id) <= len(p.nodes); id++ {
			if p.nodes[id].alive() && !p.sim.Frozen(id) {
				fmt.Fprintln(&p.out, "   ", id, "knows", p.state(id))
			}
		}
		return
	case "boot", "split":
		var ids []cluster.NodeID
		for _, word := range w[1:] {
			ids = append(ids, p.number(word))
		}
		if w[0] == "boot" {
			p.boot(ids...)
		} else {
			p.sim.Partition(ids)
		}
		return
	}
	id := p.number(w[1])
	n := p.nodes[id]
	switch w[0] {
	case "crash":
		p.crash(id)
	case "halt":
		p.crash(id)
		p.on[id] = true
	case "vote":
		for by := cluster.NodeID(1); int(by) <= len(p.nodes); by++ {
			o := p.nodes[by]
			o.do(func() { o.Vote(fencing.Vote{Verb: api.VoteVerb(w[2]), Node: id, Voter: "z/VM"}) })
		}
	case "freeze":
		p.sim.Freeze(id)
	case "thaw":
		p.sim.Thaw(id)
	case "kill":
		n.exit = true
		p.sim.Kill(n.engine)
	case "fenced":
		p.daemon(id)
	case "stop", "restart":
		n.restart = w[0] == "restart"
		n.Terminate()
	case "join":
		n.Step(fencing.Join{})
	case "leave":
		n.Step(fencing.Leave{})
	case "maintenance":
		var ev fencing.SetMaintenance
		if w[2] != "off" {
			ev = fencing.SetMaintenance{Until: n.Now().Add(p.time(w[2])), By: "root: maintenance"}
		}
		n.Step(ev)
	case "ack":
		n.Ack(w[2])
	case "weight":
		n.Step(fencing.Weight{Weight: uint32(p.number(w[2]))})
	case "rgmanager":
		n.rgmanager = map[string]string{"runs": "runs", "silent": "silent"}[w[2]]
	case "uses":
		n.uses = strings.Join(w[2:], " ")
	default:
		p.t.Fatalf("no such line: %q", w)
	}
}
