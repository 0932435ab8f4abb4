// This file has the orders that the leader of a rolling update sends to a node, and how that node carries them out. A
// reply can be lost, and the update may restart our daemons, so each order must be safe to repeat:
//   - The command runs in a systemd unit of its own. CommandFile records which roll and attempt started it.
//   - An order to reboot names the boot that it is meant for, so a node does not reboot twice.
//
// A "roll" is one rolling update. On one node after the other, it runs the administrator's command, reboots, or both.

package roll

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// commandUnit is the transient unit that runs the command. It outlives our daemons, which an update restarts, and
	// systemd starts no second one.
	commandUnit = "haobox-roll-command"
	// CommandFile has the last command of a roll on this node, and its result.
	CommandFile = "/var/lib/haobox/roll-command.json"
	// searchPath is where the program of a command is looked for. It is systemd's own.
	searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

	// callLimit bounds a call of systemd that waits for no job. Our choice: it is below rpc.DefaultLimit.
	callLimit = 20 * time.Second
	// stopGrace is how long a command gets to end when a person stops its unit. Our choice.
	stopGrace = 30 * time.Second
	// maxOutput is how many bytes of a command's output its result keeps. The journal has all of it.
	maxOutput = 2048
)

// verb is what a request asks of a node.
type verb string

const (
	// verbLook asks only for the report.
	verbLook verb = "look"
	// verbCheck asks whether the node could carry out the roll.
	verbCheck verb = "check"
	// verbRun starts the command, unless that runs, has succeeded, or was started in the same attempt.
	verbRun verb = "run"
	// verbReboot reboots the node if it still has the request's BootID.
	verbReboot verb = "reboot"
)

// Order is what the leader or a person's command asks of one node. Each can be repeated without harm.
type Order struct {
	Verb verb `json:"verb"`
	job
	Reboot bool   `json:"reboot,omitempty"`
	BootID string `json:"boot_id,omitempty"`
	// Token lets the node refuse a leader that has been replaced.
	Token longop.Token `json:"token"`
}

// Target implements rpc.Targeted.
func (req Order) Target() string { return string(req.Verb) }

// job is the command of one attempt of a roll. With its Result, it is the content of CommandFile.
type job struct {
	ID      string   `json:"id"`
	Attempt int      `json:"attempt"`
	Command []string `json:"command,omitempty"`
	By      string   `json:"by,omitempty"`
	// Result is nil until the command has ended.
	Result *result `json:"result,omitempty"`
}

// result says how a command has ended.
type result struct {
	// Failure is "" after the exit status 0, and otherwise completes the sentence "The command ...".
	Failure string `json:"failure,omitempty"`
	Output  string `json:"output,omitempty"`
}

// Report is a node's answer to each request.
type Report struct {
	// Refusal says why the node has not done what was asked.
	Refusal string `json:"refusal,omitempty"`
	// BootID is when systemd has started, in microseconds after the kernel. It outlives an update of systemd. The
	// kernel's own boot ID would not do: in a container, a unit with a sandbox sees that of the host (systemd 252).
	BootID string `json:"boot_id"`
	// ShuttingDown says that systemd is stopping the machine.
	ShuttingDown bool `json:"shutting_down,omitempty"`
	// Running says that the command of any roll is running.
	Running bool `json:"running,omitempty"`
	// Result is that of the command of this roll, or nil.
	Result *result `json:"result,omitempty"`
}

// refusal is the error of a request that has reached its node, and has failed there.
type refusal struct{ error }

// ask sends an order to a node, which may be this one. After an error other than a refusal, the node may still have
// carried it out.
func ask(ctx context.Context, env platform.Env, node string, req Order) (answer Report, err error) {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return answer, err
	}
	replies := peer.CallMembers(ctx, peer.Client{Env: env, Conf: conf}, []string{node}, Instruct, req)
	reply := replies[0] // There is one for each node.
	answer, err = reply.Out, reply.Err
	if err != nil {
		return Report{}, fmt.Errorf("ask %s: %w", node, err)
	}
	if answer.Refusal != "" {
		return answer, refusal{errors.New(node + " " + answer.Refusal)}
	}
	return answer, nil
}

// oneOrder keeps an order that is repeated from overtaking the first one.
var oneOrder sync.Mutex

// Instruct is the handler of the operation Instruct.
func (h Handlers) Instruct(ctx context.Context, req Order) (Report, error) {
	oneOrder.Lock()
	defer oneOrder.Unlock()
	changesNode := req.Verb == verbRun || req.Verb == verbReboot
	if changesNode && req.Token.Outdated(h.Node.Env) {
		return Report{Refusal: "reports that another node now leads the rolling update"}, nil
	}
	if ctx.Err() != nil {
		return Report{}, ctx.Err()
	}
	// From here on the order cannot be canceled, because a command that is recorded must also start.
	return machine{h.Node.Env}.serve(context.WithoutCancel(ctx), req)
}

// machine carries out requests on this node. Its env must run programs without a sandbox.
type machine struct{ env platform.Env }

// serve returns an error only if it cannot find out the state of the machine. It has done nothing then.
func (m machine) serve(ctx context.Context, req Order) (Report, error) {
	answer, last, err := m.inspect(ctx, req.ID)
	if err != nil {
		return answer, err
	}
	switch req.Verb {
	case verbLook:
		return answer, nil
	case verbCheck:
		err = m.check(ctx, req)
	case verbRun:
		// Within one roll, the command runs again only in a new attempt, and only if it has not succeeded.
		succeeded := last.Result != nil && last.Result.Failure == ""
		alreadyRun := last.Attempt == req.Attempt || succeeded
		due := last.ID != req.ID || !alreadyRun
		if due && !answer.Running {
			err = m.start(ctx, req.job)
			answer.Running, answer.Result = err == nil, nil
		}
	case verbReboot:
		if answer.BootID == req.BootID && !answer.ShuttingDown {
			err = m.reboot(ctx, req)
		}
	default:
		err = fmt.Errorf("does not know the request %q: update haobox there", req.Verb)
	}
	if err != nil {
		answer.Refusal = err.Error()
	}
	return answer, nil
}

// inspect returns the state of the machine, and its last job. The report has a Result only if that job belongs to the
// roll with the given id.
//
// The unit writes its result and then exits. inspect therefore asks systemd first and reads the file second. In the
// other order, it could miss the result of a unit that exits in between.
func (m machine) inspect(ctx context.Context, id string) (answer Report, last job, err error) {
	system, err := m.ctl().Show(ctx, "", "SystemState", "UserspaceTimestampMonotonic")
	answer.BootID, answer.ShuttingDown = system["UserspaceTimestampMonotonic"], system["SystemState"] == "stopping"
	if answer.BootID == "" { // The error of Show matters only if this value is missing.
		return answer, last, fmt.Errorf("ask systemd: %w", cmp.Or(err, errors.New("it does not say when it started")))
	}
	unit, err := m.ctl().Output(ctx, "is-active", commandUnit)
	answered := unit != "" && isExitError(err) // Its status is not 0 for a unit that is not active.
	if err != nil && !answered {
		return answer, last, err
	}
	answer.Running = slices.Contains([]string{"active", "activating", "deactivating"}, unit)
	ended := unit == "inactive" || unit == "failed"
	if !answer.Running && !ended {
		return answer, last, fmt.Errorf("systemd does not say whether %s runs: %s", commandUnit, unit)
	}
	last, err = m.readJob()
	if last.ID == id && !answer.Running {
		answer.Result = last.Result
	}
	return answer, last, err
}

// readJob returns the zero value if there has been no job, or if its file is damaged.
func (m machine) readJob() (j job, err error) {
	text, err := m.env.FS.ReadFile(CommandFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return j, err
	}
	if json.Unmarshal(text, &j) != nil {
		return job{}, nil
	}
	return j, nil
}

// save writes a file of ours that only root may read.
func save(files platform.FS, name string, content any) error {
	text, err := json.Marshal(content)
	if err != nil {
		return err
	}
	_ = files.MkdirAll(path.Dir(name), 0o755) // The write says what is wrong.
	return files.WriteFile(name, text, 0o600)
}

// run returns the output of a program in one line, and whether its exit status was 0.
func (m machine) run(ctx context.Context, args ...string) (out string, ok bool, err error) {
	text := &platform.Tail{Limit: maxOutput}
	res, err := m.env.Runner.Run(ctx,
		platform.Cmd{Path: args[0], Args: args, Stdout: text, Stderr: text, Limit: callLimit})
	if err == nil && res.ExitCode < 0 {
		err = fmt.Errorf("%s was ended by a signal, or has not answered in %v", args[0], phrase.Duration(callLimit))
	}
	return strings.Join(strings.Fields(string(text.Bytes())), " "), res.OK(), err
}

func (m machine) ctl() systemd.Ctl { return systemd.Ctl{Runner: m.env.Runner, Limit: callLimit} }

// isExitError reports whether systemctl has answered, with a status other than 0.
func isExitError(err error) bool { return errors.As(err, new(*systemd.ExitError)) }

// check finds out before the first service moves what would make a later step fail.
func (m machine) check(ctx context.Context, req Order) error {
	if len(req.Command) > 0 && m.findProgram(req.Command[0]) == "" {
		hint := "install it there"
		if strings.ContainsAny(req.Command[0], " \t") {
			hint = "pass each word as a separate argument, or put sh -c in front"
		}
		return fmt.Errorf("has no program %q: %s", req.Command[0], hint)
	}
	if !req.Reboot {
		return nil
	}
	err := m.ctl().Run(ctx, "is-enabled", "haobox-cluster.target", "haobox-rgmanager.service")
	if isExitError(err) { // The status is 0 if any of them is enabled.
		return errors.New(`would not join the cluster after a reboot: ` +
			`run "systemctl enable haobox-cluster.target" there`)
	}
	return err
}

// findProgram returns the real path of a program, or "".
func (m machine) findProgram(name string) string {
	candidates := []string{name}
	if !path.IsAbs(name) {
		candidates = nil
		for dir := range strings.SplitSeq(searchPath, ":") {
			candidates = append(candidates, path.Join(dir, name))
		}
	}
	for _, file := range candidates {
		info, err := m.env.FS.Stat(file)
		if err != nil {
			continue
		}
		executable := info.Mode().IsRegular() && info.Mode()&0o111 != 0
		if executable {
			return m.env.FS.Path(file)
		}
	}
	return ""
}

// start has the command run in its unit. A job that cannot be recorded is not started. What a command leaves running,
// such as a daemon that a package has started, outlives the unit.
func (m machine) start(ctx context.Context, j job) error {
	j.Result = nil
	err := save(m.env.FS, CommandFile, j)
	if err != nil {
		return fmt.Errorf("could not record the command, and has not run it: %w", err)
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("could not find the haobox binary: %w", err)
	}
	out, ok, err := m.run(ctx, "systemd-run", "--quiet", "--collect", "--unit="+commandUnit,
		"--description=Command of a rolling update (haobox)", "--property=KillMode=process",
		"--property=SyslogIdentifier=haobox-roll", program, "roll", "--run")
	if !ok {
		return fmt.Errorf("could not start the unit %s: %w", commandUnit, cmp.Or(err, errors.New(out)))
	}
	return nil
}

// reboot checks again that the node will come back, because the command may have changed that. The shutdown may end
// systemctl before it has returned, so its failure counts only if the machine is known to stay up.
func (m machine) reboot(ctx context.Context, req Order) error {
	req.Command = nil // The command has run, so check need not find its program.
	err := m.check(ctx, req)
	if err != nil {
		return err
	}
	exitErr, refused := errors.AsType[*systemd.ExitError](m.ctl().Run(ctx, "reboot"))
	if !refused {
		return nil // It has succeeded, or has ended without an exit status, as it does if the shutdown kills it.
	}
	now, _, err := m.inspect(ctx, req.ID)
	if err == nil && !now.ShuttingDown {
		return fmt.Errorf("refused to reboot: %w", exitErr)
	}
	return nil
}

// RunCommand is the process of the command's unit. It runs the job of CommandFile as root, without input, and adds
// the result to that file. The output goes to env.Stdout, which is the journal. When ctx ends, so does the command.
func RunCommand(ctx context.Context, env platform.Env) error {
	m := machine{env}
	j, err := m.readJob()
	if err != nil {
		return err
	}
	if len(j.Command) == 0 || j.Result != nil {
		return errors.New("no command is waiting to be run")
	}
	fmt.Fprintf(env.Stdout, "Running %s for %s.\n", shell.Join(j.Command), j.By)
	tail := &platform.Tail{Limit: maxOutput}
	out := io.MultiWriter(tail, env.Stdout)
	res, err := env.Runner.Run(ctx, platform.Cmd{
		Path: cmp.Or(m.findProgram(j.Command[0]), j.Command[0]), Args: j.Command, Dir: "/", Stdout: out, Stderr: out,
		Env: append(env.Environ(), "HOME=/root", "USER=root"), Grace: stopGrace,
		// The output of what the command leaves running is thrown away. Without this, a daemon would get SIGPIPE.
		LateOutput: func() platform.File { return nil },
	})
	j.Result = &result{Output: string(tail.Bytes())}
	switch {
	case err != nil:
		j.Result.Failure = "could not be started (" + err.Error() + ")"
	case res.TimedOut:
		j.Result.Failure = "was stopped"
	case res.Signal != 0:
		j.Result.Failure = fmt.Sprint("was killed by signal ", res.Signal)
	case res.ExitCode != 0:
		j.Result.Failure = fmt.Sprint("exited with status ", res.ExitCode)
	}
	return save(env.FS, CommandFile, j)
}
