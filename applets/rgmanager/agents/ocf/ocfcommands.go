package ocf

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

const (
	// CommandFolder has the links by which OCF agents find our versions of Pacemaker's commands.
	CommandFolder = api.SocketDir + "/ocf-sbin"
	// FeatureSet and PacemakerVersion are those of the Pacemaker whose commands ours were compared with. Agents
	// choose their options by them.
	FeatureSet       = "3.16.1"
	PacemakerVersion = "2.1.5"
	// systemFolder is the default of HA_SBIN_DIR. Agents look there for other programs, too.
	systemFolder = "/usr/sbin"
	// runVariable names the folder that a node has in place of /run, where several nodes share a machine.
	runVariable = "HAOBOX_RUN"
)

// PacemakerCommands returns the names of Pacemaker's commands that this program answers to.
func PacemakerCommands() []string {
	return []string{
		"attrd_updater", "cibadmin", "crm_attribute", "crm_master", "crm_mon", "crm_node", "crm_resource",
		"pacemakerd",
	}
}

// commandFolder creates CommandFolder at run time and keeps it complete, so that it does not depend on how this
// program was installed. It is safe for concurrent use.
type commandFolder struct {
	mu sync.Mutex
	// linked is the modification time that systemFolder had when the links were last made.
	linked time.Time
}

// environ returns the basic environment of an OCF agent, with the folder in it if that can be made. Under Pacemaker
// the agent gets the real commands.
func (f *commandFolder) environ(c *agents.Call) []string {
	env := agents.BaseEnviron()
	if c.Dialect == agents.OCF { // The caller is Pacemaker.
		return env
	}
	if err := f.make(c.Env.FS); err != nil {
		// Most agents need none of the commands, and a full /run must not fail their checks and stops.
		log := c.Debugf
		if isCloneInstance(c) || c.Action == "start" {
			log = c.Warnf
		}
		log("%s runs without crm_attribute and the like: %s", c.Instance(), err.Error())
		return env
	}
	folder := c.Env.FS.Path(CommandFolder)
	// BaseEnviron always has this entry.
	env[slices.Index(env, "PATH="+agents.Path)] = "PATH=" + folder + ":" + agents.Path
	return append(env, "HA_SBIN_DIR="+folder)
}

// make fills CommandFolder. Pacemaker's commands link to this program. All other programs of systemFolder link to
// their originals, because the folder takes the place of systemFolder as HA_SBIN_DIR.
func (f *commandFolder) make(files platform.FS) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	var changed time.Time
	if info, err := files.Stat(systemFolder); err == nil {
		changed = info.ModTime()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	ours := append([]string{DLMFenceCommand}, PacemakerCommands()...)
	// The links are made in order, so the folder is complete if the last one points to this program.
	last, _ := files.Readlink(path.Join(CommandFolder, ours[len(ours)-1]))
	if last == self && changed.Equal(f.linked) {
		return nil
	}
	if err := files.MkdirAll(CommandFolder, 0o755); err != nil {
		return err
	}
	programs, err := files.ReadDir(systemFolder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, p := range programs {
		if slices.Contains(ours, p.Name()) {
			continue
		}
		err := files.Symlink(files.Path(path.Join(systemFolder, p.Name())), path.Join(CommandFolder, p.Name()))
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	// An agent of another process may be using a link, so each is replaced in one step.
	temporary := path.Join(CommandFolder, ".new"+strconv.Itoa(os.Getpid()))
	for _, name := range ours {
		_ = files.Remove(temporary) // left by a process that was killed
		if err := files.Symlink(self, temporary); err != nil {
			return err
		}
		if err := files.Rename(temporary, path.Join(CommandFolder, name)); err != nil {
			return err
		}
	}
	f.linked = changed
	return nil
}
