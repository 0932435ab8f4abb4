package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestTranscripts plays the situations in testdata/transcripts on a fake kernel, and compares what the agents run, log
// and record. A situation begins with "==" and the rule that it shows. -update rewrites the indented lines.
//
//	< agent netfs                   chooses the agent; it is fs at first, for /dev/sda with ext4 on /m
//	< set fstype=xfs                changes parameters; "_" is a blank in a value
//	< dialect ocf, < depth 20       change the call, and so do "< others 1", "< timeout 2m" and "< enforced 2m"
//	< file PATH TEXT                writes a file; "< link PATH TARGET" and "< remove PATH" work likewise
//	< old PATH, < env NAME VALUE    makes a file older than the others, or sets a variable
//	< process 77 cwd=/m fd/3=/m/x   makes a process with links in its folder of /proc
//	< mount SOURCE POINT [TYPE [OPTIONS [PEERS]]], < unmount POINT
//	< map vg-lv, < unmap vg-lv      activates or deactivates a logical volume
//	< cancel                        ends the context
//	< on STEP [#2 | #2+ | while PATH] => ANSWER [+ ORDER]...
//	< run stop                      runs an action, or one of the functions in kernel.run
//
// STEP is a part of a command line, or a step such as "read PATH", "kill 77 15" or "in use". The latest rule wins.
// An ANSWER is "say TEXT", "exit STATUS TEXT", "hangs", "killed", one of stepErrors, or "usual".
func TestTranscripts(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/transcripts/*.txt")
	if len(files) == 0 {
		t.Fatal("no transcripts")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		sections := strings.Split(string(text), "\n== ")
		for i := 1; i < len(sections); i++ {
			t.Run(fmt.Sprint(strings.TrimSuffix(path.Base(file), ".txt"), i), func(t *testing.T) {
				var got string
				synctest.Test(t, func(t *testing.T) { got = playSituation(t, sections[i]) })
				if got != sections[i] && !goldentest.Updating() {
					t.Errorf("%s has\n%s\nbut now it is\n%s", file, sections[i], got)
				}
				sections[i] = got
			})
		}
		if goldentest.Updating() {
			goldentest.Compare(t, file, strings.Join(sections, "\n== "))
		}
	}
}

func playSituation(t *testing.T, section string) string {
	env := platformtest.NewEnv(t)
	k := &kernel{FS: env.FS, t: t, env: env, kind: "fs", nextID: 10, params: map[string]string{
		"device": "/dev/sda", "mountpoint": "/m", "fstype": "ext4", "host": "srv", "export": "/a", "vg_name": "vg",
	}}
	k.call.Dialect = agents.InProcess
	k.table = []agents.Mount{{ID: 1, Parent: 1, Device: "1:1", Source: "/dev/root", Point: "/", Type: "ext4"}}
	env.FS, env.Env.Clock, env.Env.Runner = k, platform.SystemClock{}, k
	env.Hostname = func() (string, error) { return "n1", k.fault("hostname") }
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "\t") {
			k.out = append(k.out, strings.TrimSuffix(line, "\n"))
		}
		if order, found := strings.CutPrefix(line, "< "); found {
			k.obey(strings.TrimSpace(order))
		}
	}
	return strings.Join(foldRepeats(k.out), "\n") + "\n"
}

// foldRepeats replaces a few lines that come again and again with a count.
func foldRepeats(lines []string) (out []string) {
	for len(lines) > 0 {
		size, times := 1, 1
		for n := 1; n <= 5 && times < 3 && n <= len(lines); n++ {
			for size, times = n, 1; len(lines) >= (times+1)*n && slices.Equal(lines[:n], lines[times*n:][:n]); {
				times++
			}
		}
		if times < 3 {
			out, lines = append(out, lines[0]), lines[1:]
			continue
		}
		out = append(append(out, lines[:size]...), fmt.Sprintf("\t(the last %d: %d times)", size, times))
		lines = lines[size*times:]
	}
	return out
}

// kernel is the machine of a situation: its files, its mounts and its programs.
type kernel struct {
	platform.FS
	t      *testing.T
	env    *platformtest.Env
	kind   string
	params map[string]string
	call   agents.Call
	cancel func()

	mu     sync.Mutex
	out    []string
	table  []agents.Mount
	nextID int
	rules  []*stepRule
}

type stepRule struct {
	match, while, answer string
	// first and last limit it to some of the steps that match. seen counts those.
	first, last, seen int
	orders            []string
}

var stepErrors = map[string]error{
	"broken": errors.New("it broke"), "missing": fs.ErrNotExist, "exists": fs.ErrExist, "full": syscall.ENOSPC,
	"unknown": syscall.ENOMEM,
}

var ruleHead = regexp.MustCompile(`^(.*?)(?: #(\d+)(\+?))?(?: while (\S+))?$`)

func (k *kernel) must(err error) {
	if err != nil {
		k.t.Error(err)
	}
}

func (k *kernel) obey(order string) {
	word, rest, _ := strings.Cut(order, " ")
	switch word {
	case "agent":
		k.kind = rest
		k.params["fstype"] = map[string]string{"clusterfs": "gfs2"}[rest]
	case "set":
		for param := range strings.FieldsSeq(rest) {
			name, value, _ := strings.Cut(param, "=")
			k.params[name] = strings.NewReplacer("_", " ", "DEL", "\x7f").Replace(value)
		}
	case "dialect":
		k.call.Dialect, k.call.Timeout = agents.OCF, 20*time.Second
	case "timeout":
		k.call.Timeout, _ = time.ParseDuration(rest)
	case "enforced":
		k.call.Enforced, _ = time.ParseDuration(rest)
	case "depth":
		k.call.Depth, _ = strconv.Atoi(rest)
	case "others":
		k.call.Others, _ = strconv.Atoi(rest)
	case "env":
		name, value, _ := strings.Cut(rest, " ")
		k.env.Vars[name] = value
	case "cancel":
		k.cancel()
	case "on":
		head, tail, _ := strings.Cut(rest, " => ")
		m, parts := ruleHead.FindStringSubmatch(head), strings.Split(tail, " + ")
		r := &stepRule{match: m[1], while: m[4], answer: parts[0], orders: parts[1:], last: 1 << 30}
		if r.first, _ = strconv.Atoi(m[2]); r.first > 0 && m[3] == "" {
			r.last = r.first
		}
		k.rules = append(k.rules, r)
	case "run":
		k.run(rest)
	default:
		k.change(word, rest)
	}
}

// change carries out the orders that change the machine.
func (k *kernel) change(word, rest string) {
	name, text, _ := strings.Cut(rest, " ")
	f := append(strings.Fields(strings.ReplaceAll(rest, "ROOT", k.env.Root)), "", "", "")
	switch file := k.Path(name); word {
	case "file":
		text = strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(text)
		k.must(errors.Join(os.MkdirAll(path.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)))
	case "link":
		k.must(errors.Join(os.MkdirAll(path.Dir(file), 0o700), os.Symlink(text, file)))
	case "remove":
		k.must(os.RemoveAll(file))
	case "old":
		k.must(os.Chtimes(file, time.Now(), time.Now()))
	case "process":
		k.change("file", "/proc/"+name+"/comm sh")
		for link := range strings.FieldsSeq(text) {
			k.change("link", "/proc/"+name+"/"+strings.Replace(link, "=", " ", 1))
		}
	case "mount":
		k.nextID++
		k.table = append(k.table, agents.Mount{ID: k.nextID, Parent: mountContaining(k.table, f[1]).ID, Source: f[0],
			Device: fmt.Sprint("9:", k.nextID), Point: f[1], Type: cmp.Or(f[2], "ext4"), Options: f[3], Peers: f[4]})
	case "unmount":
		if x := agents.MountAt(k.table, name); x != nil {
			id := x.ID
			k.table = slices.DeleteFunc(k.table, func(o agents.Mount) bool { return o.ID == id })
		}
	case "map":
		k.change("file", sysBlock+name+`/dm/name `+name+`\n`)
		k.change("file", sysBlock+name+"/dm/uuid LVM-x")
	case "unmap":
		k.change("remove", sysBlock+name)
	default:
		k.t.Errorf("unknown order %q", word)
	}
}

var temporaryName = regexp.MustCompile(`haobox-mount-\d+|/proc/\d+/fd/\d+$`)

// reportLayout matches the options that every report of LVM has.
var reportLayout = regexp.MustCompile(`--config report/.*prefix="" |--foreign .* -o `)

func (k *kernel) say(line string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	line = reportLayout.ReplaceAllString(strings.NewReplacer(k.env.Root, "", "\n", "; ").Replace(line), "")
	k.out = append(k.out, "\t"+strings.TrimSpace(temporaryName.ReplaceAllString(line, "TEMP")))
}

// answer applies the rules to a step. It returns "" for the usual result.
func (k *kernel) answer(step string) (answer string) {
	step = strings.ReplaceAll(step, k.env.Root, "") + "$"
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.rules {
		if !strings.Contains(step, r.match) {
			continue
		}
		r.seen++
		if _, err := os.Lstat(k.Path(r.while + "/")); err != nil || r.seen < r.first || r.seen > r.last {
			continue
		}
		answer = strings.TrimPrefix(r.answer, "usual")
		for _, order := range r.orders {
			k.obey(order)
		}
	}
	return answer
}

func (k *kernel) fault(step string) error { return stepErrors[k.answer(step)] }

func (k *kernel) machine() agents.Machine {
	return agents.Machine{PID: 50, Parent: 49,
		Reboot: func() error { k.say("reboot"); return k.fault("reboot") },
		Manager: func(platform.Env) api.Client { // No rgmanager is running.
			return api.Client{Dial: func(context.Context, api.Daemon) (net.Conn, error) {
				return nil,
					syscall.ECONNREFUSED
			}}
		},
		Kill: func(pid, signal int) error {
			step := fmt.Sprint("kill ", pid, " ", signal)
			if k.say(step); k.answer(step) == "" {
				k.change("remove", fmt.Sprint("/proc/", pid))
			}
			return nil
		},
		DeviceInUse: func(string) (bool, error) {
			answer := k.answer("in use")
			if answer == "hangs" {
				<-k.t.Context().Done()
			}
			return answer == "say yes", stepErrors[answer]
		},
		DeviceOfFile: func(file string) string {
			answer := k.answer("device of " + file)
			if answer == "hangs" {
				<-k.t.Context().Done()
			}
			return strings.TrimPrefix(answer, "say ")
		},
	}
}

func (k *kernel) run(action string) {
	ctx, cancel := context.WithCancel(k.t.Context())
	defer cancel()
	k.cancel = cancel
	var params []agents.Param
	for _, name := range slices.Sorted(maps.Keys(k.params)) {
		params = append(params, agents.Param{Name: name, Value: k.params[name]})
	}
	began, system, result := time.Now(), FileSystem{Type: k.kind, Params: k.params}, ""
	system.Groups = strings.Fields(k.params["groups"])
	switch action {
	case "visit", "visit writable":
		how := map[string]Access{"visit": Peek, "visit writable": Write}[action]
		result = fmt.Sprint(system.Visit(ctx, k.env.Env, k.machine(), how, func(root string) error {
			if k.say("visit"); k.fault("visit") != nil {
				return fmt.Errorf("cannot read %s/x", root)
			}
			_, err := os.Stat(root)
			return err
		}))
	case "in use":
		result = fmt.Sprint(system.InUse(ctx, k.env.Env, k.machine()))
	case "examine":
		result = fmt.Sprint(ExamineLVM(ctx, k.env.Env, k.machine(), params, []string{"n1", "n2"}))
	default:
		result = fmt.Sprint(k.runAgent(ctx, action, params))
	}
	k.checkLeftovers()
	if took := time.Since(began); took >= time.Second/2 {
		result += fmt.Sprint(" after ", took.Round(time.Second))
	}
	k.say("= " + result)
}

// checkLeftovers fails if a folder is still open, which would keep its mount, or if a line has gone to the node's log.
func (k *kernel) checkLeftovers() {
	open, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range open {
		if file, _ := os.Readlink(fd); strings.HasPrefix(file, k.env.Root) {
			k.t.Errorf("%s is still open", file)
		}
	}
	if log := k.env.Log.String(); log != "" {
		k.t.Errorf("the log has %s", log)
	}
}

func (k *kernel) runAgent(ctx context.Context, action string, params []agents.Param) int {
	a := map[string]func(agents.Machine) *agents.Agent{"fs": FS, "clusterfs": ClusterFS, "netfs": NetFS, "lvm": LVM}
	agent := a[k.kind](k.machine())
	c, err := agent.NewCallFor(k.env.Env, action, k.call.Depth, "x", params)
	if err != nil {
		k.t.Fatal(err)
	}
	c.Dialect, c.Timeout, c.Enforced, c.Others = k.call.Dialect, k.call.Timeout, k.call.Enforced, k.call.Others
	c.Log = func(level slog.Level, text string) {
		if level > slog.LevelDebug {
			k.say(platform.LevelName(level) + ": " + text)
		}
	}
	return agent.Do(ctx, c)
}

// Run implements platform.Runner.
func (k *kernel) Run(ctx context.Context, cmd platform.Cmd) (result platform.Result, err error) {
	words := slices.Clone(cmd.Args)
	for _, v := range cmd.Env {
		if strings.HasPrefix(v, "OCF_CHECK_LEVEL=") || strings.HasPrefix(v, "PASSWD=") {
			words = append(words, v)
		}
	}
	line := strings.Join(words, " ")
	k.say("$ " + line)
	answer := k.answer(line)
	word, text, _ := strings.Cut(answer, " ")
	switch word {
	case "":
		text, result.ExitCode = k.usual(cmd.Args)
	case "exit":
		word, text, _ = strings.Cut(text, " ")
		result.ExitCode, _ = strconv.Atoi(word)
	case "hangs":
		<-ctx.Done()
	case "broken", "unknown":
		result.ExitCode = -1
	case "killed":
		result = platform.Result{ExitCode: -1, Signal: agents.SIGKILL}
	}
	_, _ = io.WriteString(cmd.Stdout, strings.ReplaceAll(text, `\n`, "\n"))
	return result, stepErrors[answer]
}

// Start implements platform.Runner.
func (k *kernel) Start(ctx context.Context, cmd platform.Cmd) (platform.Process, error) {
	r := &platformtest.Runner{Programs: map[string]platformtest.Program{path.Base(cmd.Path): {Do: k.Run}}}
	return r.Start(ctx, cmd)
}

// usual does what a program does if no rule says otherwise.
func (k *kernel) usual(args []string) (text string, status int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := strings.TrimPrefix(args[len(args)-1], k.env.Root)
	x := agents.MountAt(k.table, last)
	switch {
	case slices.Contains(args, "--make-slave"):
		x.Peers = ""
	case args[0] == "mount":
		k.change("mount", args[len(args)-2]+" "+last+" "+k.params["fstype"])
	case args[0] == "umount" && x != nil:
		if slices.ContainsFunc(k.table, func(o agents.Mount) bool { return o.Parent == x.ID }) {
			return "target is busy", 32
		}
		k.change("unmount", last)
	case args[0] == "swapoff":
		k.change("remove", "/proc/swaps")
	case args[0] == "losetup":
		k.change("remove", sysBlock+path.Base(last))
	case args[0] == "fsfreeze":
		return "not frozen", 1
	case args[0] == "blkid", args[0] == "lvmconfig":
		return "", 2
	}
	return k.usualLVM(strings.Join(args, " "), last), 0
}

// usualLVM is LVM with the group vg, which belongs to this node and has the volume lv.
func (k *kernel) usualLVM(line, last string) string {
	has := func(text string) bool { return strings.Contains(line, text) }
	mapped, _ := filepath.Glob(k.Path(sysBlock) + "/vg-[a-z]*")
	switch {
	case has("lvm systemid"):
		return "system ID: me"
	case has("vg_attr"):
		return "wz--n-|haobox:me=n1||me"
	case has("lv_attr"):
		return "lv|-wi-" + map[bool]string{true: "a", false: "-"}[mapped != nil] + "-----||linear|"
	case has(" -ay "), has(" -aey "):
		k.change("map", "vg-lv")
	case has(" -an "), has(" -aln "):
		for _, dir := range mapped {
			if last == "vg" || path.Base(dir) == "vg-lv" {
				k.change("unmap", path.Base(dir))
			}
		}
	case has("dmsetup remove"):
		k.change("unmap", last)
	}
	return ""
}

func (k *kernel) ReadFile(name string) ([]byte, error) {
	if err := k.fault("read " + name); err != nil {
		return nil, err
	}
	if name != agents.MountTable {
		return k.FS.ReadFile(name)
	}
	var text []byte
	for _, x := range k.table {
		root, peers := "/", ""
		if x.Type == "nsfs" {
			root = x.Options
		} else if x.Peers != "" {
			peers = " shared:" + x.Peers
		}
		text = fmt.Appendf(text, "%d %d %s %s %s rw%s - %s %s %s\n", x.ID, x.Parent, x.Device, root, x.Point, peers,
			x.Type, x.Source, cmp.Or(x.Options, "rw"))
	}
	return text, nil
}

// Stat finds every program, and a block device for each name in /dev that is not a file of the situation.
func (k *kernel) Stat(name string) (fs.FileInfo, error) {
	answer := k.answer("stat " + name)
	if err := stepErrors[answer]; err != nil {
		return nil, err
	}
	mode := fs.ModeDevice
	switch {
	case answer == "say terminal":
		mode |= fs.ModeCharDevice
	case strings.Contains(name, "bin/"):
		mode = 0o755
	case !strings.HasPrefix(name, "/dev/"):
		return k.FS.Stat(name)
	}
	return fstest.MapFS{"x": {Mode: mode}}.Stat("x")
}

func (k *kernel) ReadDir(name string) ([]fs.DirEntry, error) {
	if err := k.fault("list " + name); err != nil {
		return nil, err
	}
	defer k.answer("listed " + name)
	return k.FS.ReadDir(name)
}

func (k *kernel) MkdirAll(name string, mode fs.FileMode) error {
	if err := k.fault("mkdir " + name); err != nil {
		return err
	}
	return k.FS.MkdirAll(name, mode)
}

func (k *kernel) WriteFile(name string, data []byte, mode fs.FileMode) error {
	if err := k.fault("write " + name); err != nil {
		return err
	}
	k.say("write " + path.Base(name) + ": " + strings.Join(strings.Fields(string(data)), " "))
	return os.WriteFile(k.Path(name), data, mode)
}

func (k *kernel) Remove(name string) error {
	err := k.fault("remove " + name)
	if err == nil {
		err = k.FS.Remove(name)
	}
	if err == nil {
		k.say("remove " + path.Base(name))
	}
	return err
}

func (k *kernel) OpenFile(name string, flag int, mode fs.FileMode) (platform.File, error) {
	if err := k.fault("open " + name); err != nil {
		return nil, err
	}
	file, err := k.FS.OpenFile(name, flag, mode)
	if err != nil {
		return nil, err
	}
	if !strings.Contains(name, "/quota.") { // They come in any order.
		k.say("open " + name)
	}
	return kernelFile{file, k}, nil
}

type kernelFile struct {
	platform.File
	k *kernel
}

func (f kernelFile) Write(b []byte) (int, error) { return len(b), f.k.fault("fill") }
func (f kernelFile) Sync() error                 { return f.k.fault("flush") }
func (f kernelFile) Close() error                { return cmp.Or(f.File.Close(), f.k.fault("close "+f.Name())) }
