// This file replaces the data of a standby with the primary's. A database is two services: the clone runs a server (an
// "instance") on each node, and the role promotes one of them to the primary.
//
// The command copies nothing itself. It sets a node attribute, the "request". The instance's resource agent then makes
// the copy, and rgmanager removes the attribute when the data has been replaced.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// RebuildWait is how long a rebuild may take: the timeout of the action follow of the agent postgres.
	RebuildWait = 24 * time.Hour
	// rebuildReport is the time between two lines of progress. Our choice.
	rebuildReport = 10 * time.Second
	// takeBackLimit is how long it may take to withdraw the request after a failure. Our choice.
	takeBackLimit = 10 * time.Second
)

// replicated is a service that promotes a resource of the type postgres.
type replicated struct {
	// role and clone are the full names of the two services.
	role, clone string
	// server is the resource postgres of the clone in cluster.conf.
	server *xmldoc.Element
}

// findReplicated finds a database by the name of either of its services.
func findReplicated(ctx context.Context, o service.Operator, name string) (replicated, error) {
	_, s, err := o.ServiceStatus(ctx, name)
	if err != nil {
		return replicated{}, err
	}
	doc, err := o.Cluster.Config(ctx)
	if err != nil {
		return replicated{}, err
	}
	for _, role := range service.Definitions(doc) {
		for _, clone := range role.Promoted() {
			servers := clone.Uses("postgres")
			named := role.ID() == s.Name || clone.ID() == s.Name
			if named && len(servers) == 1 {
				return replicated{role.ID(), clone.ID(), clone.Resolve(servers[0])}, nil
			}
		}
	}
	return replicated{}, fmt.Errorf(`%s is not a replicated PostgreSQL service; see "haobox service list"`,
		service.ShortName(s.Name))
}

// rebuilding is the rebuild of one standby.
type rebuilding struct {
	service.Operator
	replicated
	node string
	// deleteOld says that the old data are deleted before the copy, instead of being kept.
	deleteOld bool
}

// id returns the name of the instance that is being rebuilt.
func (r rebuilding) id() string { return resource.InstanceName(r.clone, r.node) }

// PostgresRebuild asks for confirmation, and has the data of a standby replaced. It returns when that standby streams
// from the primary.
func (h Handlers) PostgresRebuild(ctx context.Context, in RebuildRequest) (service.Result, error) {
	o := h.operator(ctx, clusterops.Waiting{})
	o.Wait = in.Limit(ctx, h.Node, RebuildWait)
	db, err := findReplicated(ctx, o, in.Service)
	if err != nil {
		return service.Result{}, err
	}
	r := rebuilding{Operator: o, replicated: db, node: in.Node, deleteOld: in.DeleteOld}
	st, role, err := r.examine(ctx)
	if err == nil {
		err = checkHost(ctx, o, st, db.clone, in.Node)
	}
	if err == nil {
		err = o.Confirm(r.question(st, role))
	}
	if err == nil {
		err = r.run(ctx)
	}
	if err != nil {
		return service.Result{}, err
	}
	return o.ProveRunning(ctx, r.id(), service.AnyNode, service.DidChange)
}

// examine returns the status of the cluster and of the role, or why the instance cannot be rebuilt now. Without an
// error, the status has the instance, and the role has an owner and a Replication.
func (r rebuilding) examine(ctx context.Context) (*api.Status, *api.Service, error) {
	st, role, err := r.LookToAct(ctx, r.role, service.WithStart)
	if err != nil {
		return nil, nil, err
	}
	name, own, n := service.ShortName(r.role), st.Service(r.id()), st.Node(r.node)
	switch {
	case own == nil:
		err = fmt.Errorf(`%s has no instance on '%s'; "haobox service show %s" lists them`,
			service.ShortName(r.clone), r.node, shell.Word(service.ShortName(r.clone)))
	case !runsServices(n):
		err = fmt.Errorf(`%s cannot run services now; "haobox status" says why`, r.node)
	case role.OwnerName == r.node:
		err = fmt.Errorf(`%s is the primary of %s, and only a standby can be rebuilt; `+
			`run "haobox service move %s" first`, r.node, name, shell.Word(name))
	case role.Owner == 0 || role.Replication == nil:
		err = fmt.Errorf(`%s has no primary to copy the data from; see "haobox why %s"`, name, shell.Word(name))
	default:
		// LookToAct has checked only the role. The instance may be frozen too.
		err = service.Hindrance(st, own, service.WithStart)
	}
	return st, role, err
}

// runsServices reports whether a node is a member with a working rgmanager. n may be nil.
func runsServices(n *api.Node) bool { return n != nil && n.Online && n.RGManager }

// question says what a rebuild replaces, and what that means for the clients.
func (r rebuilding) question(st *api.Status, role *api.Service) string {
	own, data := st.Service(r.id()), r.server.Get("data")
	now := "is " + own.State.String()
	switch {
	case service.Streams(role, r.node):
		now = "is streaming from " + role.OwnerName
	case own.State != api.ServiceStarted && own.Reason != "":
		now += ": " + own.Reason
	}
	kept := "The old files"
	if r.deleteOld {
		kept = "The old tables and WAL are deleted first, which cannot be undone. Only settings and logs"
	}
	text := fmt.Sprintf("%s %s.\nThis replaces %s on %s with a copy of the data of %s. %s are kept in "+
		"%[3]s.old-TIME.\n", service.ShortName(r.id()), now, data, r.node, role.OwnerName, kept)
	// A remote standby never becomes the synchronous one.
	takesOver := func(f resource.Follower) bool { return f.Node != r.node && !role.Replication.On(f.Node).Remote }
	if role.Replication.SyncStandby == r.node && !slices.ContainsFunc(role.Replication.Followers, takesOver) {
		effect := "cannot fail over"
		if r.server.Get("min_copies") == "2" { // Each commit must then reach a standby, too.
			effect += ", and its commits wait"
		}
		text += fmt.Sprintf("Warning: %s is the only synchronous standby. Until it is rebuilt, %s %s.\n", r.node,
			service.ShortName(r.role), effect)
	}
	return text + "Rebuild it?"
}

// run sets the request, and waits until the standby streams. If the copy fails, it withdraws the request.
func (r rebuilding) run(ctx context.Context) error {
	_, _, err := r.examine(ctx) // The cluster may have changed since the question was put together.
	if err != nil {
		return err
	}
	const place, withdraw = true, false
	err = r.setRequest(ctx, place)
	if err == nil {
		err = r.awaitData(ctx)
	}
	if err == nil {
		return r.awaitStream(ctx)
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackLimit)
	defer cancel()
	if stays := r.setRequest(limited, withdraw); stays != nil {
		return fmt.Errorf("rebuild %s: %w; the request remains pending until %s boots: %w",
			service.ShortName(r.id()), err, r.node, stays)
	}
	if r.deleteOld {
		return fmt.Errorf("rebuild %s: %w; the request is withdrawn, but the old data may be gone",
			service.ShortName(r.id()), err)
	}
	return fmt.Errorf("rebuild %s: %w; the request is withdrawn, and no data is deleted",
		service.ShortName(r.id()), err)
}

// setRequest sets the node attribute that asks for the rebuild, or removes it.
func (r rebuilding) setRequest(ctx context.Context, on bool) error {
	value := "1"
	if r.deleteOld {
		value = resource.RebuildDeletingOld
	}
	a, err := api.ChangeAttribute.Call(ctx, r.Daemons(), api.SetAttribute{Delete: !on, Attribute: api.Attribute{
		Node: r.node, Name: resource.RebuildAttribute(r.clone), Value: value, Lifetime: api.UntilReboot,
	}})
	if err == nil && a.Code != api.ResultOK {
		err = fmt.Errorf("rgmanager reports: %s", cmp.Or(a.Reason, a.Text))
	}
	return err
}

// requested reports whether the request is still there. rgmanager removes it when the data are replaced.
func (r rebuilding) requested(ctx context.Context) (bool, error) {
	all, err := api.GetAttributes.Call(ctx, r.Daemons())
	return slices.ContainsFunc(all, func(a api.Attribute) bool {
		return a.Node == r.node && a.Name == resource.RebuildAttribute(r.clone)
	}), err
}

// awaitData starts the instance if need be, and waits until its data are replaced.
func (r rebuilding) awaitData(ctx context.Context) error {
	// One further start is allowed, because an action that began before the request may still fail on the old data.
	const maxStarts = 2
	starts := 0
	seenCopying := false
	var nextReport time.Duration
	for spent := range r.Poll(ctx) {
		pending, err := r.requested(ctx)
		if err != nil {
			return err
		}
		// The request also vanishes when its node leaves. That must not count as success, and examine fails then.
		st, role, err := r.examine(ctx)
		if err != nil || !pending {
			return err
		}
		own := st.Service(r.id())
		down := own.State != api.ServiceStarted && own.Busy() == ""
		// The instance is started only during the first rebuildReport of the wait, or if no round has reported the
		// copy yet. A later stop means that the copy itself has failed, and a new start would repeat it.
		early := spent < rebuildReport || !seenCopying
		mayStart := starts < maxStarts && early
		switch {
		case down && mayStart:
			starts++
			// If the instance goes down again, the next round sees that, and starts it or reports the reason.
			if _, err := r.Start(ctx, r.id(), ""); err != nil && !errors.As(err, new(*service.DownError)) {
				return err
			}
		case down:
			return errors.New(cmp.Or(own.Reason, own.Wait.Text, "the instance was stopped"))
		case spent >= r.Wait:
			return fmt.Errorf("it has not finished after %v; use a longer --wait", phrase.Duration(r.Wait))
		case spent >= nextReport:
			r.Progress(fmt.Sprintf("copying the data of %s to %s (%v so far)",
				role.OwnerName, r.node, phrase.Duration(spent.Round(time.Second))))
			seenCopying, nextReport = true, spent+rebuildReport
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return r.TimedOut(r.id(), "is being rebuilt")
}

// awaitStream waits until the instance streams from the primary, and some standby is the synchronous one, so that a
// failover is possible. A remote standby never becomes synchronous, so for it streaming is enough.
func (r rebuilding) awaitStream(ctx context.Context) error {
	r.Progress("the data on " + r.node + " has been replaced; waiting until it has caught up")
	for range r.Poll(ctx) {
		st, role, err := r.examine(ctx)
		if err != nil {
			return err
		}
		own, data := st.Service(r.id()), role.Replication
		if own.State != api.ServiceStarted && own.Busy() == "" {
			return service.NotRunning(own, own.Reason)
		}
		if !service.Streams(role, r.node) {
			continue
		}
		if data.SyncStandby != "" || data.On(r.node).Remote {
			return nil
		}
	}
	if ctx.Err() != nil {
		return r.GaveUp(ctx, r.id(), "is catching up")
	}
	return r.TimedOut(r.id(), "is not streaming yet")
}

// checkHost returns an error if a service could not start on a node. It is for commands that replace data first, for
// which rgmanager's refusal of the start would come too late.
func checkHost(ctx context.Context, o service.Operator, st *api.Status, id, name string) error {
	switch n := st.Node(name); {
	case !runsServices(n):
		return fmt.Errorf(`%s cannot run services now; "haobox status" says why`, name)
	case n.Standby:
		return fmt.Errorf(`%s is on standby; run "haobox node standby --off %[1]s" first`, name)
	}
	doc, err := o.Cluster.Config(ctx)
	if err != nil {
		return err
	}
	d, err := service.Find(doc, id)
	if err != nil {
		return err
	}
	info := d.Info()
	if info.Only && !slices.ContainsFunc(info.Prefers, func(p string) bool { return strings.EqualFold(p, name) }) {
		return fmt.Errorf(`%s may run only on %s; "haobox service set %s --prefer" changes that`,
			info.Name, strings.Join(info.Prefers, ", "), shell.Word(info.Name))
	}
	return nil
}
