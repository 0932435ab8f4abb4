// This file has what all parts of the agent share: the call, the folders of the instance, and the user of its server.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// action is one action of the agent on one instance of the database. Every part embeds it. It does not change after
// newAction, so work that goes on in the background can share it, or takes one of its own with detached.
type action struct {
	call *agents.Call
	m    agents.Machine
	// data is the data folder, and run is the run-time folder of the resource. data is "" unless the parameter is an
	// absolute path, which validation requires.
	data, run string
	user      serverUser
}

// serverUser is what the name service has said about the user of the server.
type serverUser struct {
	platform.Rights
	account nss.User
	// err is why the rest is not known.
	err error
}

// newAction returns the action for a call. As root, it also replaces c.Env.FS, so that root itself acts only where the
// server's user cannot plant links. Elsewhere the file system acts with that user's rights.
func newAction(ctx context.Context, m agents.Machine, c *agents.Call) *action {
	a := &action{call: c, m: m, run: c.RunFolder(), user: findUser(ctx, m, c)}
	if path.IsAbs(c.Param("data")) {
		a.data = path.Clean(c.Param("data"))
	}
	if m.IsRoot {
		c.Env.FS = agents.Confine(c.Env.FS, a.asOwner)
	}
	return a
}

// detached returns the action with a copy of its call. A goroutine that may outlive the action needs that, because a
// call belongs to one goroutine.
func (a *action) detached() *action {
	own, call := *a, *a.call
	own.call = &call
	return &own
}

// meta returns something that the cluster manager tells the agent about its instance, such as "on_node". The names are
// those of resource.Instance.Params. They come as parameters within rgmanager, and otherwise in the environment.
func (a *action) meta(name string) string {
	if a.call.Dialect == agents.InProcess {
		return a.call.Param(resource.MetaPrefix + name)
	}
	return a.call.Env.Getenv("OCF_RESKEY_" + resource.MetaPrefix + name)
}

func (a *action) confFile() string { return a.run + "/postgresql.conf" }

func (a *action) passFile() string { return a.run + "/private/pgpass" }

func (a *action) pidFile() string { return a.run + "/private/pid" }

// state returns stateTemporarilyStopped, statePromoted, or "".
func (a *action) state() string { return a.call.ReadText(a.run + "/state") }

func (a *action) setState(state string) error { return a.call.WriteText(a.run+"/state", state, 0o644) }

// findUser looks the server's user up. A process that is not root runs the server itself.
func findUser(ctx context.Context, m agents.Machine, c *agents.Call) serverUser {
	if !m.IsRoot {
		return serverUser{Rights: platform.Rights{UID: os.Getuid(), GID: os.Getgid()}}
	}
	u, err := c.User(ctx, c.Param("user"))
	if platform.Unknown(err) { // The name service has not answered, so the user may well exist.
		return serverUser{err: err}
	}
	if err != nil || u.UID == 0 { // PostgreSQL refuses to run as root.
		return serverUser{err: agents.Fail(agents.NotInstalled,
			"this node has no user %q for %s; install PostgreSQL, or correct the user parameter",
			c.Param("user"), c.Instance())}
	}
	rights, err := c.RightsOf(ctx, u)
	return serverUser{Rights: rights, account: u, err: err}
}

// owner returns the ids of the server's user.
func (a *action) owner() (uid, gid int, err error) { return a.user.UID, a.user.GID, a.user.err }

// asOwner calls f with the rights of the server's user, who can put any link into its folders.
func (a *action) asOwner(f func() error) error {
	if a.user.err != nil {
		return a.user.err
	}
	return a.m.AsUser(a.user.Rights, f)
}

// directoryIsDown reports whether the server's user comes from a directory that does not answer. The server then hangs
// in our logins, because peer authentication asks for the user's name. Clients with a password do not notice.
func (a *action) directoryIsDown(ctx context.Context) bool {
	if !a.user.account.InDirectory {
		return false
	}
	_, err := nss.FindUser(ctx, a.call.Env, a.call.Param("user"), nss.Keep{Answer: loginLimit, Absence: loginLimit})
	return err != nil
}

// poll is like Call.Poll, for a step that clients are waiting for. Its pauses are a tenth of the time that has passed,
// between pollPause and pollInterval, so it adds little to an outage.
func (a *action) poll(ctx context.Context, limit time.Duration, done func() bool) bool {
	pause := func(waited time.Duration) time.Duration { return min(max(pollPause, waited/10), pollInterval) }
	for range platform.PollPaced(ctx, a.call.Env.Clock, pause, limit) {
		if done() {
			return true
		}
	}
	return false
}

// waitingFor returns the synchronous_standby_names with which commits wait for a node. For "" they wait for nobody,
// unless min_copies forbids a commit without a standby. They then wait for noStandby, a name that never connects.
func (a *action) waitingFor(node string) string {
	switch {
	case node != "":
		return `"` + slotName(node) + `"`
	case a.call.Param("min_copies") == "2":
		return `"` + noStandby + `"`
	}
	return ""
}

// rebuildAsked reports whether an administrator has asked to replace the data, whatever they are.
func (a *action) rebuildAsked() bool { return a.meta("rebuild") == "true" }

// mayRebuild reports whether the data may be replaced, because the resource allows that or an administrator has asked.
func (a *action) mayRebuild() bool { return a.call.Bool("rebuild") || a.rebuildAsked() }

// refuse returns the error for data that only an administrator may discard.
func (a *action) refuse(format string, args ...any) error {
	return fmt.Errorf(`%w; to set this data aside and copy the primary's, run "haobox postgres rebuild %s %s"`,
		fmt.Errorf(format, args...), shell.Word(cmp.Or(a.meta("service"), "SERVICE")), a.meta("on_node"))
}

// sharedFile has the settings that cluster.conf gives all instances, as far as the server has accepted them. confFile
// includes it.
func (a *action) sharedFile() string { return a.run + "/private/shared.conf" }

// appliedFile has the checksum of the parameters "settings" and "hba" as they were last applied. If some of them are
// not in force, the reason follows on the next line.
func (a *action) appliedFile() string { return a.run + "/taken" }

// shell returns the command that runs an administrator's shell line, such as restore_command, in dir as the server's
// user. The line may have a password, so it goes into the environment and not into the arguments. It writes data, so
// it has the umask that the server gives such commands.
func (a *action) shell(line, dir string, limit time.Duration) (platform.Cmd, error) {
	cmd := a.call.Command("/bin/sh")
	cmd.Args = []string{"sh", "-c", `umask 077; cd "$1" && eval "$HAOBOX_COMMAND"`, "sh", a.call.Env.FS.Path(dir)}
	cmd.Env, cmd.Limit = append(cmd.Env, "HAOBOX_COMMAND="+line), limit
	return a.forOwner(cmd)
}

// forOwner returns a command that runs as the server's user. A process that is not root is that user.
func (a *action) forOwner(cmd platform.Cmd) (platform.Cmd, error) {
	if !a.m.IsRoot {
		return cmd, nil
	}
	if a.user.err != nil {
		return platform.Cmd{}, a.user.err
	}
	return agents.ForUser(cmd, a.user.account, a.user.Rights), nil
}
