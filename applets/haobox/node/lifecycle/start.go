//go:build linux

// This file starts nodes, and waits until they and the services are running. A "page" is the status that "haobox
// status" shows, with its list of problems. The name here ("") stands for this node.
//
// A job is one call of a handler. j.lead runs the steps of a long operation under the cluster's lock for such
// operations. j.await calls a function until that returns "" or an error; any other text says what is being waited
// for. At its time limit, it fails with errLate.

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
)

// pageSource returns the page as one node sees it. The page is nil after an error.
type pageSource func(context.Context) (*statuspage.Page, error)

// StartNode starts the cluster on one node, and waits until that is a member that fences and takes services.
func (h Handlers) StartNode(ctx context.Context, in NodeStart) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err == nil {
		in.Node, err = j.resolve(ctx, in.Node)
	}
	if err != nil {
		return r, err
	}
	if in.ConfigFrom != "" { // The administrator has chosen whose cluster.conf counts.
		return j.startWithChoice(ctx, in)
	}
	// A node that is not a member itself would not see the other one join, so it has to ask that one.
	name, look := in.Node, j.localPage
	if j.isHere(ctx, name) {
		name = here
	} else if _, member := membership(ctx, j.Env); !member {
		look = func(ctx context.Context) (*statuspage.Page, error) { return j.pageOf(ctx, name) }
	}
	r.Text = "The cluster is running on " + nameOf(name) + "."
	if page, _ := look(ctx); j.whyNotReady(page, name) == "" { // After an error, page is nil, and counts as not ready.
		if name == here {
			err = j.launch(ctx, here) // It may not be enabled at boot.
		}
		return r, err
	}
	err = j.lead(ctx, Starting, "the start of "+in.Node, nil, func(run *longop.Run) []longop.Step {
		return []longop.Step{{Name: "the start of the daemons", Do: func(ctx context.Context) error {
			r.Changed = true
			j.note(ctx, run, api.ActionStart, in.Node)
			sayf(ctx, "Starting the cluster on %s, now and at every boot.", nameOf(name))
			return j.launch(ctx, name)
		}}}
	})
	if err != nil || in.NoWait {
		r.Text = "The cluster is starting on " + nameOf(name) + "."
		return r, err
	}
	// The wait must not hold the lock, because it may end only when another node is started or fenced.
	return r, j.awaitNode(ctx, look, name)
}

// awaitNode waits briefly until a node that was started has quorum, and then until it fences and takes services.
func (j job) awaitNode(ctx context.Context, look pageSource, name string) error {
	err := j.await(ctx, joinLimit+j.conf.Totem.Token, func() (string, error) {
		page, err := look(ctx)
		if err != nil {
			return err.Error(), nil //nolint:nilerr // It may be starting.
		}
		return absence(page, name), nil
	})
	if err == nil {
		err = j.awaitNodes(ctx, look, name)
	}
	if err != nil {
		return fmt.Errorf("the cluster was started on %s, but %w", nameOf(name), err)
	}
	return nil
}

func nameOf(node string) string {
	if node == here {
		return "this node"
	}
	return node
}

// Start starts the cluster on all nodes, and waits until the services are running.
func (h Handlers) Start(ctx context.Context, in ClusterRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err != nil {
		return r, err
	}
	var names []string
	var errs []error
	err = j.lead(ctx, Starting, "the start of the cluster", nil, func(*longop.Run) []longop.Step {
		return []longop.Step{{Name: "the start of the nodes", Do: func(ctx context.Context) error {
			names, errs = j.launchAll(ctx, &r)
			if errs[0] != nil { // This node has failed. awaitMembers reports the failures of the others.
				return errors.Join(errs...)
			}
			return nil
		}}}
	})
	if err != nil {
		return r, err
	}
	// As in StartNode, the waits must not hold the lock. The services start even if some nodes do not.
	joined, failures, err := j.awaitMembers(ctx, names, errs)
	if err == nil {
		err = j.awaitNodes(ctx, j.localPage, joined...)
	}
	if err == nil {
		err = j.awaitServices(ctx, unlockIfLocked, &r)
	}
	r.Text = "The cluster and its services are running."
	return r, errors.Join(append(failures, err)...)
}

// launchAll starts this node and all others that are not ready. It returns their names, and for each name the error of
// its start or nil. This node always comes first.
func (j job) launchAll(ctx context.Context, r *Result) (names []string, errs []error) {
	page, _ := j.localPage(ctx) // Without it, no node is known to be running.
	names = []string{here}
	for _, n := range j.conf.Nodes {
		if !j.isHere(ctx, n.Name) && j.whyNotReady(page, n.Name) != "" {
			names = append(names, n.Name)
		}
	}
	r.Changed = len(names) > 1 || j.whyNotReady(page, here) != ""
	rpc.Progress(ctx, "Starting the cluster on all nodes, now and at every boot.")
	return names, parallel.Run(len(names), func(i int) error { return j.launch(ctx, names[i]) })
}

// awaitMembers returns those of some nodes that have joined, and why the others have not. errs are the errors of
// their starts. It also waits for a node with an error, because somebody else may start that. It fails without quorum.
func (j job) awaitMembers(
	ctx context.Context, names []string, errs []error,
) (joined []string, failures []error, err error) {
	var page *statuspage.Page
	err = j.await(ctx, joinLimit+j.conf.Totem.Token, func() (what string, err error) {
		page, err = j.localPage(ctx)
		if err != nil {
			return "", err
		}
		for _, name := range names {
			if why := absence(page, name); why != "" {
				return why, nil
			}
		}
		return "", nil
	})
	if err != nil && !errors.Is(err, errLate) {
		return nil, nil, err
	}
	// await has returned nil or errLate, so the last look has succeeded and has set page.
	for i, name := range names {
		switch {
		case rowOf(page, name).State == "online":
			joined = append(joined, name)
		case errs[i] != nil:
			failures = append(failures, errs[i])
		default:
			failures = append(failures,
				fmt.Errorf(`%s has not joined: "haobox doctor" there shows why`, nameOf(name)))
		}
	}
	if !page.Quorate {
		const thorough = true
		if detailed, err := status.Page(ctx, j.Env, thorough); err == nil && !detailed.Quorate {
			page = detailed // It knows whether the missing nodes are alive.
		}
		return nil, failures, errors.New(absence(page, here))
	}
	return joined, failures, nil
}

// launch has systemd start the cluster on a node, now and at each boot.
func (j job) launch(ctx context.Context, name string) error {
	_, err := Launch.Call(ctx, j.machine(ctx, name), rpc.None{})
	if err != nil && name != here {
		return fmt.Errorf(`start %s from here: %w; if it is up, run "haobox node start" on it`, name, err)
	}
	return err
}

func (j job) localPage(ctx context.Context) (*statuspage.Page, error) {
	const thorough = false
	return status.Page(ctx, j.Env, thorough)
}

// pageOf returns the cluster as another node sees it.
func (j job) pageOf(ctx context.Context, name string) (*statuspage.Page, error) {
	page, err := clusterops.GetHealth.Call(ctx, j.peers().Node(name), clusterops.HealthQuery{Quick: true})
	if err != nil {
		return nil, err
	}
	return &page, nil
}

// rowOf returns a node of a page, or the zero value.
func rowOf(page *statuspage.Page, name string) statuspage.Node {
	for _, n := range page.Nodes {
		if n.Name == name {
			return n
		}
		if n.Local && name == here {
			return n
		}
	}
	return statuspage.Node{}
}

// absence says why a node is not a member with quorum, or returns "".
func absence(page *statuspage.Page, name string) string {
	online := rowOf(page, name).State == "online"
	switch {
	case online && page.Quorate:
		return ""
	case !online && page.Cluster != "": // A page without the name of a cluster says nothing about its members.
		return nameOf(name) + ` has not joined; "haobox doctor" there shows why`
	}
	return problemOf(page, statuspage.KindStaysOut, statuspage.KindEngineDown, statuspage.KindNoQuorum)
}

// problemOf returns the first problem that has one of the kinds, with its remedy. If the page has none, it says that
// the daemons are starting. So the result is never "", and does not tell whether the page has such a problem.
func problemOf(page *statuspage.Page, kinds ...finding.Kind) string {
	for _, kind := range kinds {
		for _, p := range page.Problems {
			if p.Kind == kind {
				return strings.TrimSuffix(p.Text+"; "+p.Remedy, "; ")
			}
		}
	}
	return `the daemons are starting; see "haobox status"`
}

// whyNotReady says why a node is not yet a member that fences and takes services, or returns "". page may be nil.
func (j job) whyNotReady(page *statuspage.Page, name string) string {
	if page == nil {
		return "the state of the cluster is unknown"
	}
	why := absence(page, name)
	if why != "" {
		return why
	}
	row := rowOf(page, name)
	// A page is complete once rgmanager has said which nodes and services there are.
	noRGManager := !page.Complete || slices.ContainsFunc(page.Problems, func(p finding.Finding) bool {
		return p.Kind == statuspage.KindRGManagerDown && p.Object == row.Name
	})
	lacksRGManager := noRGManager && !j.conf.RM.Disabled
	if row.Fencing != string(api.NodeMember) || lacksRGManager {
		return problemOf(page, statuspage.KindNodeUnfenced, statuspage.KindFencedDown, statuspage.KindRGManagerDown)
	}
	return ""
}

// awaitNodes waits until nodes fence and take services.
func (j job) awaitNodes(ctx context.Context, look pageSource, names ...string) error {
	return j.await(ctx, j.limit, func() (what string, _ error) {
		page, _ := look(ctx) // After an error, page is nil, and counts as not ready.
		for i := 0; what == "" && i < len(names); i++ {
			what = j.whyNotReady(page, names[i])
		}
		return what, nil
	})
}

// ifLocked says what awaitServices does if the services are locked, as an interrupted "haobox cluster stop" leaves
// them.
type ifLocked int

const (
	unlockIfLocked ifLocked = iota
	// failIfLocked is for a command with which the user has not asked to start the services.
	failIfLocked
)

// awaitServices waits until all services are running that nobody has stopped on purpose.
func (j job) awaitServices(ctx context.Context, locked ifLocked, r *Result) error {
	if j.conf.RM.Disabled {
		return nil
	}
	var st *api.Status
	err := j.await(ctx, j.limit, func() (what string, err error) {
		st, err = j.Status(ctx)
		ready := err == nil && st.Error == "" && st.Quorate
		switch {
		case !ready:
			return `rgmanager is not ready; see "haobox status"`, nil //nolint:nilerr // It may be starting.
		case st.Locked && locked == failIfLocked:
			return "", errors.New(`the nodes are running, but the services are locked: run "haobox cluster start"`)
		case st.Locked:
			r.Changed = true
			return "the services are locked", j.unlockServices(ctx)
		}
		return awaitedService(st)
	})
	if err != nil {
		return err
	}
	for _, x := range st.Services {
		if x.State == api.ServiceDisabled {
			r.Notes = append(r.Notes, fmt.Sprintf(`%s is disabled: "haobox service start %s" starts it.`,
				status.Short(x.Name), shell.Word(status.Short(x.Name))))
		}
	}
	return nil
}

// unlockServices fails during another operation, because that may be a stop which has just locked them.
func (j job) unlockServices(ctx context.Context) error {
	_, release, err := longop.Lock(ctx, j.Env, "the start of the services")
	if err != nil {
		return err
	}
	defer release()
	rpc.Progress(ctx, "Unlocking the services.")
	_, err = api.LockServices.Call(ctx, j.daemons(), api.Lock{Lock: new(false)})
	return err
}

// awaitedService describes a service that should be running and is not, or returns "". It also returns an error if
// waiting is useless: the cluster has given up on a service, and is not working on any other.
func awaitedService(st *api.Status) (what string, err error) {
	busy := false
	for _, x := range st.Services {
		if isAsWanted(st, x) {
			continue
		}
		v := verify.Check(&x)
		busy = busy || v.Pending()
		what = fmt.Sprintf(`%s is not fully running (%v); "haobox why %s" shows why`,
			status.Short(x.Name), x.State, shell.Word(status.Short(x.Name)))
		if v.State == verify.Unproven || v.State == verify.Unhealthy {
			what = v.String()
		}
		if isGivenUp(st, x) || v.State == verify.Unhealthy {
			err = errors.New(what)
		}
	}
	if busy {
		return what, nil
	}
	return what, err
}

// isAsWanted reports whether a service is running, or is not meant to.
func isAsWanted(st *api.Status, x api.Service) bool {
	switch x.State {
	case api.ServiceStarted:
		return verify.Check(&x).State == verify.Passed
	case api.ServiceDisabled:
		return !x.Failures.Disabled // A person has disabled it, and not the recovery from a failure.
	}
	if x.State != api.ServiceStopped {
		return false
	}
	if x.Wait.For == api.WaitForVacancy { // It is a spare instance of a clone.
		return true
	}
	home := st.Node(x.InstanceOn)
	if home == nil {
		return false
	}
	return !home.Online || home.Standby // An instance does not run without its node.
}

// isGivenUp reports whether a service will not start soon without a person.
func isGivenUp(st *api.Status, x api.Service) bool {
	switch x.Wait.For {
	case api.WaitForRetry, api.WaitForMaintenanceEnd, api.WaitForThaw:
		return true
	case api.WaitForDependency:
		needed := st.Service(x.Wait.On)
		return needed != nil && needed.State == api.ServiceDisabled
	}
	return x.State == api.ServiceFailed || x.Failures.Disabled || x.Flags&api.FlagPartial != 0
}
