// This file has what an adoption and its undoing both need: the commands of Pacemaker and systemd, and the progress of
// this node. The progress is saved after each step, so that an interrupted command can be run again.
//
// An adoption hands a running cluster over from Pacemaker to haobox, without stopping its services. The CIB is
// Pacemaker's configuration and status. Each node shows the others how far it is by its "mark", a node attribute in
// the CIB that is transient: it lasts until the next reboot.

package adopt

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// CIBFile is the CIB as it was when Pacemaker stopped on this node. It is kept for people.
	CIBFile      = "/var/lib/haobox/adoption/cib.xml"
	progressFile = "/var/lib/haobox/adoption/progress.json"
	lockFile     = "/run/haobox/adoption.lock"

	pacemakerUnit, clusterUnit = "pacemaker.service", "haobox-cluster.target"
	fencedUnit, rgmanagerUnit  = "haobox-fenced.service", "haobox-rgmanager.service"

	// waitLimit bounds a wait for the other nodes. Our choice: a person has to log in on each of them.
	waitLimit = 10 * time.Minute
	// commandLimit bounds one command, which may wait for Pacemaker's actions. Our choice.
	commandLimit = 2 * time.Minute
	// pollInterval is the time between two checks of what is awaited. Our choice.
	pollInterval = 500 * time.Millisecond
)

// step says how far this node has come.
type step string

const (
	// stepReady means that the plan is saved, and Pacemaker has the node.
	stepReady step = "ready"
	// stepTaking means that Pacemaker is in maintenance, and its attributes are saved. It may have stopped.
	stepTaking step = "taking"
	// stepTaken means that Pacemaker has stopped, and haobox has its files. It may have started.
	stepTaken step = "taken"
	// stepUndoing means that haobox has stopped. Pacemaker may have started.
	stepUndoing step = "undoing"
)

// progress is the content of progressFile. Without that file it is zero.
type progress struct {
	Step step `json:"step"`
	Plan Plan `json:"plan"`
	// Node is the name of this node.
	Node string `json:"node"`
	// AtBoot says that Pacemaker was enabled at boot. haobox is enabled only then, because some administrators do not
	// want a fenced node to rejoin by itself.
	AtBoot bool `json:"at_boot"`
	// Earlier is the setting of maintenance mode that was on this node's disk before the adoption, if any.
	Earlier state.Setting `json:"earlier,omitzero"`
}

// run is one execution of the command on this node, with the progress that earlier ones have saved.
type run struct {
	setup.Machine
	progress progress
}

// begin checks that the command can work on this node, and loads the saved progress. It takes a lock that keeps other
// such commands out until end is called.
func begin(ctx context.Context, m setup.Machine) (r *run, end func(), err error) {
	if !systemd.Running() {
		return nil, nil, errors.New("systemd is not running here: run this on a node of the cluster")
	}
	r = &run{Machine: m}
	if err := setup.CheckCaller(); err != nil {
		return nil, nil, err
	}
	if err := m.CheckInstalled(ctx); err != nil {
		return nil, nil, err
	}
	if err := m.Env.FS.MkdirAll(path.Dir(lockFile), 0o755); err != nil {
		return nil, nil, err
	}
	end, holder, err := proc.Lock(m.Env.FS.Path(lockFile))
	if errors.Is(err, proc.ErrLocked) {
		err = fmt.Errorf("process %d is already working on this node: wait for it, or interrupt it", holder)
	}
	if err != nil {
		return nil, nil, err
	}
	err = r.load(progressFile, &r.progress)
	if err != nil {
		end()
		return nil, nil, err
	}
	return r, end, nil
}

// load reads a file of JSON. If there is none, value stays as it is.
func (r *run) load(name string, value any) error {
	text, err := r.Env.FS.ReadFile(name)
	if err == nil {
		err = json.Unmarshal(text, value)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

func (r *run) save(name string, value any, mode fs.FileMode) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return statefile.File{Path: name, Mode: statefile.Mode(mode)}.Write(r.Env.FS, append(text, '\n'))
}

func (r *run) write(name string, text []byte, mode fs.FileMode) error {
	if err := r.Env.FS.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	return r.Env.FS.WriteFile(name, text, mode)
}

func (r *run) remove(names ...string) error {
	for _, name := range names {
		if err := r.Env.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// reach saves on disk that this node has come to a step.
func (r *run) reach(s step) error {
	r.progress.Step = s
	return r.save(progressFile, r.progress, 0o600)
}

// isFinal reports whether this node knows that the adoption has ended, so that it can no longer be undone.
//
// An open adoption is maintenance mode with the special end time api.AdoptionEnd. So the adoption has ended if the
// saved setting has another end time. A setting that was on the disk before the adoption (progress.Earlier) does not
// count.
func (r *run) isFinal() (bool, error) {
	if r.progress.Step != stepTaking && r.progress.Step != stepTaken {
		return false, nil
	}
	last, err := r.savedMaintenance()
	decidedSince := last.MadeAt != 0 && last != r.progress.Earlier // MadeAt is 0 if no setting is saved.
	return decidedSince && last.Until != api.AdoptionEnd, err
}

// savedMaintenance returns the setting of maintenance mode on this node's disk, or the zero value.
func (r *run) savedMaintenance() (state.Setting, error) {
	var saved state.SavedSettings
	err := r.load(api.SettingsFile, &saved)
	return state.Settings(saved.Settings).Get(state.SettingMaintenance, ""), err
}

// output runs a command, and returns its standard output.
func (r *run) output(ctx context.Context, args ...string) ([]byte, error) {
	var out bytes.Buffer
	complaint := &platform.Head{Limit: 400} // It keeps the first bytes of standard error, for the message.
	res, err := r.Env.Runner.Run(ctx, platform.Cmd{
		Path: args[0], Args: args, Stdout: &out, Stderr: complaint, Limit: commandLimit,
	})
	switch {
	case ctx.Err() != nil:
		err = errors.New("interrupted")
	case err == nil && res.TimedOut:
		err = fmt.Errorf("it did not finish within %v", phrase.Duration(commandLimit))
	case err == nil && !res.OK():
		err = errors.New(cmp.Or(state.OneLine(complaint.String()), fmt.Sprint("status ", res.ExitCode)))
	}
	if err != nil { // The message has only three words of the command, because later ones may be confidential values.
		return nil, fmt.Errorf("%s: %w", strings.Join(args[:min(len(args), 3)], " "), err)
	}
	return out.Bytes(), nil
}

// commands runs one command after the other, until one fails. Blanks separate their arguments.
func (r *run) commands(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if _, err := r.output(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) ctl() systemd.Ctl { return systemd.Ctl{Runner: r.Env.Runner, Limit: commandLimit} }

// systemctl is like commands for the verbs of systemctl.
func (r *run) systemctl(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		err := r.ctl().Run(ctx, strings.Fields(line)...)
		if ctx.Err() != nil {
			return fmt.Errorf("systemctl %s: interrupted", line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitIdle is the command that returns when Pacemaker has nothing left to do.
const awaitIdle = "crm_resource --wait"

func (r *run) readCIB(ctx context.Context) (*cib.CIB, error) {
	text, err := r.output(ctx, "cibadmin", "--query")
	if err != nil {
		return nil, fmt.Errorf("ask Pacemaker, which must be running on this node: %w", err)
	}
	return cib.Parse("the CIB", text)
}

// askName asks Pacemaker for the name of this node, and stores it in r.progress.Node.
func (r *run) askName(ctx context.Context) error {
	name, err := r.output(ctx, "crm_node", "--name")
	r.progress.Node = strings.TrimSpace(string(name))
	return err
}

// setTransient sets a transient attribute of this node. The CIB has it a moment later.
func (r *run) setTransient(ctx context.Context, name, value string) error {
	_, err := r.output(ctx,
		"crm_attribute", "--name", name, "--node", r.progress.Node, "--lifetime", "reboot", "--update="+value)
	return err
}

// dropMark removes this node's mark. It works also when ctx has ended, so that an interrupted command can clean up.
func (r *run) dropMark(ctx context.Context) error {
	_, err := r.output(context.WithoutCancel(ctx),
		"crm_attribute", "--name", mark, "--node", r.progress.Node, "--lifetime", "reboot", "--delete")
	return err
}

// await polls check until it fails or returns "" as missing, for at most waitLimit. It tells the user what is missing
// whenever that changes.
func (r *run) await(ctx context.Context, check func() (missing string, err error)) error {
	told := ""
	for range platform.Poll(ctx, r.Env.Clock, pollInterval, waitLimit) {
		missing, err := check()
		if ctx.Err() != nil {
			break
		}
		if err != nil || missing == "" {
			return err
		}
		if missing != told {
			told = missing
			r.Sayf("waiting for %s", missing)
		}
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted while waiting for %s", cmp.Or(told, "the cluster"))
	}
	return fmt.Errorf("gave up after %v of waiting for %s", phrase.Duration(waitLimit), told)
}

// commandOn describes the wait for a person to run the command on other nodes. It returns "" if there are none.
func commandOn(option string, nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return fmt.Sprintf(`"haobox config import %s" on %s`, option, strings.Join(nodes, ", "))
}
