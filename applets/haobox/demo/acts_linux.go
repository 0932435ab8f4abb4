// This file has the acts of "haobox demo service". Each act injects one fault or runs one command, waits until the web
// service has recovered, and records the times for the final table.
//
// x.nodes[0] is CNODE2, which always survives, and x.nodes[1] is CNODE1. The context ctx limits the acts. The context
// lifetime ends with the demo, and is for the processes and goroutines that outlive an act.

package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/proc"
)

// playActs sets the scene and plays the acts in order.
func (x *scene) playActs(ctx, lifetime context.Context, all *sync.WaitGroup) error {
	s := x.story
	s.heading("haobox demo: a web service that moves")
	err := x.prepare(ctx, lifetime)
	if err == nil && x.options.Luci {
		err = x.prepareConsole()
	}
	if err != nil {
		return err
	}
	x.introduce()
	way := &http.Transport{DisableKeepAlives: true}
	x.client = &client{
		url: "http://" + x.address + "/index.html", clock: x.env.Clock,
		http: http.Client{Transport: way, Timeout: requestLimit},
	}
	if x.host != nil {
		// A transport would go on dialling for a request that was given up.
		way.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, requestLimit)
			defer cancel()
			return x.host.DialContext(ctx, network, address)
		}
		s.log("client", "a separate host, 172.17.16.%d, requests http://%s/ every 10 ms", clientHost, x.address)
	}

	if err := x.startNodes(ctx, lifetime, all); err != nil {
		return err
	}
	if x.options.Luci {
		if err := errors.Join(x.showCluster(ctx, x.nodes), x.startLuci(ctx, lifetime, all)); err != nil {
			return err
		}
		s.log("luci", "%s", x.console.login())
	}
	rejoin := func(ctx context.Context) error { return x.rejoin(ctx, lifetime) }
	acts := []func(context.Context) error{
		x.relocate, x.crashWeb, x.freeze, rejoin, x.failBack, x.hangWeb, x.printSummary,
	}
	if x.options.FenceOnly {
		acts = []func(context.Context) error{x.freeze, rejoin, x.printSummary}
	}
	for _, play := range acts {
		if err := play(ctx); err != nil {
			return err
		}
	}
	return nil
}

// introduce describes the cluster.
func (x *scene) introduce() {
	s := x.story
	for _, m := range x.omissions {
		s.log("left out", "%s", m)
	}
	s.log("smapid", "a simulated z/VM; %s are logged on", x.nodeNames())
	if x.corosync {
		s.log("engine", "corosync, one on each node, with a token of %d ms", corosyncToken)
	} else {
		s.log("engine", "the embedded one, with a token of %d ms", freezeToken)
	}
	what := x.web.name
	if x.inNamespaces {
		what += " at " + serviceAddress + "/24"
	}
	if x.device != "" {
		what += ", its pages on " + x.device + " (ext4)"
	}
	s.log("service", "ZHA_WEBSERVICE: %s", what)
	s.log("health check", "requests the page every second, and fails after three attempts")
}

func (x *scene) startNodes(ctx, lifetime context.Context, all *sync.WaitGroup) error {
	s, n2, n1 := x.story, x.nodes[0], x.nodes[1]
	s.heading("Act 1: " + x.nodeNames() + " start")
	start := x.env.Clock.Now()
	all.Go(func() { x.client.run(lifetime) })
	if err := x.bootAll(ctx, lifetime); err != nil {
		return err
	}
	all.Go(func() { x.watch(lifetime, n2) })
	_, back, err := x.awaitService(ctx, n1, start)
	if err != nil {
		return err
	}
	x.results = append(x.results, actResult{name: "start of all nodes", startedAt: start, recoveredAt: back})
	s.logAt(back, "client", "gets the first response from http://%s/", x.address)
	if err := x.showNeighbour(); err != nil {
		return err
	}
	return x.awaitFenceDomain(ctx, n2)
}

func (x *scene) relocate(ctx context.Context) error {
	s, n2, n1 := x.story, x.nodes[0], x.nodes[1]
	s.heading("Act 2: clusvcadm -r ZHA_WEBSERVICE -m CNODE2")
	row := actResult{name: "service moved by hand", startedAt: x.env.Clock.Now()}
	if _, err := x.command(ctx, n1, "clusvcadm", "-r", "ZHA_WEBSERVICE", "-m", "CNODE2"); err != nil {
		return err
	}
	return x.finishAct(ctx, n2, &row)
}

func (x *scene) crashWeb(ctx context.Context) error {
	x.story.heading("Act 3: the web server on CNODE2 is killed; recovery=\"relocate\"")
	return x.breakWeb(ctx, "web server killed", syscall.SIGKILL, x.nodes[0])
}

func (x *scene) hangWeb(ctx context.Context) error {
	x.story.heading("Act 7: the web server on CNODE1 hangs; its processes are alive, but its health check fails")
	return x.breakWeb(ctx, "web server hangs", syscall.SIGSTOP, x.nodes[1])
}

// breakWeb sends a signal to the web server of one node, and waits until the service is recovered. That is on the same
// node if the health check has failed on the other one a moment ago.
func (x *scene) breakWeb(ctx context.Context, act string, signal syscall.Signal, from *member) error {
	row := actResult{name: act, startedAt: x.env.Clock.Now()}
	err := x.signalWeb(from, signal)
	if err != nil {
		return err
	}
	row.detectedAt, err = x.awaitObservation(ctx, "rgmanager sees that the web server has failed", row.startedAt,
		func(s observation) bool { return s.state != api.ServiceStarted || s.owner != from.name })
	if err != nil {
		return err
	}
	x.story.logAt(row.detectedAt, "rgmanager", "shows that the service has failed, after %.3f s",
		row.detectedAt.Sub(row.startedAt).Seconds())
	to := -1
	if err := x.eventually(ctx, "ZHA_WEBSERVICE is recovered", func() bool {
		st, s, ok := x.status(ctx, x.nodes[0])
		recovered := ok && s.State == api.ServiceStarted && s.Unhealthy() == ""
		if recovered {
			to = slices.IndexFunc(x.nodes, func(m *member) bool { return m.name == st.NodeName(s.Owner) })
		}
		return to >= 0
	}); err != nil {
		return err
	}
	return x.finishAct(ctx, x.nodes[to], &row)
}

func (x *scene) freeze(ctx context.Context) error {
	s, n2, n1 := x.story, x.nodes[0], x.nodes[1]
	s.heading("Act 4: #CP SLEEP on the console of CNODE1")
	row := actResult{name: "CNODE1 frozen", startedAt: x.env.Clock.Now()}
	proc.StopTree(n1.proc.PID())
	s.log("CNODE1", "is frozen: its processes exist, but do not answer")
	var err error
	row.detectedAt, err = x.awaitObservation(ctx, "the token is lost: CNODE1 has been silent for too long",
		row.startedAt,
		func(s observation) bool { return s.nodeLost })
	if err != nil {
		return err
	}
	s.logAt(row.detectedAt, "rgmanager", "shows that CNODE1 is gone, after %.3f s; the service waits for fenced",
		row.detectedAt.Sub(row.startedAt).Seconds())
	var op api.FenceOp
	if err := x.eventually(ctx, "z/VM says that CNODE1 is off", func() bool {
		ops, err := n2.daemons.FenceHistory(ctx)
		if err != nil {
			return false
		}
		i := slices.IndexFunc(ops, func(o api.FenceOp) bool { return o.Name == n1.name && o.OK })
		if i >= 0 {
			op = ops[i]
		}
		return i >= 0
	}); err != nil {
		return err
	}
	row.fencedAt = op.End
	s.logAt(op.Start, "fenced", "CNODE%d fences CNODE1", op.Master)
	s.logAt(op.End, "fenced", "%s confirmed that CNODE1 is off, after %.3f s",
		op.Agent, op.End.Sub(op.Start).Seconds())
	if err := x.finishAct(ctx, n2, &row); err != nil {
		return err
	}
	select {
	case <-n1.ended:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (x *scene) rejoin(ctx, lifetime context.Context) error {
	s, n2, n1 := x.story, x.nodes[0], x.nodes[1]
	s.heading("Act 5: CNODE1 boots; nofailback=\"1\" keeps the service where it is")
	row := actResult{name: "CNODE1 back, nofailback=\"1\"", startedAt: x.env.Clock.Now()}
	if err := x.boot(lifetime, n1); err != nil {
		return err
	}
	s.log(n1.name, "boots: %s", x.daemonNames())
	if err := x.awaitFenceDomain(ctx, n2); err != nil {
		return err
	}
	if err := x.awaitRgmanagers(ctx); err != nil {
		return err
	}
	s.log("CNODE1", "has joined the fence domain; rgmanager is running there")
	stays := x.env.Clock.Now()
	if err := x.eventually(ctx, "it is certain that nothing moves",
		func() bool { return x.env.Clock.Now().Sub(stays) > stayTime }); err != nil {
		return err
	}
	return x.finishAct(ctx, n2, &row)
}

func (x *scene) failBack(ctx context.Context) error {
	s, n1 := x.story, x.nodes[1]
	s.heading("Act 6: the administrator sets nofailback=\"0\"; CNODE1 has the better priority")
	row := actResult{name: "nofailback=\"0\"", startedAt: x.env.Clock.Now()}
	if err := x.configure(2, withFailback); err != nil {
		return err
	}
	for _, m := range x.nodes {
		if err := m.activate(ctx); err != nil {
			return fmt.Errorf("activate the new cluster.conf on %s: %w", m.name, err)
		}
	}
	return x.finishAct(ctx, n1, &row)
}

// activate makes a node's cluster.conf the running one, as the last step of "haobox config apply" does. That command
// needs ricci, which these nodes lack, and on corosync a reload is refused.
func (m *member) activate(ctx context.Context) error {
	text, err := os.ReadFile(m.conf())
	if err == nil {
		err = host.NewRunFS("", m.dir+"/r").WriteFile(config.RunningPath, text, 0o600)
	}
	for _, d := range []api.Daemon{api.Fenced, api.RGManager} {
		if err == nil {
			_, err = m.daemons.Refresh(ctx, d)
		}
	}
	return err
}

// bootAll boots the nodes one after the other. Their daemons run until lifetime ends.
func (x *scene) bootAll(ctx, lifetime context.Context) error {
	for _, m := range x.nodes {
		if err := x.boot(lifetime, m); err != nil {
			return err
		}
		x.story.log(m.name, "boots: %s", x.daemonNames())
		if err := x.eventually(ctx, "fenced of "+m.name+" answers", func() bool {
			_, err := m.daemons.FenceDomain(ctx)
			return err == nil
		}); err != nil {
			return err
		}
	}
	return nil
}
