// This file drives one lab: the containers, the network and the simulated z/VM that the script tools/lab/lab makes. It
// boots a cluster, runs commands in its machines, reads their state, and saves their logs. LAB_SLACK is a factor that
// stretches the time limits on a slow computer.

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// These are the time limits of single commands, before LAB_SLACK stretches them.
const (
	askLimit     = 2 * time.Second   // for an answer on rgmanager's socket
	toolLimit    = 20 * time.Second  // for a program that does not wait for the cluster
	commandLimit = 100 * time.Second // for an operator's command, which may wait for services
	labLimit     = 5 * time.Minute   // for the script, which has limits of its own
)

// lab is one set of machines that the script has made. The script costs 50 ms of processor time for each call, so
// frequent questions bypass it: they read the lab's folder, or run their program directly.
type lab struct {
	ctx               context.Context
	script, name, dir string
	build, network    string
	env               []string      // is added to the environment of every program
	slack             time.Duration // is LAB_SLACK: a factor, and not a time
	commands          io.Writer     // gets each command that changes something or fails, with its output
	writer            *exec.Cmd     // the client of a database, or nil
}

// run runs a program. At the limit it ends it, with its children.
func (l *lab) run(ctx context.Context, limit time.Duration, env []string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit*l.slack)
	defer cancel()
	var out, complaint bytes.Buffer
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Env = slices.Concat(os.Environ(), []string{"LAB_NAME=" + l.name, "LAB_BUILD=" + l.build}, l.env, env)
	c.Stdout, c.Stderr, c.WaitDelay = &out, &complaint, time.Second
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	if err := c.Run(); err != nil {
		return out.String(), fmt.Errorf("%w: %s",
			cmp.Or(ctx.Err(), err), strings.Join(strings.Fields(complaint.String()), " "))
	}
	return out.String(), nil
}

func (l *lab) log(what, out string, err error) {
	fmt.Fprintf(l.commands, "%s %s: %v\n%s", time.Now().Format("15:04:05.000"), what, cmp.Or[any](err, "done"), out)
}

// do calls the script, and only logs a failure. A fault cannot always be injected, for example on a node that is off,
// and the verdict on the cluster does not depend on that.
func (l *lab) do(args ...string) {
	out, err := l.run(l.ctx, labLimit, nil, append([]string{l.script}, args...)...)
	l.log("lab "+strings.Join(args, " "), out, err)
}

// host runs a program on this computer, outside the machines, and only logs a failure.
func (l *lab) host(argv ...string) {
	out, err := l.run(l.ctx, toolLimit, nil, argv...)
	l.log(strings.Join(argv, " "), out, err)
}

// zvm sends a control command to the simulated z/VM.
func (l *lab) zvm(args ...string) error {
	argv := append([]string{l.build + "/usr/sbin/smapid", "ctl", "--control", l.dir + "/zvm.sock"}, args...)
	_, err := l.run(l.ctx, commandLimit, nil, argv...)
	l.log("z/VM "+strings.Join(args, " "), "", err)
	return err
}

// ask runs a line of shell in a machine, as "lab exec" does.
func (l *lab) ask(node string, limit time.Duration, line string) (string, error) {
	state, leader := l.state(node)
	if state != "on" {
		return "", fmt.Errorf("%s is %s", node, state)
	}
	// The shell joins the machine's control group $1, and reads the profile $4 if the machine is hardened. Then it
	// runs the line $3 in the namespaces of the process $2. If Go started it in that group, a machine that freezes
	// just then would stop this program.
	const enter = `{ [ -d "$1" ] || mkdir -p "$1"; } && echo $$ >"$1/cgroup.procs" && ` +
		`{ [ ! -e "$4" ] || . "$4"; } && ` +
		`exec nsenter -t "$2" -m -u -i -n -p -C -w sh -c "$3"`
	profile := filepath.Join(l.dir, node, "hardened/etc/profile.d/hardened.sh")
	return l.run(l.ctx, limit, nil, "sh", "-c", enter, "sh", l.group(node)+"/entered", leader, line, profile)
}

// exec is ask, with a line in the log.
func (l *lab) exec(node string, limit time.Duration, line string) (string, error) {
	out, err := l.ask(node, limit, line)
	l.log(node+": "+line, out, err)
	return out, err
}

// address returns the IP address of a node. That of n2 ends in .12.
func (l *lab) address(node string) string { return l.network + ".1" + node[1:] }

func (l *lab) group(node string) string { return filepath.Join(cgroups, l.name, node) }

// state returns "off", "booting", "frozen" or "on", as "lab status" does. leader is the process ID of the machine's
// systemd, or "" in the first two states.
func (l *lab) state(node string) (state, leader string) {
	if leader = l.recorded(node + "/leader.pid"); leader == "" {
		if l.recorded(node+"/nspawn.pid") == "" {
			return "off", ""
		}
		_, _ = l.run(l.ctx, toolLimit, nil, l.script, "status", node) // finds and records it, once for each boot
		if leader = l.recorded(node + "/leader.pid"); leader == "" {
			return "booting", ""
		}
	}
	if events, _ := os.ReadFile(l.group(node) + "/cgroup.events"); bytes.Contains(events, []byte("frozen 1")) {
		return "frozen", leader
	}
	return "on", leader
}

// is reports whether a machine is in a state.
func (l *lab) is(node, state string) bool {
	now, _ := l.state(node)
	return now == state
}

// isStarting reports whether a machine has yet to decide whether it runs corosync.
func (l *lab) isStarting(node string) bool {
	jobs, err := l.ask(node, toolLimit, "systemctl list-jobs --no-legend corosync.service")
	return err != nil || jobs != ""
}

// loadRules loads frozen.nft or thawed.nft of the back end into the network of a machine.
func (l *lab) loadRules(node, file string) {
	l.host("nsenter", "--net=/run/netns/"+l.name+"-"+node, "nft", "-f", filepath.Dir(l.script)+"/backends/"+file)
}

// separate drops the frames between two sets of machines that match an expression of nft, until "lab heal".
func (l *lab) separate(some, others []string, match string) {
	l.filter(dropped(some, others, match), dropped(others, some, match))
}

// filter adds rules to the switch, all in the same moment.
func (l *lab) filter(rules ...string) {
	l.host("nsenter", "--net=/run/netns/"+l.name, "nft", "add table bridge lab; "+strings.Join(rules, "; "))
}

// dropAt returns a rule for a hook of the switch, which is also the machine of z/VM.
func dropAt(hook, match string) string {
	return fmt.Sprintf("add chain bridge lab at_%s { type filter hook %[1]s priority 0; }; "+
		"add rule bridge lab at_%[1]s %s drop", hook, match)
}

// dropped returns the rule for one direction between two sets of machines.
func dropped(from, to []string, match string) string {
	return dropAt("forward", "iifname "+ports(from)+" oifname "+ports(to)+" "+match)
}

// ports returns the switch's ports of some machines, as a set of nft.
func ports(machines []string) string { return "{ v" + strings.Join(machines, ", v") + " }" }

// recorded returns the process ID in a pid file of the lab, or "" if that process no longer runs. The file also has
// its start time, which is field 22 of /proc/PID/stat.
func (l *lab) recorded(file string) string {
	pid, began, _ := strings.Cut(strings.TrimSpace(l.read(file)), " ")
	stat, _ := os.ReadFile("/proc/" + pid + "/stat")
	f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	const state, startTime = 0, 19 // f begins with field 3, after the name of the program.
	if pid == "" || len(f) <= startTime {
		return "" // There is no record, or the process has gone.
	}
	if f[startTime] != began || f[state] == "Z" { // The number was given to another process, or this one is a zombie.
		return ""
	}
	return pid
}

// status asks a node's rgmanager from outside, which needs no process.
func (l *lab) status(node string) (s status, err error) {
	state, leader := l.state(node)
	if state != "on" {
		return s, fmt.Errorf("it is %s", state)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", "/proc/"+leader+"/root/run/haobox/rgmanager.sock")
	}
	client := http.Client{
		Timeout: askLimit * l.slack, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
	}
	answer, err := client.Get("http://rgmanager/v1/status")
	if err != nil {
		return s, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return s, fmt.Errorf("rgmanager answers %s", answer.Status)
	}
	err = json.NewDecoder(answer.Body).Decode(&s)
	return s, err
}

// read gives a file of the lab's folder; one that is not there is empty.
func (l *lab) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(l.dir, file))
	return string(text)
}

// tail returns the last 4 KiB of a file of the lab's folder. In the log of the database's client, that is about a
// second.
func (l *lab) tail(file string) string {
	f, err := os.Open(filepath.Join(l.dir, file))
	if err != nil {
		return ""
	}
	defer f.Close()
	_, _ = f.Seek(-4096, io.SeekEnd) // a shorter one is read from its start
	text, _ := io.ReadAll(f)
	return string(text)
}

func (l *lab) write(file, line string) {
	if err := os.WriteFile(filepath.Join(l.dir, file), []byte(line+"\n"), 0o644); err != nil {
		l.log("write "+file, "", err)
	}
}

func (l *lab) remove(pattern string) {
	files, _ := filepath.Glob(filepath.Join(l.dir, pattern))
	for _, file := range files {
		_ = os.Remove(file)
	}
}

func (l *lab) clients() map[string]string { return readClients(l.read("client.log")) }

// up boots a cluster that has a secret key, and returns its configuration. identity selects the cluster for the
// rounds in which a machine is not the one that its disk says, for example because it was restored from an image.
//  1. "lab conf" writes a configuration, from the variables in env and services.
//  2. That is adapted to the kind of cluster.
//  3. "lab up" boots it, with the variables in upEnv. The clients ask for one service more than the file has, which
//     the action add-service may add.
func (l *lab) up(cluster shape, identity, hardened bool) (conf, error) {
	env := []string{fmt.Sprint("TOKEN=", cluster.token()), "QDISK="}
	if cluster.qdisk {
		env[1] = "QDISK=1"
	}
	count, services := fmt.Sprint(cluster.count), fmt.Sprint("SERVICES=", len(cluster.services()))
	upEnv := []string{fmt.Sprint("SERVICES=", cluster.count+1), "LAB_HTTP=1",
		"LAB_OWN_DISKS=" + strings.Join(systemDisks, " ")}
	if cluster.database {
		services, upEnv = "SERVICES=0", []string{"LAB_PACKAGES=" + databasePackages}
		upEnv = append(upEnv, "LAB_OWN_DISKS="+dataDisk+" "+recordDisk)
	}
	if identity {
		const firstMainframe = 1
		services, upEnv = "SERVICES=1", nil
		for _, n := range cluster.nodes() {
			if err := l.setGuest(n, guest(n), firstMainframe); err != nil {
				return "", err
			}
		}
	}
	text, err := l.run(l.ctx, toolLimit, append(env, services), l.script, "conf", count)
	if err != nil {
		return "", err
	}
	c := conf(text).withChecks().replace(`<service name="`+hardService+`"`, `$0 hardrecovery="1"`)
	if identity {
		c = conf(text).forIdentity()
	}
	if err := l.makeKey(cluster.nodes()); err != nil {
		return "", err
	}
	if cluster.hasSites() {
		c, upEnv = conf(text).withSites(cluster), append(upEnv, l.prepareSites(cluster)...)
	}
	if !identity {
		c = c.withPager()
	}
	plain := "all" // the machines that are not hardened
	if hardened {
		plain = "none"
	}
	upEnv = append(upEnv, "LAB_PLAIN="+plain)
	l.write("first.conf", string(c))
	if err := l.installPager(); err != nil {
		return c, err
	}
	_, err = l.run(l.ctx, labLimit, upEnv, l.script, "up", count, l.dir+"/first.conf")
	return c, err
}

func (l *lab) makeKey(nodes []string) error {
	key := make([]byte, 256)
	rand.Read(key)
	for _, n := range nodes {
		etc := filepath.Join(l.dir, n, "upper/etc/corosync")
		if err := os.MkdirAll(etc, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(etc+"/authkey", key, 0o400); err != nil {
			return err
		}
	}
	return nil
}

// down also works after an interrupt.
func (l *lab) down() {
	if l.writer != nil {
		_ = l.writer.Process.Kill()
		_ = l.writer.Wait()
		l.writer = nil
	}
	out, err := l.run(context.WithoutCancel(l.ctx), labLimit, nil, l.script, "down")
	l.log("lab down", out, err)
}

// save keeps the lab's logs, the journals since a time, and what the nodes say now.
func (l *lab) save(folder string, nodes []string, since time.Time) {
	files := map[string]string{}
	for _, name := range []string{"watch.log", "client.log", "power.log", "zvm.log", "rows"} {
		files[name] = l.read(name)
	}
	for _, n := range nodes {
		files[n+".journal"] = l.journal(n, since)
		files[n+".status"], _ = l.ask(n, toolLimit,
			"exec 2>&1; haobox status; haobox status --json; fence_tool ls; systemctl list-jobs; "+
				"cat "+recordFile+"; "+
				"tail -n 200 /var/log/cluster/postgres/* /var/log/postgresql/* /tmp/by-hand.log "+dataFolder+"/log/*")
	}
	for name, text := range files {
		if err := errors.Join(os.MkdirAll(folder, 0o755),
			os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644)); err != nil {
			l.log("save "+name, "", err)
		}
	}
}

// journal returns as much of a machine's log as it can read, even if the machine is off.
func (l *lab) journal(node string, since time.Time) string {
	source := "--directory=" + filepath.Join(l.dir, node, "upper/var/log/journal")
	if _, err := os.Stat(filepath.Join(l.dir, node, "hardened")); err == nil {
		source = "--file=" + filepath.Join(l.dir, node, "journals/*/*/*.journal")
	}
	text, _ := l.run(l.ctx, toolLimit, nil, "journalctl", source,
		"--no-pager", "-o", "short-precise", fmt.Sprintf("--since=@%.3f", float64(since.UnixMilli())/1000))
	return text
}
