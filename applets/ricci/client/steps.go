// This file has a node carry out a list of steps, which ricci calls a batch. A console uses it to install packages on
// a new machine, to reboot it, and to stop the cluster there.

package client

import (
	"context"
	"slices"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Step is one thing for a node to do. Text describes it for the user, as in "installing packages". Module is the call
// that the node gets.
type Step struct {
	Text   string
	Module ricci.Module
}

func step(text, module, function string, in ...ricci.Var) Step {
	return Step{text, ricci.Task(module, function, in...)}
}

func batch(steps []Step) *ricci.Request {
	r := &ricci.Request{Function: ricci.ProcessBatch, Batch: &ricci.Batch{}}
	for _, s := range steps {
		r.Batch.Modules = append(r.Batch.Modules, s.Module)
	}
	return r
}

// Run has the node do the steps in order, and waits. The first failure ends it.
func (c *Client) Run(ctx context.Context, steps ...Step) error {
	_, err := c.call(ctx, runLimit, batch(steps))
	return err
}

// Start is Run without the wait. It returns the ID of the batch, for Progress. The node continues the batch after a
// reboot.
func (c *Client) Start(ctx context.Context, steps ...Step) (id int, err error) {
	r := batch(steps)
	r.Async = true
	a, err := c.do(ctx, askLimit, r)
	if err != nil {
		return 0, err
	}
	if a.Batch == nil {
		return 0, c.withAddress(ricci.BatchMissing)
	}
	return a.Batch.ID, nil
}

// Progress says how far a batch is. Step is the index of the step that runs or
// failed, or of the last one. Err is why a batch that is Done failed.
type Progress struct {
	Step, Steps int
	Done        bool
	Err         error
}

// Progress asks about a batch of Start. A node reports the end only once; after
// that the error is ricci.BatchUnknown.
func (c *Client) Progress(ctx context.Context, id int) (Progress, error) {
	a, err := c.do(ctx, askLimit, &ricci.Request{Function: ricci.BatchReport, BatchID: id})
	if err != nil {
		return Progress{}, err
	}
	if a.Batch == nil {
		return Progress{}, c.withAddress(ricci.BatchMissing)
	}
	all := a.Batch.Modules
	p := Progress{Steps: len(all), Done: a.Batch.Status.Ended()}
	p.Step = slices.IndexFunc(all, func(m ricci.Module) bool { return m.Status != ricci.Done })
	switch {
	case p.Step < 0: // All steps are done.
		p.Step = max(0, p.Steps-1)
	case p.Step > 0 && all[p.Step].Status == ricci.Scheduled:
		// The next step has not begun. The previous one may be a reboot, which is marked as done before it begins.
		p.Step--
	}
	if p.Done {
		_, p.Err = results(a.Batch)
	}
	return p, nil
}

// StopNode returns the step with which a node leaves the cluster, and stays out of it after a boot.
func StopNode() Step { return step("leaving the cluster", "cluster", "stop_node") }

// Reboot returns the step that reboots the node. Use it with Start: Run would lose its connection.
func Reboot() Step { return step("rebooting", "reboot", "reboot_now") }

// NewConfig returns the first cluster.conf of a new cluster, with one vote for each node and no fence device.
func NewConfig(cluster string, nodes []string) *xmldoc.Document {
	const noFenceAgent = ""
	twoNode := len(nodes) == 2
	doc := edit.Create("cluster.conf", cluster, len(nodes), twoNode, noFenceAgent)
	for i, e := range doc.Root.Child("clusternodes").Elements() {
		e.SetAttr("name", nodes[i])
	}
	return doc
}

// Preparation says what a machine needs before it becomes a node.
type Preparation struct {
	// Download updates installed packages, too. Missing ones are always installed. Reboot reboots the machine at the
	// end. SharedStorage also installs and enables clustered LVM.
	Download, Reboot, SharedStorage bool
}

// Steps returns the batch that prepares a machine.
func (o Preparation) Steps() []Step {
	// A set is ricci's name for a group of packages, and for the services that belong to them.
	set := func(name string) *xmldoc.Element { return xmldoc.NewElement("set", "name", name) }
	sets := []*xmldoc.Element{set("Cluster Base"), set("Cluster Service Manager")}
	if o.SharedStorage {
		sets = append(sets, set("Clustered Storage"))
	}
	steps := []Step{
		step("installing packages", "rpm", "install", ricci.Elements("sets", sets...),
			ricci.Bool("upgrade", o.Download)),
		step("disabling services", "service", "disable", ricci.Elements("services", sets...)),
		step("enabling ricci at boot", "service", "enable",
			ricci.Elements("services", xmldoc.NewElement("service", "name", "ricci"))),
	}
	if o.SharedStorage {
		steps = append(steps, step("enabling shared storage", "storage", "enable_clustered_lvm"))
	}
	if o.Reboot {
		steps = append(steps, Reboot())
	}
	return steps
}
