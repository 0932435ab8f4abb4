package servers

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// Samba runs smbd and nmbd on the addresses of its service, with a
// configuration made from the given one and a folder of their own for the pid
// files. Without NetBIOS ("disable netbios = yes") there is no nmbd.
func Samba(kill agents.Kill, asker agents.Asker) *agents.Agent {
	s := samba{kill, asker}
	return serverAgent("samba", s.verify, s.start, s.stop, s.status)
}

type samba struct {
	kill  agents.Kill
	asker agents.Asker
}

// daemons returns smbd and nmbd, in the order of their start. They are marked as paired, so that this agent logs one
// start or stop for both. The pid files have the names that Samba chooses for a configuration called smb.conf.
func (s samba) daemons(c *agents.Call) []*server {
	dir := agents.RunRoot + "/samba/" + c.Instance()
	return []*server{
		{kill: s.kill, pidFile: dir + "/smbd.pid", programs: []string{"smbd"}, paired: true,
			readiness: readinessCheck{Asker: s.asker, request: smbRequest}},
		{kill: s.kill, pidFile: dir + "/nmbd.pid", programs: []string{"nmbd"}, paired: true},
	}
}

func (s samba) verify(ctx context.Context, c *agents.Call) error {
	for _, p := range []string{"smbd_options", "nmbd_options"} {
		if _, err := agents.OptionWords(c, p); err != nil {
			return err
		}
	}
	if _, err := shutdownWaitOf(c, shutdownWait); err != nil {
		return err
	}
	if _, err := c.Find("smbd"); err != nil {
		return err
	}
	file := c.Param("config_file")
	if err := requireServerConf(c, file); err != nil {
		return err
	}
	if _, err := c.Find("testparm"); err != nil {
		return nil // an optional package; smbd says itself what is wrong
	}
	c.Debugf("Checking Syntax Of The File %s", file)
	cmd := platform.Cmd{Path: "testparm", Args: []string{"testparm", "-s", c.Env.FS.Path(file)}}
	return checkSyntax(ctx, c, file, cmd, agents.Output.LastLine)
}

func (s samba) start(ctx context.Context, c *agents.Call) error {
	daemons := s.daemons(c)
	text, err := readServerConf(c, c.Param("config_file"))
	if err != nil {
		return err
	}
	want := daemons
	if noNetBIOS(text) {
		want = daemons[:1] // smbd alone
	}
	running := 0
	for _, d := range want {
		if _, state := d.readPID(c); state == pidAlive {
			running++
		}
	}
	if running == len(want) { // Everything runs already, so beginStart only waits for the answer of smbd.
		_, err := want[0].beginStart(ctx, c, startLimit)
		return err
	}
	c.Infof("Starting Service %s", c.Instance())
	for _, d := range want {
		// If one daemon runs without the other, the resource needs a stop first, so the start fails.
		isRunning := d.checkExists(c) == nil
		if isRunning {
			c.Errorf("Checking Non-Existence of PID File %s [%s] > Failed - PID File Exists For %s",
				d.pidFile, c.Instance(), c.Instance())
			return agents.Quiet(agents.Generic)
		}
		if err := d.prepare(ctx, c); err != nil {
			return err
		}
	}
	ips, err := requireAddresses(c)
	if err != nil {
		return err
	}
	from, to := c.Param("config_file"), generatedFile(c, agents.ConfRoot, "smb.conf")
	conf := sambaConf(c, text, ips, c.Env.FS.Path(path.Dir(daemons[0].pidFile)))
	if err := generate(c, to, from, conf, inheritedMode(c, from)); err != nil {
		return err
	}
	return s.launch(ctx, c, want, ips, to, text)
}

// launch starts all daemons with the generated file conf, or none of them. text is the
// administrator's smb.conf.
func (s samba) launch(ctx context.Context, c *agents.Call, want []*server, ips []netip.Addr, conf, text string) error {
	for i, d := range want {
		program := d.programs[0] // Each of the two daemons has only one name.
		words, err := agents.OptionWords(c, program+"_options")
		if err != nil {
			return err
		}
		args := append([]string{program, "-D", "-s", c.Env.FS.Path(conf)}, words...)
		err = d.launch(ctx, c, platform.Cmd{Path: program, Args: args}, func(o agents.Output) string {
			return program + ": " + o.Summary()
		})
		if err == nil && i == 0 { // Only smbd, the first one, listens for TCP connections.
			err = s.awaitListening(ctx, c, d, ips, text)
		}
		if err == nil {
			continue
		}
		err = finishStart(c, err)
		// Otherwise the daemon that has started would keep running without the other one.
		for _, launched := range want[:i+1] {
			if err := launched.stop(ctx, c, stopStep{agents.SIGTERM, shutdownWait}); err != nil {
				c.Warnf("Stop %s again: %v", launched.programs[0], err)
			}
		}
		return err
	}
	return finishStart(c, nil)
}

// stop ends the daemons in the order of their start, each with its children.
func (s samba) stop(ctx context.Context, c *agents.Call) error {
	daemons := s.daemons(c)
	wait := stopWait(c, shutdownWait)
	c.Infof("Stopping Service %s", c.Instance())
	var first error
	for i, d := range daemons {
		_, state := d.readPID(c)
		nmbdWithoutPID := i > 0 && state == pidNone
		if nmbdWithoutPID && len(d.leftovers(c, 0)) == 0 {
			continue // there is no nmbd, and the stop of smbd has logged enough
		}
		if err := d.stop(ctx, c, stopStep{agents.SIGTERM, wait}); err != nil && first == nil {
			first = err
		}
	}
	if first != nil {
		return first
	}
	if !c.EndLeftovers(ctx, s.kill, agents.SignalWait) {
		return agents.Fail(agents.Generic, "Stopping Service %s > Failed - Timeout Error", c.Instance())
	}
	c.Infof("Stopping Service %s > Succeed", c.Instance())
	return nil
}

// awaitListening waits until smbd has its ports on all addresses, and answers. That has to be checked, because smbd
// only logs a message and keeps running if another program has one of its ports.
func (s samba) awaitListening(ctx context.Context, c *agents.Call, d *server, ips []netip.Addr, text string) error {
	list := sambaGlobal(text, "smbports", "445 139") // the default of smb.conf(5)
	ports := strings.FieldsFunc(list, func(r rune) bool { return r == ' ' || r == ',' || r == '\t' })
	var want []netip.AddrPort
	for _, a := range ips {
		for _, p := range ports {
			if n, ok := listenPort(p); ok {
				want = append(want, netip.AddrPortFrom(a, n))
			}
		}
	}
	if err := d.awaitListening(ctx, c, want); err != nil {
		return err
	}
	return d.awaitReady(ctx, c, startLimit, nil)
}

func (s samba) status(ctx context.Context, c *agents.Call) error {
	daemons := s.daemons(c)
	smbd, nmbd := daemons[0], daemons[1]
	if err := smbd.monitor(ctx, c); err != nil {
		// If only one of the two daemons is running, the resource has failed and is not cleanly stopped.
		if _, state := nmbd.readPID(c); agents.Code(err) == agents.NotRunning && state == pidAlive {
			return agents.Quiet(agents.Generic)
		}
		return err
	}
	// The generated file tells whether nmbd was started. If it cannot be read, nmbd is expected to run.
	if text, err := readServerConf(c, generatedFile(c, agents.ConfRoot, "smb.conf")); err == nil && noNetBIOS(text) {
		return nil
	}
	if err := nmbd.monitor(ctx, c); err != nil {
		c.Errorf("Monitoring Service %s > nmbd Is Not Running", c.Instance())
		return agents.Quiet(agents.Generic)
	}
	return nil
}

// sambaParam splits a line "name = value". It returns the name as Samba compares it: in lower case and without blanks
// (smb.conf(5)). For any other line, both results are "".
func sambaParam(line string) (name, value string) {
	k, v, ok := strings.Cut(line, "=")
	isComment := strings.HasPrefix(strings.TrimSpace(line), "#") || strings.HasPrefix(strings.TrimSpace(line), ";")
	if !ok || isComment {
		return "", ""
	}
	return strings.ToLower(strings.Join(strings.Fields(k), "")), strings.TrimSpace(v)
}

// sambaSection is the name of a line "[name]" in lower case.
func sambaSection(line string) (string, bool) {
	line = strings.TrimSpace(line)
	if !strings.HasPrefix(line, "[") {
		return "", false
	}
	name, _, ok := strings.Cut(line[1:], "]")
	return strings.ToLower(strings.Join(strings.Fields(name), "")), ok
}

// sambaLines calls each for every line, with continued lines joined. name and value are
// set if the line is a parameter of the global section.
func sambaLines(text string, each func(line, name, value string)) {
	global := true // lines before the first section are global
	for _, line := range logicalLines(text) {
		if s, ok := sambaSection(line); ok {
			global = s == "global" || s == "globals"
		}
		var name, value string
		if global {
			name, value = sambaParam(line)
		}
		each(line, name, value)
	}
}

// sambaGlobal returns the last value of a global parameter, or def.
func sambaGlobal(text, param, def string) string {
	last := def
	sambaLines(text, func(_, name, value string) {
		if name == param {
			last = value
		}
	})
	return last
}

func noNetBIOS(text string) bool { return resource.IsYes(sambaGlobal(text, "disablenetbios", "no")) }

// sambaConf is the given configuration without its own interfaces and pid
// folder, and with those of the resource in a global section at its end, where
// no included file can override them.
func sambaConf(c *agents.Call, text string, ips []netip.Addr, dir string) string {
	var b strings.Builder
	b.WriteString(generatedHeader(c, c.Param("config_file")))
	sambaLines(text, func(line, name, _ string) {
		choosesAddresses := name == "interfaces" || name == "bindinterfacesonly"
		replacedByAddresses := choosesAddresses && len(ips) > 0
		if name != "piddirectory" && !replacedByAddresses {
			b.WriteString(line + "\n")
		}
	})
	b.WriteString("[global]\n")
	if len(ips) > 0 {
		fmt.Fprintf(&b, "\tinterfaces = %s\n\tbind interfaces only = yes\n", joinAddresses(ips, " "))
	}
	fmt.Fprintf(&b, "\tpid directory = %s\n", dir)
	return b.String()
}
