//go:build linux

package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/haobox/haobox/platform"
)

// Describe returns what systemd and the kernel know of some units, in the same order.
// A unit that does not exist is no error: its Load is "not-found".
func (Manager) Describe(ctx context.Context, names ...string) ([]platform.Unit, error) {
	q, err := openQueries(ctx)
	if err != nil {
		return nil, fmt.Errorf("state of %s: %w", strings.Join(names, ", "), err)
	}
	defer q.Close()
	return describeEach(names, func(name string) (description, error) { return q.describe(ctx, name) })
}

// Check is Describe for repeated status checks. A Manager remembers nothing, so the two are the same here. A Cache has
// a cheaper Check.
func (m Manager) Check(ctx context.Context, names ...string) ([]platform.Unit, error) {
	return m.Describe(ctx, names...)
}

// description is what systemd has said about a unit. It has no processes.
type description struct {
	platform.Unit
	// group is the unit's control group, or "".
	group string
}

// describeEach describes some units, and asks the kernel for their processes.
func describeEach(names []string, describe func(name string) (description, error)) (out []platform.Unit, err error) {
	for _, name := range names {
		d, err := describe(name)
		if err == nil && d.group != "" {
			d.Processes, err = processes(cgroupTrees, d.group)
		}
		if err != nil {
			return nil, fmt.Errorf("state of %s: %w", name, err)
		}
		out = append(out, d.Unit)
	}
	return out, nil
}

// properties are those of a unit. One that this systemd does not have counts as empty.
type properties map[string]any

func (p properties) text(name string) string { s, _ := p[name].(string); return s }

// units returns the units that any of the named properties lists, sorted and without duplicates.
func (p properties) units(names ...string) (out []string) {
	for _, name := range names {
		list, _ := p[name].([]string)
		out = append(out, list...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// failure says in words why the unit has failed, or returns "". systemd.exec(5) lists the results.
func (p properties) failure() string {
	status, _ := p["ExecMainStatus"].(int32) // It is 0 if another process has failed, such as that of ExecStartPre.
	result := p.text("Result")
	mainExited := status != 0 && p["ExecMainCode"] == childExited
	mainKilled := status != 0 && p["ExecMainCode"] != childExited
	bySignal := result == "signal" || result == "core-dump"
	switch {
	case result == "" || result == "success":
		return ""
	case result == "oom-kill":
		return "it ran out of memory and was killed"
	case result == "exit-code" && mainExited:
		return fmt.Sprint("it exited with status ", status, setupFailures[status])
	case bySignal && mainKilled:
		return fmt.Sprintf("it was killed by signal %d (%v)", status, syscall.Signal(status))
	}
	return cmp.Or(results[result], "systemd reports the result "+result)
}

// results has the words for those results that come without a status.
var results = map[string]string{
	"exit-code":       "one of its commands exited with an error",
	"signal":          "one of its commands was killed",
	"core-dump":       "one of its commands crashed",
	"timeout":         "it took longer than its unit allows",
	"watchdog":        "it stopped responding to systemd's watchdog",
	"resources":       "systemd could not prepare its environment",
	"protocol":        "it did not report its start as its Type= requires",
	"start-limit-hit": "systemd gave up after too many restarts",
}

// setupFailures explains the statuses with which systemd's own child exits before it has run the program. They are in
// systemd.exec(5), "Process Exit Codes".
var setupFailures = map[int32]string{
	200: " (its WorkingDirectory= cannot be entered)",
	203: " (its program cannot be run)",
	216: " (its Group= cannot be used)",
	217: " (its User= cannot be used)",
}

// childExited is CLD_EXITED of waitid(2).
const childExited int32 = 1

// describe reads the properties of one unit over D-Bus.
func (q queries) describe(ctx context.Context, name string) (description, error) {
	p, err := q.allProperties(ctx, name)
	if err != nil {
		return description{}, err
	}
	// ConditionResult is also false if the conditions have never been tested. The timestamp is 0 then.
	tested, _ := p["ConditionTimestamp"].(uint64)
	u := platform.Unit{
		Name: p.text("Id"), Load: p.text("LoadState"), Active: p.text("ActiveState"), Sub: p.text("SubState"),
		File: p.text("UnitFileState"), Source: p.text("SourcePath"), Failure: p.failure(),
		Job: jobID(p["Job"]) != 0, Skipped: tested != 0 && p["ConditionResult"] == false,
		OneShot: p.text("Type") == "oneshot", NoKill: p["SendSIGKILL"] == false,
		Parts:       p.units("ConsistsOf", "BoundBy", "PropagatesStopTo", "Triggers"),
		TriggeredBy: p.units("TriggeredBy"),
		Wants:       p.units("Wants", "Requires", "BindsTo", "Upholds"),
		WantedBy:    p.units("WantedBy", "RequiredBy", "BoundBy", "UpheldBy"),
	}
	if u.Name == "" || u.Active == "" {
		return description{}, errors.New("systemd's answer has no Id or no ActiveState")
	}
	u.Setup = p.setup()
	u.Invocation = invocationID(p["InvocationID"])
	u.Restarts, _ = p["NRestarts"].(uint32)
	// The marker is an empty slice that Mark has tied to the unit with PartOf=, to see whether somebody stops or
	// restarts the unit. It is not a real part.
	i := slices.Index(u.Parts, markerName(u.Name))
	if i >= 0 {
		u.Parts = slices.Delete(u.Parts, i, i+1)
		u.Marker, err = q.markerOf(ctx, u.Name)
		if err != nil {
			return description{}, err
		}
	}
	// Both properties are arrays of D-Bus structs with fixed fields. Those of ExecStart begin with the program's path,
	// and those of Listen are a type and an address.
	commands, _ := p["ExecStart"].([][]any)
	for _, command := range commands {
		program, _ := command[0].(string)
		u.Programs = append(u.Programs, program)
	}
	sockets, _ := p["Listen"].([][]any)
	for _, socket := range sockets {
		if address, _ := socket[1].(string); socket[0] == "Stream" {
			u.Listen = append(u.Listen, address)
		}
	}
	group := p.text("ControlGroup")
	if slice := p.text("Slice"); group == "" && slice != "" {
		// Older releases forget the group of a stopped unit, even with processes in it.
		root, err := managerProperty[string](ctx, q, "ControlGroup")
		if err != nil {
			return description{}, err
		}
		group = path.Join("/", root, slicePath(slice), u.Name)
	}
	return description{u, group}, nil
}

// slicePath is the control group of a slice: "a.slice/a-b.slice" for "a-b.slice",
// systemd.slice(5).
func slicePath(slice string) string {
	if slice == "-.slice" {
		return ""
	}
	if i := strings.LastIndexByte(slice, '-'); i > 0 {
		return path.Join(slicePath(slice[:i]+".slice"), slice)
	}
	return slice
}

// cgroupTrees are where systemd tracks processes: with control groups of version 2, with
// both versions, and with version 1.
var cgroupTrees = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}

// processes lists those of a control group and of all groups below it.
func processes(trees []string, group string) (pids []int, err error) {
	read := func(file string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == "cgroup.procs" {
			var text []byte
			text, err = os.ReadFile(file)
			for word := range strings.FieldsSeq(string(text)) {
				pid, _ := strconv.Atoi(word) // the kernel writes only numbers
				pids = append(pids, pid)
			}
		}
		// A group may go at any time. The processes of a threaded one are listed above it.
		gone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV)
		if gone || errors.Is(err, syscall.EOPNOTSUPP) {
			return nil
		}
		return err
	}
	for _, tree := range trees {
		if err := filepath.WalkDir(filepath.Join(tree, group), read); err != nil {
			return nil, fmt.Errorf("list its processes: %w", err)
		}
	}
	slices.Sort(pids)
	return slices.Compact(pids), nil
}
