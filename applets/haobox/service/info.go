// This file answers the requests to list and show services, by joining cluster.conf with the state of the cluster.

package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/availability"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Info is the definition of a service, and its state. It has no secrets.
type Info struct {
	Name string `json:"name"`
	// State is that of clustat. It is "unknown" for a service that rgmanager does not have.
	State string `json:"state"`
	// Node is where the service runs.
	Node  string    `json:"node,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Flags are "frozen" and "partial".
	Flags []string `json:"flags,omitempty"`
	// Note says why the service has failed, or what it waits for.
	Note string `json:"note,omitempty"`
	// Instances are set for a clone, and Failover for a started one with <promote>.
	Instances []statuspage.Instance `json:"copies,omitempty"`
	Failover  *statuspage.Failover  `json:"failover,omitempty"`
	// Health says whether it serves, and on which ports.
	Health api.ServiceHealth `json:"health,omitzero"`
	// Disks says how full its file systems are, while it runs.
	Disks []api.ServiceDisk `json:"disks,omitempty"`
	// Availability covers the last 30 days. Only Show sets it.
	Availability *availability.Report `json:"availability,omitempty"`

	// HealthCheck has the attributes of its <healthcheck>.
	HealthCheck map[string]string `json:"healthcheck,omitempty"`

	Recovery string `json:"recovery"`
	// Prefers are the nodes of its failover domain, the best first.
	Prefers []string `json:"prefers,omitempty"`
	// Only says that no other node may run it, and Stays that it does not go back to a better node.
	Only  bool `json:"only,omitempty"`
	Stays bool `json:"stays,omitempty"`
	// DependsOn are the services that must run first. DependMode says what it does when one of them stops.
	DependsOn  []string `json:"depends_on,omitempty"`
	DependMode string   `json:"depend_mode,omitempty"`
	// NeededBy are the services that depend on it. Only Show sets it.
	NeededBy []string `json:"needed_by,omitempty"`
	// Attributes are those of the service itself, as cluster.conf has them.
	Attributes map[string]string `json:"attributes"`
	Resources  []Resource        `json:"resources"`
}

// Withhold implements api.OutputHolder. It removes the output of the health check, unless the reader may see it.
func (s *Info) Withhold(may api.Reader) {
	// Name lacks only the prefix "service:", so FullName need not look up which names exist.
	fullName := config.FullName(s.Name, func(string) bool { return true })
	if !may(fullName) {
		s.Health.Output = ""
	}
}

// Infos describes several services.
type Infos []Info

// Withhold implements api.OutputHolder.
func (all Infos) Withhold(may api.Reader) {
	for i := range all {
		all[i].Withhold(may)
	}
}

// Resource is a part of a service.
type Resource struct {
	Type string `json:"type"`
	Name string `json:"name"`
	// Summary is its address, mount point, volume group, unit or file, or else its name.
	Summary string `json:"summary"`
	// Depth is 0 for a resource right below the service. A deeper one depends on the last one above it.
	Depth      int               `json:"depth,omitempty"`
	Attributes map[string]string `json:"attributes"`
}

// Info describes a service as cluster.conf defines it, without its state.
func (d Definition) Info() Info { return d.infoIn(resource.Outline(d.doc.Root)) }

// infoIn is like info, for a caller that has already loaded the document's services and failover domains into set.
func (d Definition) infoIn(set *resource.Set) Info {
	top := set.At(d.elem)
	info := Info{
		Name: ShortName(d.ID()), Recovery: string(top.Service().Recovery), Attributes: attributes(d.Resolve(d.elem)),
		Resources: []Resource{},
	}
	if e := d.elem.Child(resource.HealthCheckElement); e != nil {
		info.HealthCheck = attributes(e)
	}
	if domain := set.DomainOf(top); domain != nil {
		info.Prefers, info.Only, info.Stays = preferred(domain), domain.Restricted, domain.NoFailback
	}
	for _, id := range set.Relations(top).Depend {
		info.DependsOn = append(info.DependsOn, ShortName(id))
		info.DependMode = string(top.Service().DependMode)
	}
	// uses lists parents before their children. With -1 for the service, the resources right below it get 0.
	depths := map[*xmldoc.Element]int{d.elem: -1}
	for _, use := range d.Uses() {
		e := d.Resolve(use) // For a reference, this is the shared resource.
		depths[use] = depths[use.Parent] + 1
		info.Resources = append(info.Resources, Resource{
			Type: use.Name, Name: nameOf(use), Summary: cmp.Or(keyOf(e), nameOf(use)), Depth: depths[use],
			Attributes: attributes(e),
		})
	}
	return info
}

// infoWith is like infoIn, and adds the state that the service has in st.
func (d Definition) infoWith(set *resource.Set, st *api.Status) Info {
	info := d.infoIn(set)
	s := st.Summary(d.ID())
	if s == nil {
		info.State, info.Note = "unknown", cmp.Or(st.Error, `rgmanager does not know it; see "haobox status"`)
		return info
	}
	info.State, info.Node, info.Since, info.Flags = s.State.String(), s.OwnerName, s.Transition, s.Flags.Names()
	info.Note, info.Health = cmp.Or(s.Reason, s.Wait.Text), s.Health
	info.Disks = s.Disks
	info.Instances = statuspage.InstancesOf(st, d.ID())
	if info.Instances == nil {
		info.Failover = statuspage.FailoverOf(st, s)
	}
	return info
}

// read returns the configuration and the state of the cluster, also without quorum.
func (h Handlers) read(ctx context.Context) (*xmldoc.Document, *api.Status, error) {
	st, err := h.Node.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	doc, err := h.Node.Config(ctx)
	return doc, st, err
}

// List describes all services, in the order of the configuration.
func (h Handlers) List(ctx context.Context, _ rpc.None) (Infos, error) {
	doc, st, err := h.read(ctx)
	if err != nil {
		return nil, err
	}
	all, set := []Info{}, resource.Outline(doc.Root)
	for _, d := range Definitions(doc) {
		all = append(all, d.infoWith(set, st))
	}
	return all, nil
}

// readOne is read for one service. The name of an instance stands for its clone.
func (h Handlers) readOne(ctx context.Context, name string) (Definition, *api.Status, error) {
	doc, st, err := h.read(ctx)
	if err != nil {
		return Definition{}, nil, err
	}
	known := st.Service(st.FullName(name))
	if known != nil {
		name = known.ConfiguredName()
	}
	d, err := Find(doc, name)
	return d, st, err
}

// Show describes one service.
func (h Handlers) Show(ctx context.Context, in Name) (Info, error) {
	d, st, err := h.readOne(ctx, in.Service)
	if err != nil {
		return Info{}, err
	}
	set := resource.Outline(d.doc.Root)
	info := d.infoWith(set, st)
	info.Availability = h.availabilityOf(ctx, d, st)
	for _, other := range set.Tree {
		if slices.Contains(set.Relations(other).Depend, d.ID()) {
			info.NeededBy = append(info.NeededBy, ShortName(other.ID()))
		}
	}
	return info, nil
}
