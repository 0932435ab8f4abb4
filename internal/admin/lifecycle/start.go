//go:build linux

// This file starts nodes, and waits until they and the services are running.

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/retire"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/parallel"
)

// here stands for this node. Its name may change while it starts, when it takes the members' cluster.conf.
const here = ""

// starter carries out one order that starts something.
type starter struct {
	Cluster
	conf  *config.Config
	order operate.LifecycleOrder
	limit time.Duration
}

// isHere reports whether a name means this node.
func (s *starter) isHere(ctx context.Context, name string) bool {
	host, _ := s.Env.Hostname() // Without it, only cluster.conf counts.
	return name == here || name == localnode.DisplayName(ctx, s.Env, s.conf) ||
		s.conf.Node(name) == nil && name == host
}

// startNode starts the cluster on one node, and waits until that is a member that fences and takes services.
func (s *starter) startNode(ctx context.Context) (r operate.LifecycleResult, err error) {
	name, look := s.order.Node, s.localPage
	if s.isHere(ctx, name) {
		name = here
	} else {
		_, err = operate.FindNode(s.conf, name)
	}
	if err != nil || s.order.Check {
		return r, err
	}
	_, member := retire.Membership(ctx, s.Env)
	if name != here && !member {
		look = func(ctx context.Context) (*health.Page, error) { return s.pageOf(ctx, name) }
	}
	r.Text = "The cluster is running on " + nameOf(name) + "."
	page, err := look(ctx)
	if err == nil && s.lack(page, name) == "" && name != here {
		return r, nil
	}
	r.Changed = err != nil || s.lack(page, name) != ""
	s.Progress("Starting the cluster on " + nameOf(name) + ", now and at each boot.")
	err = s.launch(ctx, name)
	if err != nil {
		return r, err
	}
	err = s.await(ctx, joinLimit+s.conf.Totem.Token, func() (string, error) {
		page, err := look(ctx)
		if err != nil {
			return err.Error(), nil //nolint:nilerr // It may be starting.
		}
		return absence(page, name), nil
	})
	if err == nil {
		err = s.awaitNodes(ctx, look, name)
	}
	if err != nil {
		return r, fmt.Errorf("the cluster was started on %s, but %w", nameOf(name), err)
	}
	return r, nil
}

func nameOf(node string) string {
	if node == here {
		return "this node"
	}
	return node
}

// startAll starts the cluster on all nodes, and waits until the services are running.
func (s *starter) startAll(ctx context.Context) (r operate.LifecycleResult, err error) {
	if s.order.Check {
		return r, nil
	}
	page, _ := s.localPage(ctx) // Without it, no node is known to be running.
	names := []string{here}
	for _, n := range s.conf.Nodes {
		if !s.isHere(ctx, n.Name) && s.lack(page, n.Name) != "" {
			names = append(names, n.Name)
		}
	}
	r.Changed = len(names) > 1 || s.lack(page, here) != ""
	s.Progress("Starting the cluster on all nodes, now and at each boot.")
	errs := parallel.Run(len(names), func(i int) error { return s.launch(ctx, names[i]) })
	if errs[0] != nil {
		return r, errors.Join(errs...)
	}
	joined, left, err := s.awaitMembers(ctx, names, errs)
	if err == nil {
		err = s.awaitNodes(ctx, s.localPage, joined...)
	}
	if err == nil {
		err = s.awaitServices(ctx, &r)
	}
	r.Text = "The cluster and its services are running."
	return r, errors.Join(append(left, err)...)
}

// awaitMembers returns those of some nodes that have joined, and why the others have not. errs are the errors of
// their starts: somebody else may have started such a node. It fails without quorum.
func (s *starter) awaitMembers(
	ctx context.Context, names []string, errs []error,
) (joined []string, left []error, err error) {
	var page *health.Page
	err = s.await(ctx, joinLimit+s.conf.Totem.Token, func() (what string, err error) {
		page, err = s.localPage(ctx)
		for i := 0; err == nil && what == "" && i < len(names); i++ {
			what = absence(page, names[i])
		}
		return what, err
	})
	if err != nil && !errors.Is(err, errLate) {
		return nil, nil, err
	}
	for i, name := range names {
		switch {
		case rowOf(page, name).State == "online":
			joined = append(joined, name)
		case errs[i] != nil:
			left = append(left, errs[i])
		default:
			left = append(left, fmt.Errorf(`%s has not joined: "haobox doctor" there tells why`, nameOf(name)))
		}
	}
	if !page.Quorate {
		return nil, left, errors.New(absence(page, here))
	}
	return joined, left, nil
}

// launch has systemd start the cluster on a node, now and at each boot. Another node is asked through its ricci.
func (s *starter) launch(ctx context.Context, name string) error {
	if name == here {
		return s.launchHere(ctx)
	}
	err := s.withRicci(ctx, name, func(session *client.Session) error {
		_, err := session.Call("start_node", ricci.Bool("enable_services", true))
		return err
	})
	if err != nil {
		return fmt.Errorf(`start %s from here: %w; if it is up, run "haobox node start" on it`, name, err)
	}
	return nil
}

func (s *starter) launchHere(ctx context.Context) error {
	domain, noDomain := s.daemons().FenceDomain(ctx)
	err := setup.Machine{Node: s.Node}.Launch(ctx)
	if err != nil {
		return fmt.Errorf(`%w; "haobox doctor" and "journalctl -u haobox-config -u corosync" tell why`, err)
	}
	if noDomain == nil && !domain.Joined { // fenced was running already, and may have been told to leave.
		_ = s.daemons().JoinFenceDomain(ctx) // The wait for this node decides.
	}
	return nil
}

func (s *starter) withRicci(ctx context.Context, name string, f func(*client.Session) error) error {
	session, err := (&client.Dialer{Env: s.Env, Cluster: s.conf.Name}).OpenNode(ctx, s.conf.Node(name))
	if err != nil {
		return err
	}
	defer session.Close()
	return f(session)
}

func (s *starter) localPage(ctx context.Context) (*health.Page, error) {
	return status.Page(ctx, s.Env, false)
}

// pageOf returns the cluster as another node sees it.
func (s *starter) pageOf(ctx context.Context, name string) (page *health.Page, err error) {
	err = s.withRicci(ctx, name, func(session *client.Session) error {
		page, err = client.CallPage.Over(session, struct{}{})
		return err
	})
	if err == nil && page == nil {
		err = errors.New(name + " sends no status")
	}
	return page, err
}

// rowOf returns a node of a page, or the zero value.
func rowOf(page *health.Page, name string) health.Node {
	for _, n := range page.Nodes {
		if n.Name == name || n.Local && name == here {
			return n
		}
	}
	return health.Node{}
}

// absence says why a node is not a member with quorum, or returns "".
func absence(page *health.Page, name string) string {
	online := rowOf(page, name).State == "online"
	switch {
	case online && page.Quorate:
		return ""
	case !online && page.Cluster != "":
		return nameOf(name) + ` has not joined; "haobox doctor" there tells why`
	}
	return problemOf(page, health.KindEngineDown, health.KindNoQuorum)
}

// problemOf returns the first problem that has one of the kinds, with its remedy.
func problemOf(page *health.Page, kinds ...api.ProblemKind) string {
	for _, kind := range kinds {
		for _, p := range page.Problems {
			if p.Kind == kind {
				return strings.TrimSuffix(p.Text+"; "+p.Remedy, "; ")
			}
		}
	}
	return `the daemons are starting; see "haobox status"`
}

// lack says why a node is not a member that fences and takes services, or returns "". page may be nil.
func (s *starter) lack(page *health.Page, name string) string {
	if page == nil {
		return "the state of the cluster is unknown"
	}
	why := absence(page, name)
	if why != "" {
		return why
	}
	row := rowOf(page, name)
	noRGManager := !page.Complete || slices.ContainsFunc(page.Problems, func(p api.Problem) bool {
		return p.Kind == health.KindRGManagerDown && p.Object == row.Name
	})
	if row.Fencing != string(api.NodeMember) || noRGManager && !s.conf.RM.Disabled {
		return problemOf(page, health.KindNodeUnfenced, health.KindFencedDown, health.KindRGManagerDown)
	}
	return ""
}

// awaitNodes waits until nodes fence and take services.
func (s *starter) awaitNodes(
	ctx context.Context, look func(context.Context) (*health.Page, error), names ...string,
) error {
	return s.await(ctx, s.limit, func() (what string, _ error) {
		page, _ := look(ctx) // lack takes nil.
		for i := 0; what == "" && i < len(names); i++ {
			what = s.lack(page, names[i])
		}
		return what, nil
	})
}

// awaitServices waits until all services are running that nobody has stopped on purpose. It ends a lock, which an
// interrupted "haobox stop" leaves behind.
func (s *starter) awaitServices(ctx context.Context, r *operate.LifecycleResult) error {
	if s.conf.RM.Disabled {
		return nil
	}
	var st *api.Status
	err := s.await(ctx, s.limit, func() (what string, err error) {
		st, err = s.Status(ctx)
		switch {
		case err != nil || st.Error != "" || !st.Quorate:
			return `rgmanager is not ready; see "haobox status"`, nil //nolint:nilerr // It may be starting.
		case st.Locked:
			r.Changed = true
			s.Progress("Unlocking the services.")
			_, err = s.daemons().Lock(ctx, api.Lock{Lock: new(false)})
			return "the services are locked", err
		}
		return awaitedService(st)
	})
	if err != nil {
		return err
	}
	for _, x := range st.Services {
		if x.State == api.ServiceDisabled {
			r.Notes = append(r.Notes, fmt.Sprintf(`%s is disabled: "haobox service start %[1]s" starts it.`,
				status.Short(x.Name)))
		}
	}
	return nil
}

// awaitedService describes a service that should be running and is not, or returns "". That is an error instead if
// the cluster has given up on a service, and works on no other.
func awaitedService(st *api.Status) (what string, err error) {
	busy := false
	for _, x := range st.Services {
		if isAsWanted(st, x) {
			continue
		}
		busy = busy || x.Awaited() != ""
		what = fmt.Sprintf(`%s is not fully running (%v); "haobox why %[1]s" tells why`, status.Short(x.Name), x.State)
		if how := cmp.Or(x.Unhealthy(), x.Unproven()); how != "" {
			what = status.Short(x.Name) + " " + how
		}
		if isGivenUp(st, x) || x.Unhealthy() != "" {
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
		return x.Awaited() == "" && x.Unhealthy() == "" && x.Flags&api.FlagPartial == 0
	case api.ServiceDisabled:
		return !x.Failures.Disabled
	}
	home := st.Node(x.CopyOn)
	return x.State == api.ServiceStopped &&
		(x.Wait.For == api.WaitForVacancy || home != nil && (!home.Online || home.Standby))
}

// isGivenUp reports whether a service will not start soon without a person.
func isGivenUp(st *api.Status, x api.Service) bool {
	switch x.Wait.For {
	case api.WaitForRetry, api.WaitForArming, api.WaitForThaw:
		return true
	case api.WaitForDependency:
		needed := st.Service(x.Wait.On)
		return needed != nil && needed.State == api.ServiceDisabled
	}
	return x.State == api.ServiceFailed || x.Failures.Disabled || x.Flags&api.FlagPartial != 0
}

// idOf returns the id of a node of cluster.conf.
func (s *starter) idOf(name string) cluster.NodeID { return cluster.NodeID(s.conf.Node(name).ID) }
