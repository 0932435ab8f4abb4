//go:build linux

package safeguard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/service/appdata"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// This file has the preflight: the checks before a change of cluster.conf. A problem refuses the change, and a warning
// is only shown. With Force, all problems become warnings.
//
// A new service may use systemd units that are running outside the cluster. TakeOver hands those units to
// the cluster, and GiveBack restores them if the change is rolled back.

// Checks are the configapply.Safeguards of a node. They ask its daemons, and run its fence agents.
type Checks struct{}

// Preflight implements configapply.Safeguards. Once there is a problem, it skips the checks that reach out to disks
// and fence devices, unless Force makes the change go on.
func (Checks) Preflight(ctx context.Context, env platform.Env, c configapply.Candidate) (f configapply.Findings) {
	c.New = confchange.UnderOldNames(c.Old, c.New)
	if touchesServices(c.Old, c.New) {
		f = tryResources(ctx, env, c)
		f.Problems = append(f.Problems, stranded(c.Old, c.New)...)
		f.Added, f.ChangesGuards = addedWithUnits(c.Old, c.New), changesGuards(ctx, env, c)
		if f.Problems == nil || c.Force {
			handover := appdata.Plan(ctx, env, c) // It plans how the data of new services get onto their disks.
			f.Problems = append(f.Problems, handover.Problems...)
			f.Warnings = append(f.Warnings, handover.Warnings...)
			f.Handover = handover
		}
	}
	// This fails while an unfinished change of the cluster key may have left the nodes with different keys.
	if err := awaitKeys(ctx, env, c.New.Name); err != nil {
		f.Problems = append(f.Problems, err.Error())
	}
	if f.Problems == nil || c.Force {
		problems, warnings := tryFenceDevices(ctx, env, c)
		f.Problems = append(f.Problems, problems...)
		f.Warnings = append(f.Warnings, warnings...)
	}
	if f.Problems == nil && !c.Force {
		f.Problems = awaitRace(ctx, env)
	}
	if c.Force {
		f.Warnings = append(f.Problems, f.Warnings...)
		f.Problems = nil
	}
	return f
}

const (
	// raceLimit is how long a change waits for the end of a fence race; see awaitRace. Our choice: somewhat more than
	// the longest wait of a node in such a race, which is three delays with the default token timeout.
	raceLimit = time.Minute
	// racePoll is how often fenced is asked meanwhile.
	racePoll = 200 * time.Millisecond
)

// awaitRace waits while this node is in a fence race. In a cluster of two nodes that have lost contact, each tries to
// fence the other. If this node made a change now and then lost the race, the change would be lost with it.
//
// The wait ends as soon as this node has tried to fence the other one, even without success: the change may be the
// repair of the fence device.
func awaitRace(ctx context.Context, env platform.Env) (problems []string) {
	for range platform.Poll(ctx, env.Clock, racePoll, raceLimit) {
		domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(env.FS))
		if err != nil || !domain.Racing {
			return nil // Without fenced there is no race.
		}
	}
	return []string{"the other node is lost and not fenced yet, so it may be running the cluster by itself; " +
		"wait until it is fenced"}
}

// touchesServices reports whether two files differ in anything that decides what runs where. Fence methods do not, and
// their repair must not wait for an rgmanager that is itself waiting for fencing.
func touchesServices(old, next *config.Config) bool {
	return !confchange.SameElement(old, next, "rm") || !slices.EqualFunc(old.Nodes, next.Nodes, sameButForFencing)
}

// sameButForFencing reports whether two nodes are the same apart from <fence> and <unfence>.
func sameButForFencing(a, b config.Node) bool {
	rest := func(n config.Node) *xmldoc.Document {
		e := n.Elem.Clone()
		for _, child := range slices.Concat(e.ChildrenNamed("fence"), e.ChildrenNamed("unfence")) {
			e.Remove(child)
		}
		return xmldoc.New("", e)
	}
	return confchange.Same(rest(a), rest(b))
}

// tryResources has all nodes check the resources that are new or changed.
func tryResources(ctx context.Context, env platform.Env, c configapply.Candidate) configapply.Findings {
	unchecked := func(why string) configapply.Findings {
		return configapply.Findings{Warnings: []string{"the resources were not checked, because " + why}}
	}
	if len(c.New.Doc.Root.Child("rm").Elements()) == 0 {
		return configapply.Findings{} // The file has no resources.
	}
	st, err := statusOnceStarted(ctx, env, c.Progress)
	switch {
	case api.IsNotRunning(err):
		return unchecked("rgmanager is not running on this node")
	case unixhttp.IsStarting(err):
		problem := fmt.Sprintf("check the new resources: after %v, %v", phrase.Duration(startLimit), err)
		return configapply.Findings{Problems: []string{problem}}
	case err == nil && !isWorking(st):
		return unchecked("rgmanager is not a working member on this node")
	}
	// After any other error of the status, the request is still tried, and its own error refuses the change. If it
	// succeeds, only the two checks below that need st are skipped.
	request := api.PreflightRequest{Config: c.New.Doc.UTF8(), Force: c.Force}
	result, err := api.Preflight.Call(ctx, api.NewClient(env.FS), request)
	if err != nil {
		return configapply.Findings{Problems: []string{"check the new resources: " + err.Error()}}
	}
	problems := append(result.Problems, unmetDependencies(st, c.Old, c.New)...)
	if result.Steps != nil && startsNothing(st) { // The steps say what TakeOver would do to units.
		problems = append(problems, "the cluster cannot take over units while it is not starting services; "+
			`run "haobox cluster maintenance off" or "haobox cluster start" first`)
	}
	return configapply.Findings{
		Problems: problems, Parts: result.Parts, Warnings: result.Warnings, Steps: result.Steps,
	}
}

// isWorking reports whether rgmanager has quorum, and reports no error.
func isWorking(st *api.Status) bool { return st.Quorate && st.Error == "" }

// startsNothing reports whether the cluster is known to start no services now. st may be nil.
func startsNothing(st *api.Status) bool {
	if st == nil {
		return false
	}
	return st.Locked || !st.MaintenanceUntil.IsZero()
}

const (
	// startLimit is how long a preflight waits for an rgmanager that is starting. Our choice: it normally needs less
	// than a second, but it waits forever on a node that cannot join the fence domain.
	startLimit = 15 * time.Second
	// startPoll is how often rgmanager is asked meanwhile.
	startPoll = 100 * time.Millisecond
)

// statusOnceStarted returns rgmanager's status, and waits for up to startLimit while rgmanager is starting on some
// node. Commands such as "ccs --startall" return before the daemons have joined, and a script may change the
// configuration right away. progress may be nil.
func statusOnceStarted(ctx context.Context, env platform.Env, progress func(string)) (st *api.Status, err error) {
	for range platform.Poll(ctx, env.Clock, startPoll, startLimit) {
		st, err = api.GetStatus.Call(ctx, api.NewClient(env.FS))
		joining := err == nil && st.Quorate && slices.ContainsFunc(st.Nodes, isJoining)
		if !unixhttp.IsStarting(err) && !joining {
			break
		}
		if progress != nil {
			progress(fmt.Sprintf("waiting up to %v for rgmanager to finish starting", phrase.Duration(startLimit)))
			progress = nil
		}
	}
	return st, err
}

// isJoining reports whether a node's rgmanager is running, but has yet to tell the others which services it has. The
// local one answers before it is in the group at all.
func isJoining(n api.Node) bool {
	notInGroupYet := n.Local && !n.RGManager
	return n.Joining || notInGroupYet
}

// TakeOver implements configapply.Safeguards.
func (Checks) TakeOver(ctx context.Context, env platform.Env, c configapply.Candidate) ([]string, error) {
	c.New = confchange.UnderOldNames(c.Old, c.New)
	request := api.PreflightRequest{
		Config: c.New.Doc.UTF8(), TakeOver: true, Force: c.Force,
	}
	result, err := api.Preflight.Call(ctx, api.NewClient(env.FS), request)
	if err != nil {
		return nil, fmt.Errorf("take over the units of the new resources: %w", err)
	}
	return result.Steps, result.Err()
}

// GiveBack implements configapply.Safeguards.
func (Checks) GiveBack(ctx context.Context, env platform.Env, version int) ([]string, error) {
	result, err := api.Preflight.Call(ctx, api.NewClient(env.FS), api.PreflightRequest{GiveBack: version})
	if err != nil {
		return nil, fmt.Errorf("restore the units of the new resources: %w; start them by hand", err)
	}
	return result.Steps, result.Err()
}

// startsAsNew reports whether a service of after is new, and the cluster starts it by itself. A replicated database
// does not count: its first start may copy all data, and waits for somebody to name the first primary.
func startsAsNew(before, after *resource.Set, top *resource.Node) bool {
	promotableClone := top.Instances() != 0 && top.Promotables() != nil
	replicated := promotableClone || after.Relations(top).Promotes != nil
	isNew := before.ByID(top.ID()) == nil
	startsByItself := top.Service().Autostart && !replicated
	return isNew && startsByItself
}

// addedWithUnits returns the new services that have systemd units, and that the cluster starts by itself. If units or
// data are taken over, the change is rolled back unless these services run.
func addedWithUnits(old, next *config.Config) (added []configapply.Expectation) {
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	const anyNode = ""
	claims := rivals.Claims(after, anyNode) // A claim is what only the cluster may start, such as a unit.
	for _, top := range after.Tree {
		hasUnits := slices.ContainsFunc(claims, func(c rivals.Claim) bool {
			return c.Units != nil && slices.Contains(c.Services, top.ID())
		})
		if hasUnits && startsAsNew(before, after, top) {
			added = append(added, configapply.Expectation{Service: top.ID(), Impact: configapply.Impact{New: true}})
		}
	}
	return added
}

// changesGuards reports whether a change adds or removes units that the rgmanagers can guard or release right now.
func changesGuards(ctx context.Context, env platform.Env, c configapply.Candidate) bool {
	unitsOf := func(conf *config.Config) (units []string) {
		const anyNode = ""
		for _, claim := range rivals.Claims(conf.Set(resource.Builtin()), anyNode) {
			units = append(units, claim.Units...)
		}
		return units
	}
	if slices.Equal(unitsOf(c.Old), unitsOf(c.New)) {
		return false
	}
	st, err := api.GetStatus.Call(ctx, api.NewClient(env.FS))
	return err == nil && isWorking(st)
}

// unmetDependencies names the running services that would stop, because they get a dependency on one that stays down
// until somebody starts it. st may be nil.
func unmetDependencies(st *api.Status, old, next *config.Config) (problems []string) {
	if st == nil {
		return nil
	}
	before, after := old.Outline(), next.Outline()
	for _, top := range after.Tree {
		// was is nil if the old file lacks the service. Relations accepts that.
		s, was := st.Summary(top.ID()), before.ByID(top.ID())
		running := s != nil && s.Up()
		if !running || top.Service().DependMode == resource.DependSoft {
			continue
		}
		for _, id := range after.Relations(top).Depend {
			other := st.Summary(id)
			if other == nil {
				continue
			}
			staysDown := other.State == api.ServiceDisabled || other.State == api.ServiceFailed
			if staysDown && !slices.Contains(before.Relations(was).Depend, id) {
				problems = append(problems, fmt.Sprintf(`%s would stop, because it depends on %s, which is %v; `+
					`run "haobox service start %s" first`,
					short(top.ID()), short(id), other.State, shell.Word(short(id))))
			}
		}
	}
	return problems
}

// stranded names the services that may run on some node now, and on none after the change.
func stranded(old, next *config.Config) (problems []string) {
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	hasNode := func(conf *config.Config, set *resource.Set, top *resource.Node) bool {
		return slices.ContainsFunc(conf.Nodes, func(n config.Node) bool { return set.Allows(top, n.Name) })
	}
	for _, top := range after.Tree {
		was := before.TopLevel(top.Resource.Rule.Type, top.Resource.Name())
		hadNode := was != nil && hasNode(old, before, was)
		if hadNode && !hasNode(next, after, top) {
			problems = append(problems, "no node would be left that may run "+top.ID()+
				"; add one to its failover domain, or remove the service")
		}
	}
	return problems
}

// awaitKeys is api.CheckKeys, but waits for a change of the key that is running. A cluster makes its first key by
// itself, just when the script that has started it goes on to add a service.
func awaitKeys(ctx context.Context, env platform.Env, cluster string) (err error) {
	const pause, limit = 200 * time.Millisecond, 20 * time.Second // Our choice: such a change takes seconds.
	for range platform.Poll(ctx, env.Clock, pause, limit) {
		err = api.CheckKeys(env.FS, cluster)
		if !errors.As(err, new(api.KeysChangingError)) {
			break
		}
	}
	return err
}
