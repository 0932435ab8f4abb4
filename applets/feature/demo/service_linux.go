// This file has "haobox demo service", which "make demo" runs. It types what a user would type: each command line that
// it prints is run by a shell, and is followed by its real output. testdata/service.golden has a transcript.
//
// The nodes n1 and n2 are processes on the loopback interface, for root as for everybody else. They are guests of a
// simulated z/VM, which kills the processes of a guest that it logs off.

package demo

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// serviceConf is the cluster.conf before the service is added. It has the port of the simulated z/VM filled in.
// With its long post_join_delay, a node that is slow to start is not fenced.
const serviceConf = `<cluster name="demo" config_version="1">
  <cman two_node="1" expected_votes="1"/>
  <logging to_syslog="no"/>
  <clusternodes>
    <clusternode name="n1" nodeid="1">
      <fence><method name="power"><device name="zvm" port="N1"/></method></fence>
    </clusternode>
    <clusternode name="n2" nodeid="2">
      <fence><method name="power"><device name="zvm" port="N2"/></method></fence>
    </clusternode>
  </clusternodes>
  <fencedevices>
    <fencedevice name="zvm" agent="fence_zvmip" ipaddr="127.0.0.1" ipport="%s" disable_ssl="1" login="CMANAGER"
                 passwd="SECRET"/>
  </fencedevices>
  <fence_daemon post_join_delay="300" fence_race="none"/>
  <rm/>
</cluster>
`

// tour is one run of "haobox demo service". Its scene has the nodes, the simulated z/VM, and the story, which prints
// the text.
type tour struct {
	*scene
	n1, n2 *member
	// webAddress is where the web server listens, on whichever node runs it.
	webAddress string
}

// runServiceDemo starts a child process that is confined to the demo's folder. That process calls playService.
func (t tool) runServiceDemo(ctx context.Context) error {
	return t.runConfined(ctx, stageOrder{Demo: serviceDemo})
}

// playService starts the cluster and plays the five parts. ctx ends at the demo's time limit, and lifetime ends the
// processes of the nodes and of z/VM.
func (x *scene) playService(ctx, lifetime context.Context) error {
	port, release, err := reservePort()
	if err != nil {
		return err
	}
	defer release()
	r := &tour{scene: x, n1: x.member("n1", 1), n2: x.member("n2", 2), webAddress: "127.0.0.1:" + port}
	x.nodes = []*member{r.n1, r.n2}
	x.story.say("Two nodes, n1 and n2, start on this machine as guests of a simulated z/VM.")
	x.story.say("The daemons, the commands and their output are real.")
	if err := r.startCluster(ctx, lifetime); err != nil {
		return err
	}
	for _, part := range []func(context.Context) error{r.addService, r.logOff, r.askWhy, r.fence, r.failOverKSYS} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	x.story.say("\nThe demo is over, and leaves nothing behind. To see the web console, run \"haobox demo luci\".")
	return nil
}

// home is the working directory of the commands.
func (r *tour) home() string { return r.dir + "/home" }

// startCluster boots the nodes, and waits until each has shown that it can fence the other.
func (r *tour) startCluster(ctx, lifetime context.Context) error {
	if err := r.linkApplets(); err != nil {
		return err
	}
	if err := errors.Join(os.Mkdir(r.home(), 0o755), os.Symlink(r.self, r.home()+"/haobox")); err != nil {
		return err
	}
	if err := r.startVM(lifetime); err != nil {
		return err
	}
	for _, m := range r.nodes {
		if err := errors.Join(
			writeFile(m.conf(), fmt.Sprintf(serviceConf, r.simulator.port), 0o600),
			writeFile(m.dir+webScriptPath, r.webScript(m, r.webAddress), 0o755),
			os.MkdirAll(m.dir+"/usr/sbin", 0o755), os.Symlink(r.self, m.dir+"/usr/sbin/fence_zvmip"),
		); err != nil {
			return err
		}
	}
	if err := r.bootAll(ctx, lifetime); err != nil {
		return err
	}
	return r.awaitHealth(ctx)
}

// awaitHealth waits until "haobox status" finds nothing that needs attention or is in progress.
func (r *tour) awaitHealth(ctx context.Context) error {
	_, err := r.command(ctx, r.n1, "haobox", "status", "--wait-for", "good", "--timeout", waitLimit.String())
	return err
}

func (r *tour) addService(ctx context.Context) error {
	r.story.heading("1. Add a web service")
	add := fmt.Sprintf("haobox service add web --script %s --prefer n1,n2 --health http://%s/",
		webScriptPath, r.webAddress)
	if err := r.typeOn(ctx, r.n1, add); err != nil {
		return err
	}
	if err := r.awaitHealth(ctx); err != nil {
		return err
	}
	r.story.say("")
	return r.typeOn(ctx, r.n1, "haobox status")
}

func (r *tour) logOff(ctx context.Context) error {
	r.story.heading("2. Log off its node, while a client asks for the page every 10 ms")
	c := newClient(r.env.Clock, "http://"+r.webAddress+"/")
	first, err := c.ask(ctx)
	if err != nil {
		return err
	}
	asking, stop := context.WithCancel(ctx)
	defer stop()
	outages := make(chan outage, 1)
	go func() { outages <- c.awaitOtherPage(asking, first) }()
	if err := r.typeHere(ctx, "smapid ctl logoff n1    # like FORCE by a z/VM operator"); err != nil {
		return err
	}
	if err := r.eventually(ctx, "n2 answers the client", func() bool { return len(outages) > 0 }); err != nil {
		return err
	}
	o := <-outages
	r.story.say("\nThe client got \"%s\", then %s, and then \"%s\".",
		o.before.page, phrase.Count(o.failures, "error"), o.after.page)
	r.story.say("The outage lasted %.1f s.", o.length().Seconds())
	return nil
}

func (r *tour) askWhy(ctx context.Context) error {
	r.story.heading("3. Ask what has happened")
	if err := r.eventually(ctx, "the failover is complete", func() bool { return r.hasTakenOver(ctx) }); err != nil {
		return err
	}
	// The older part of the history is about the trial of the new service.
	if err := r.typeOn(ctx, r.n2, "haobox why web | head -n 12"); err != nil {
		return err
	}
	r.story.say("")
	return r.typeOn(ctx, r.n2, "haobox why n1")
}

// hasTakenOver reports whether n2 has finished fencing n1, and runs a service that passes its health check.
func (r *tour) hasTakenOver(ctx context.Context) bool {
	domain, err := api.GetFenceDomain.Call(ctx, r.n2.daemons)
	if err != nil || len(domain.Victims) > 0 {
		return false
	}
	st, err := api.GetStatus.Call(ctx, r.n2.daemons)
	if err != nil {
		return false
	}
	web := st.Service("service:web")
	return web != nil && web.State == api.ServiceStarted && web.Health.State == api.HealthPassing
}

// fence logs off spareGuest, a guest that is not a node of the cluster.
func (r *tour) fence(ctx context.Context) error {
	r.story.heading("4. Use only the fence agent, for example under Pacemaker: a symlink is all it needs")
	return r.typeHere(ctx,
		"ln -s haobox fence_zvmip",
		"./fence_zvmip --ip 127.0.0.1 --ipport "+r.simulator.port+" --disable-ssl \\\n"+
			"    --username CMANAGER --password SECRET --plug "+spareGuest+" --action off",
		"smapid ctl guest "+spareGuest)
}

// failOverKSYS does not use the nodes. KSYS is the controller of IBM's VM Recovery Manager, and phasim simulates
// PowerHA, the cluster software of AIX.
func (r *tour) failOverKSYS(ctx context.Context) error {
	r.story.heading("5. Fail over KSYS on AIX: a simulated PowerHA calls the real scripts")
	if err := r.typeHere(ctx,
		"phasim init --defined --nodes ksys1,ksys2 --domain lab aix",
		"phasim --dir aix inject --after 60 ksys1 node crash",
		"phasim --dir aix run --until group=ksys2",
	); err != nil {
		return err
	}
	r.story.say("\nT+ counts simulated seconds. With rc=1, the monitor asks PowerHA to run startksys.")
	return nil
}

// typeOn types a command line on a node.
func (r *tour) typeOn(ctx context.Context, m *member, line string) error {
	return r.typeLine(ctx, m.name+"# ", line, r.environ(m))
}

// typeHere types command lines on the machine that has the simulators.
func (r *tour) typeHere(ctx context.Context, lines ...string) error {
	env := append(commonEnviron(r.dir, r.inNamespaces), r.searchPath(), "SMAPID_CONTROL="+r.dir+zvmSocket,
		host.ClusterVariable+"="+r.dir) // The fence agent must not use the defaults and the records of a real one.
	for _, line := range lines {
		if err := r.typeLine(ctx, "$ ", line, env); err != nil {
			return err
		}
	}
	return nil
}

// typeLine prints a command line after a prompt, has a shell run it, and prints its output as it comes.
func (r *tour) typeLine(ctx context.Context, prompt, line string, env []string) error {
	r.story.command(prompt, line)
	result, err := r.env.Runner.Run(ctx, platform.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", "exec 2>&1; " + line}, Env: env, Dir: r.home(),
		Stdout: r.env.Stdout, Limit: waitLimit,
	})
	switch {
	case err != nil:
		return err
	case result.TimedOut:
		return fmt.Errorf("the last command has not ended within %s", phrase.Duration(waitLimit))
	case !result.OK():
		return fmt.Errorf("the last command has failed with exit status %d", result.ExitCode)
	}
	return nil
}
