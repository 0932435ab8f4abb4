//go:build linux

// This file runs on the node that leads a change of the configuration. When the change puts a running application
// under the cluster's control, its files may have to be copied to a shared disk. Plan asks all nodes and decides, Copy
// copies, Place makes the service start where the application was, and End cleans up.
//
// The copying node keeps a record with the digest of each copy until the change has succeeded. After a rollback, that
// record lets the next attempt recognize the copy on the disk as ours.

package appdata

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// Handover is what one change does about the applications that it takes over. It implements configapply.Handover.
type Handover struct {
	// Problems are reasons to refuse the change. Warnings are only shown.
	Problems, Warnings []string

	peers    peer.Client
	choice   confchange.DataChoice
	services []plannedService
}

// plannedService has what the nodes have said about a service, and what the change does about its data. From plan come
// node, which is where the application was running or "", and copies, which are the folders to copy there.
type plannedService struct {
	facts
	plan
	// before is the footprint of the application on node, and observer takes the later ones.
	before   verify.Footprint
	observer Observer
}

// peersOf returns the client for the calls to all nodes. It serves those to this node in this process.
func peersOf(env platform.Env, conf *config.Config) peer.Client {
	n := Node{Env: env}
	return peer.Client{Env: env, Conf: conf, Local: rpc.Table{
		Survey.Handle(n.Survey), Inspect.Handle(n.Inspect), Copy.Handle(n.Copy), Record.Handle(n.Record),
		Idle.Handle(n.Idle), CheckHeir.Handle(n.CheckHeir), Fetch.Handle(n.Fetch), Install.Handle(n.Install),
		DropCopies.Handle(n.DropCopies), SwitchUnits.Handle(n.SwitchUnits),
	}}
}

// Plan looks at the nodes and the disks. It changes nothing.
func Plan(ctx context.Context, env platform.Env, c configapply.Candidate) *Handover {
	services, warnings := handedOver(c.Old, c.New)
	h := &Handover{Warnings: warnings, peers: peersOf(env, c.Old), choice: c.Data}
	for _, s := range services {
		f, err := h.survey(ctx, s)
		if err != nil && c.Data.From != confchange.FromDisk { // With FromDisk, nothing is copied.
			h.Problems = append(h.Problems, err.Error()+"; fix that, or add --data-from disk to use the disk as it is")
			continue
		}
		if f.doubt != nil && s.Mounts != nil {
			h.Warnings = append(h.Warnings, fmt.Sprintf("cannot tell which files %s hides: %v", s.name, f.doubt))
		}
		p := f.decide(func(node string, m Mount) (Disk, error) { return Inspect.Call(ctx, h.peers.Node(node), m) })
		h.Problems = append(h.Problems, p.problems...)
		h.Warnings = append(h.Warnings, p.warnings...)
		if p.problems == nil {
			planned := plannedService{facts: f, plan: p}
			h.noteServer(ctx, c.New, &planned)
			h.services = append(h.services, planned)
		}
	}
	return h
}

// survey asks all nodes about a service. It fails if a node has answered that it could not examine a mount point. A
// node that cannot be reached only sets f.doubt, which says why some node may be using the disks unseen. The facts are
// valid even with an error.
func (h *Handover) survey(ctx context.Context, s service) (f facts, err error) {
	f = facts{service: s, choice: h.choice}
	f.local, f.doubt = localnode.LocalName(ctx, h.peers.Env, h.peers.Conf)
	for _, r := range peer.CallMembers(ctx, h.peers, h.allNodes(), Survey, s.SurveyRequest) {
		switch {
		case r.Err == nil:
			r.Out.Node = r.Node
			f.reports = append(f.reports, r.Out)
		case errors.Is(r.Err, cluster.ErrNotMember):
			f.absent = append(f.absent, r.Node)
		default:
			f.doubt = fmt.Errorf("ask %s about the data of %s: %w", r.Node, s.name, r.Err)
		}
		answeredWithError := rpc.CodeOf(r.Err) == rpc.Failed
		if answeredWithError && s.Mounts != nil {
			err = f.doubt // The default case above has just set it.
		}
	}
	if f.absent != nil && f.doubt == nil {
		f.doubt = h.checkFenced(ctx)
	}
	return f, err
}

func (h *Handover) allNodes() (names []string) {
	for _, n := range h.peers.Conf.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// checkFenced fails while a lost node may still be writing. fenced may not have noticed yet that those in absent are
// gone.
func (h *Handover) checkFenced(ctx context.Context, absent ...cluster.NodeID) error {
	domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(h.peers.Env.FS))
	if err != nil {
		return err
	}
	unnoticed := func(id cluster.NodeID) bool { return slices.Contains(domain.Members, id) }
	if len(domain.Victims) > 0 || slices.ContainsFunc(absent, unnoticed) {
		return errors.New("a lost node has not been fenced yet")
	}
	return nil
}

// Offers describes the copies that need the user's consent.
func (h *Handover) Offers() (lines []string) {
	for _, s := range h.services {
		lines = append(lines, s.offers...)
	}
	return lines
}

// Copies reports whether there is anything to copy.
func (h *Handover) Copies() bool {
	return slices.ContainsFunc(h.services, func(s plannedService) bool { return s.copies != nil })
}

// Copy makes and verifies the copies, and says what it has done. The applications must be stopped.
func (h *Handover) Copy(ctx context.Context, progress func(string)) (notes []string, err error) {
	for _, s := range h.services {
		done, err := h.copyService(ctx, s, progress)
		notes = append(notes, done...)
		if err != nil {
			return notes, err
		}
	}
	return notes, nil
}

func (h *Handover) copyService(
	ctx context.Context, s plannedService, progress func(string),
) (notes []string, err error) {
	var hold *Hold
	if slices.ContainsFunc(s.copies, func(r CopyRequest) bool { return r.Extends }) {
		hold = &Hold{Service: s.id, Frozen: true, Leader: s.local}
		lasting := context.WithoutCancel(ctx)
		if err := request(lasting, h.peers.Env, s.id, "freeze"); err != nil {
			return nil, fmt.Errorf("keep %s stopped during the copy: %w", s.name, err)
		}
		defer func() { err = errors.Join(err, Thaw(lasting, h.peers.Env, h.peers.Conf, s.id)) }()
	}
	for _, r := range s.copies {
		var done []string
		r.Hold = hold
		err := h.checkFree(ctx, s, r.Mount)
		if err == nil {
			done, err = Copy.Run(ctx, h.peers.Node(s.node), r, rpc.Dialog{Progress: progress})
		}
		notes = append(notes, done...)
		if err != nil {
			return notes, fmt.Errorf("copy %s on %s to %s: %w; the original files are unchanged, "+
				"and you can repeat the command", r.Dir, s.node, r.Source(), err)
		}
	}
	return notes, nil
}

// checkFree asks the nodes again whether a disk may be mounted. s is a copy, so the narrower request stays local.
func (h *Handover) checkFree(ctx context.Context, s plannedService, m Mount) error {
	s.SurveyRequest = SurveyRequest{Mounts: []Mount{m}, OnlyDisks: true}
	f, err := h.survey(ctx, s.service)
	if err != nil {
		return err
	}
	return f.obstacle(m, s.node)
}

// Place tells rgmanager where the new services should start.
func (h *Handover) Place(ctx context.Context) { h.markFirstNodes(ctx, setMark) }

// These are the values for the parameter on of markFirstNodes.
const setMark, clearMark = true, false

// markFirstNodes sets or clears the node attribute that makes each new service start on the node that had its data.
func (h *Handover) markFirstNodes(ctx context.Context, on bool) {
	for _, s := range h.services {
		if s.node == "" || !s.isNew {
			continue
		}
		a := api.Attribute{Node: s.node, Name: api.FirstStartAttribute(s.id), Value: "1", Lifetime: api.UntilReboot}
		// After a failure, the service merely starts on another node.
		_, _ = api.ChangeAttribute.Call(ctx, api.NewClient(h.peers.Env.FS),
			api.SetAttribute{Attribute: a, Delete: !on})
	}
}

// End is called when the change is over, whatever its outcome. It updates the records of the copies, and returns
// warnings about them. A failed update is safe: a disk that differs from its record counts as one with data.
func (h *Handover) End(ctx context.Context, o confchange.Outcome) (warnings []string) {
	h.markFirstNodes(ctx, clearMark)
	for _, s := range h.services {
		if o.RolledBack {
			warnings = append(warnings, h.abandon(ctx, s)...)
		} else if o.Activated {
			h.keep(ctx, s)
		}
	}
	return warnings
}

// abandon follows a rollback. It records the copies as the failed service has left them.
func (h *Handover) abandon(ctx context.Context, s plannedService) (warnings []string) {
	for _, r := range s.copies {
		if r.OnlySplit {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("%s has its original files again; anything that clients have written "+
			"since the copy is only on %s; to keep using that, repeat the command with --data-from disk",
			r.Dir, r.Source()))
		if h.checkFree(ctx, s, r.Mount) != nil {
			continue
		}
		if disk, err := Inspect.Call(ctx, h.peers.Node(s.node), r.Mount); err == nil {
			record := RecordRequest{Dir: r.Dir, Digest: disk.Digest, Used: true}
			_, _ = Record.Call(ctx, h.peers.Node(s.node), record) // End says why a failure is safe.
		}
	}
	return warnings
}

// keep removes the records of copies, because the disks have the real data from now on.
func (h *Handover) keep(ctx context.Context, s plannedService) {
	for _, m := range s.Mounts {
		// A record may be on the node of this change's copy, or left over on another from an earlier attempt.
		recorded := func(r Report) bool { return r.Node == s.node || r.Folders[m.Dir].Abandoned != "" }
		for _, r := range s.where(recorded) {
			// A request without a digest removes the record. End says why a failure is safe.
			_, _ = Record.Call(ctx, h.peers.Node(r.Node), RecordRequest{Dir: m.Dir})
		}
	}
}

// LocalState returns a warning for each folder outside the shared disks that a service is writing to on a node, and
// one if it does not listen on its address.
func LocalState(ctx context.Context, env platform.Env, conf *config.Config, id, node string) []string {
	set := conf.Set(resource.Builtin())
	top := set.ByID(id)
	if top == nil || conf.Node(node) == nil {
		return nil
	}
	s := describeService(set, rivals.Claims(set, ""), top)
	if s.Units == nil {
		return nil
	}
	report, _ := Survey.Call(ctx, peersOf(env, conf).Node(node), s.SurveyRequest) // It is only advice.
	return s.serverWarnings(report)
}
