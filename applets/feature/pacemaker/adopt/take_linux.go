// This file takes a node over from Pacemaker, while the resources keep running. The steps are:
//   1. agree: check this node, make the plan (mainly the new cluster.conf), and wait until all nodes have the same.
//     Pacemaker's database, the CIB, carries that agreement. Each node puts the ID of its plan into a node attribute,
//     and when all are equal, the ID goes into a cluster property. The constant mark is the name of both.
//   2. beginMaintenance: put Pacemaker into maintenance mode, and save its attributes.
//   3. replacePacemaker: stop Pacemaker, and write the files of haobox.
//   4. startInMaintenance: start haobox in its own maintenance mode, in which it only checks the services.
//
// The first three steps save their progress on disk, as stepReady, stepTaking and stepTaken, so a second run continues
// where the first has stopped. The adoption can be undone until an administrator turns maintenance mode off; then it
// is final.

package adopt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

// Importer makes the plan for a cluster, or refuses it. With review, it also checks the plan and shows the result.
type Importer func(c *cib.CIB, review bool) (Plan, error)

// These are the values of an Importer's argument review.
const (
	withReview    = true
	withoutReview = false
)

// ErrFinal means that the adoption has ended.
var ErrFinal = errors.New("maintenance mode has been turned off, so the adoption is final")

// Take does this node's part of an adoption, or the rest of it, and waits for the other nodes. It returns what the end
// of maintenance mode would do.
func Take(ctx context.Context, m setup.Machine, importer Importer) (api.Plan, error) {
	r, end, err := begin(ctx, m)
	if err != nil {
		return api.Plan{}, err
	}
	defer end()
	final, err := r.isFinal()
	switch {
	case err != nil:
		return api.Plan{}, err
	case final:
		return api.Plan{}, ErrFinal
	case r.progress.Step == stepUndoing:
		return api.Plan{}, errors.New("this node is being returned to Pacemaker: " +
			`finish "haobox config import --undo" first`)
	case r.progress.Step == "" || r.progress.Step == stepReady:
		err = r.agree(ctx, importer)
		if err != nil {
			return api.Plan{}, err
		}
	}
	plan, err := r.takeOver(ctx)
	if err != nil && !errors.Is(err, ErrFinal) {
		err = fmt.Errorf(`%w; run this command again, or "haobox config import --undo" on all nodes`, err)
	}
	return plan, err
}

// takeOver does the steps that are left once the nodes have agreed.
func (r *run) takeOver(ctx context.Context) (api.Plan, error) {
	if r.progress.Step == stepReady {
		if err := r.beginMaintenance(ctx); err != nil {
			return api.Plan{}, err
		}
	}
	if r.progress.Step == stepTaking {
		if err := r.replacePacemaker(ctx); err != nil {
			return api.Plan{}, err
		}
	}
	return r.startInMaintenance(ctx)
}

// agree returns when all nodes have been ready with the same plan, and the property says so.
func (r *run) agree(ctx context.Context, importer Importer) error {
	c, err := r.readCIB(ctx)
	if err != nil {
		return err
	}
	// If the property is set, the nodes have agreed already, and this node uses the plan that its earlier run has
	// saved. Without a saved plan, its ID differs from the property, and the wait below fails at once.
	if c.Properties.Get(mark) == "" {
		err = r.getReady(ctx, c, importer)
		if err != nil {
			return err
		}
	}
	id := r.progress.Plan.id()
	// await repeats the function until it fails, or returns "" because there is nothing left to wait for.
	err = r.await(ctx, func() (string, error) {
		c, err := r.readCIB(ctx)
		switch {
		case err != nil || c.Properties.Get(mark) == id:
			return "", err
		case c.Properties.Get(mark) != "":
			return "", errors.New(`another adoption is in progress: end it with "haobox config import --undo" on ` +
				"all nodes")
		case unmarked(c, id) != nil:
			return commandOn("--adopt", unmarked(c, id)), nil
		}
		// All nodes have the same plan. Several may set the property at once, but they all write the same ID.
		return "", r.commit(ctx, c, importer)
	})
	if err != nil && r.progress.Node != "" { // Without a name, this node has never set its attribute.
		// Withdraw this node's agreement. If that fails, the other nodes may begin without this one, and then wait
		// until the command is run here again.
		_ = r.dropMark(ctx)
	}
	return err
}

// getReady checks all that can be checked beforehand. Then it saves the plan, and tells the other nodes.
func (r *run) getReady(ctx context.Context, c *cib.CIB, importer Importer) error {
	err := refusal(c)
	if err == nil {
		err = r.checkMachine(ctx, c)
	}
	if err == nil {
		err = r.checkKillMode(ctx)
	}
	if err == nil {
		err = checkHandlers(r.Env.FS)
	}
	if err != nil {
		return err
	}
	plan, err := importer(c, withReview)
	if err != nil {
		return err
	}
	units, err := systemd.Manager{}.Describe(ctx, pacemakerUnit)
	if err != nil {
		return fmt.Errorf("ask systemd for %s: %w", pacemakerUnit, err)
	}
	// Remember this node's setting of maintenance mode from before the adoption. An unreadable file counts as none.
	earlier, _ := r.savedMaintenance()
	r.progress = progress{Plan: plan, AtBoot: units[0].File == "enabled", Earlier: earlier}
	err = r.askName(ctx)
	if err == nil {
		err = r.checkPlan(ctx)
	}
	if err != nil {
		return err
	}
	err = r.commands(ctx, awaitIdle)
	if err != nil {
		return fmt.Errorf("wait until Pacemaker has nothing left to do: %w", err)
	}
	err = r.reach(stepReady)
	if err != nil {
		return err
	}
	return r.setTransient(ctx, mark, plan.id())
}

// checkMachine returns why haobox could not take Pacemaker's place on this node, or nil.
func (r *run) checkMachine(ctx context.Context, c *cib.CIB) error {
	own, err := setup.OwnConfig(r.Env)
	if err != nil {
		return err
	}
	if own != nil {
		return setup.Taken(r.Env, own)
	}
	units, err := systemd.Manager{}.Describe(ctx, pacemakerUnit, "dlm.service")
	if err != nil {
		return fmt.Errorf("ask systemd for the units of the cluster: %w", err)
	}
	// Describe returns one unit for each name, in their order, so the first is Pacemaker's.
	if !units[0].Up() {
		return fmt.Errorf("%s is not active: only a Pacemaker managed by systemd can be adopted", pacemakerUnit)
	}
	for _, u := range units[1:] {
		if u.Up() {
			return fmt.Errorf("%s is running, and needs Pacemaker: hand DLM over to the resource controld first, "+
				"node by node; see /usr/share/doc/haobox/guides/pacemaker.md", u.Name)
		}
	}
	for _, p := range c.Primitives() {
		file := resource.OCFAgent{Provider: p.Provider, Type: p.Type}.File()
		if p.IsFenceDevice() {
			file = "/usr/sbin/" + p.Type
		}
		if p.IsSBD() || p.Type == "fence_watchdog" { // haobox has its own agent, or leaves it out.
			continue
		}
		hasAgentFile := p.Class == "ocf" || p.IsFenceDevice()
		if _, err := r.Env.FS.Stat(file); err != nil && hasAgentFile {
			return fmt.Errorf("the agent of %s is not installed on this node: install %s", p.ID, file)
		}
	}
	return nil
}

// checkKillMode returns an error if a stop of Pacemaker's unit would end the servers in its control group.
func (r *run) checkKillMode(ctx context.Context) error {
	unit, err := r.ctl().Show(ctx, pacemakerUnit, "KillMode", "ActiveState")
	if err != nil {
		return err
	}
	sparesServers := slices.Contains([]string{"process", "none"}, unit["KillMode"])
	stopped := slices.Contains([]string{"inactive", "failed"}, unit["ActiveState"])
	if sparesServers || stopped {
		return nil
	}
	return fmt.Errorf("stopping %s would kill the servers that its agents have started: unmask it, "+
		"or give it KillMode=process", pacemakerUnit)
}

func (r *run) config() (*config.Config, error) {
	return setup.Files{Conf: r.progress.Plan.Conf}.Config()
}

// checkPlan returns why the daemons would not start with the plan, or nil.
func (r *run) checkPlan(ctx context.Context) error {
	conf, err := r.config()
	if err != nil {
		return err
	}
	o := config.Options{Rules: localnode.Rules(ctx, r.Env, conf.Doc, nil)}
	if fault := config.Validate(conf.Doc, o).FirstFatal(); fault != nil {
		return errors.New(conf.Redactor().Text(fault.String()))
	}
	if conf.Node(r.progress.Node) == nil {
		return fmt.Errorf("corosync.conf has no node %s: give each node the name that Pacemaker uses", r.progress.Node)
	}
	if err := localnode.CheckIdentity(ctx, r.Env, conf, corosync.Config{Limit: localnode.CallLimit}); err != nil {
		return err
	}
	if err := r.checkSBD(ctx, conf); err != nil {
		return err
	}
	for _, warning := range r.checkPorts(ctx, conf) {
		r.Sayf("warning: %s", warning)
	}
	return r.checkSBDDisks(ctx)
}

// checkPorts says why the other nodes could not administer this one. That is no reason to refuse an adoption, because
// fencing and failover need only corosync.
func (r *run) checkPorts(ctx context.Context, conf *config.Config) (warnings []string) {
	// These are only warnings, so errors are ignored. If ss fails, the port counts as free.
	own, _ := r.ctl().Show(ctx, "haobox-ricci.socket", "ActiveState")
	listeners, _ := r.output(ctx, "ss", "-Htln", fmt.Sprint("sport = ", peer.Port))
	if len(listeners) > 0 && own["ActiveState"] != "active" {
		warnings = append(warnings, fmt.Sprintf("changes to the cluster need TCP port %d, which is in use; "+
			`"ss -tlnp" shows the program`, peer.Port))
	}
	missing, _ := firewall.Check(ctx, r.Env, firewall.Hosts(conf), firewall.Ports(conf)) // The doctor checks again.
	if missing != nil {
		warnings = append(warnings, fmt.Sprintf("the firewall blocks %s; after the adoption, "+
			`"haobox doctor --fix" opens the ports`, firewall.Describe(missing)))
	}
	return warnings
}

// commit opens the adoption for all nodes, unless the cluster has changed during the wait.
func (r *run) commit(ctx context.Context, c *cib.CIB, importer Importer) error {
	err := refusal(c)
	if err != nil {
		return err
	}
	plan, err := importer(c, withoutReview)
	if err != nil {
		return err
	}
	if plan.id() != r.progress.Plan.id() {
		return errors.New("the configuration has changed in the meantime: run this command again on all nodes")
	}
	return r.commands(ctx, "crm_attribute --name "+mark+" --update "+plan.id())
}

// beginMaintenance has Pacemaker leave all resources alone, and saves what it knows.
func (r *run) beginMaintenance(ctx context.Context) error {
	r.Sayf("putting Pacemaker into maintenance mode")
	err := r.commands(ctx, "crm_attribute --name "+maintenance+" --update true", awaitIdle)
	if err != nil {
		return err
	}
	c, err := r.readCIB(ctx)
	if err != nil {
		return err
	}
	conf, err := r.config()
	if err != nil {
		return err
	}
	own := c.Node(r.progress.Node)
	if !c.Properties.Bool(maintenance, false) || own == nil {
		return errors.New("the CIB does not show this node in maintenance mode, so Pacemaker must not stop")
	}
	err = r.write(CIBFile, c.Doc.Bytes(), 0o600)
	if err == nil {
		err = r.save(api.AdoptedAttributesFile, lastingAttributes(c, conf), 0o600)
	}
	if err == nil {
		err = r.save(api.AdoptedTransientFile, attributes(r.progress.Node, own.Transient, api.UntilReboot), 0o600)
	}
	if err != nil {
		return err
	}
	return r.reach(stepTaking)
}

// checkMayStop returns nil if Pacemaker is in maintenance mode, or is no longer running. Otherwise its stop would stop
// the resources. An earlier run may have been interrupted, and a person may have ended that mode since.
func (r *run) checkMayStop(ctx context.Context) error {
	c, readErr := r.readCIB(ctx)
	if readErr == nil {
		if !c.Properties.Bool(maintenance, false) {
			return errors.New("maintenance mode has ended, so Pacemaker must not stop")
		}
		return nil
	}
	// The earlier run may also have ordered the stop already, and then there is no CIB to read.
	unit, err := r.ctl().Show(ctx, pacemakerUnit, "ActiveState")
	if err != nil {
		return err
	}
	if slices.Contains([]string{"inactive", "failed", "deactivating"}, unit["ActiveState"]) {
		return nil
	}
	return fmt.Errorf("cannot tell whether Pacemaker is still in maintenance mode, so it must not stop: %w", readErr)
}

// replacePacemaker stops Pacemaker, and writes our files. cluster.conf comes last: it lets the daemons start.
func (r *run) replacePacemaker(ctx context.Context) error {
	conf, err := r.config()
	if err != nil {
		return err
	}
	err = r.checkMayStop(ctx)
	if err != nil {
		return err
	}
	r.Sayf("stopping Pacemaker on this node; the resources keep running")
	err = r.checkSBDDisks(ctx)
	if err != nil {
		return err
	}
	err = r.checkKillMode(ctx)
	if err == nil {
		err = r.relayDLM() // A running dlm_controld must ask fenced from now on, and no longer Pacemaker.
	}
	if err != nil {
		return err
	}
	// Stop before mask: systemd forgets the KillMode of a masked unit, and would then kill the servers that the agents
	// have started.
	err = r.systemctl(ctx, "stop "+pacemakerUnit, "mask "+pacemakerUnit)
	if err != nil {
		return err
	}
	// Among the nodes' decisions on maintenance mode, the latest wins. This one is dated 1970, so that every other is
	// later. Otherwise a node that is adopted late could turn the mode on again after it has been turned off.
	at := time.Unix(1, 0).UTC()
	decision := fencing.MaintenanceDecision{Until: time.Unix(api.AdoptionEnd, 0), By: maintenanceBy, At: at}
	const keep = "While this file exists, haobox leaves " + corosyncconf.Path + " alone.\n"
	err = r.save(api.SettingsFile, r.progress.Plan.settings(conf, at), 0o644)
	if err == nil {
		saved := fencing.SavedDecision{Cluster: conf.Name, MaintenanceDecision: decision}
		err = r.save(api.MaintenanceFile, saved, 0o644)
	}
	if err == nil {
		err = r.write(corosyncconf.KeepPath, []byte(keep), 0o644)
	}
	if err != nil {
		return err
	}
	err = r.Install(ctx, conf.Doc, confchange.Origin{
		Time: at.UTC(), By: localnode.Person(r.Env), Node: r.progress.Node, Command: maintenanceBy,
	})
	if err != nil {
		return err
	}
	return r.reach(stepTaken)
}

// startInMaintenance starts the daemons, and waits until all nodes have found their services.
func (r *run) startInMaintenance(ctx context.Context) (api.Plan, error) {
	r.Sayf("starting haobox in maintenance mode")
	atBoot := "enable " + clusterUnit
	if !r.progress.AtBoot {
		r.Sayf(`like Pacemaker, it will not start at boot; "systemctl %s" changes that`, atBoot)
		atBoot = "disable " + clusterUnit
	}
	// Start the two daemons, and not the target. Undo would have to stop the target, which would stop corosync too.
	// Only if corosync is not running, as after a boot, is the target needed.
	start := fencedUnit + " " + rgmanagerUnit
	// A corosync that does not answer counts as not running.
	if _, err := localnode.Status(ctx, r.Env); err != nil {
		start = clusterUnit
	}
	err := r.systemctl(ctx, atBoot, "start --no-block "+start)
	if err != nil {
		return api.Plan{}, err
	}
	daemons := api.NewClient(r.Env.FS)
	err = r.await(ctx, func() (string, error) { return notAdopted(ctx, daemons) })
	if err != nil {
		return api.Plan{}, err
	}
	// This is a dry run of turning maintenance mode off.
	plan, err := api.GetPlan.Call(ctx, daemons, api.PlanRequest{Event: "arm"})
	if err == nil && plan.Result != api.ResultOK.String() {
		err = fmt.Errorf("maintenance mode cannot be turned off yet: %s", plan.Result)
	}
	return plan, err
}

// notAdopted says what must still be waited for before maintenance mode can end, or returns "". It fails if that needs
// a person.
func notAdopted(ctx context.Context, daemons api.Client) (string, error) {
	units, _ := systemd.Manager{}.Describe(ctx, fencedUnit, rgmanagerUnit) // Without an answer, none has failed.
	if i := slices.IndexFunc(units, func(u platform.Unit) bool { return u.Active == "failed" }); i >= 0 {
		return "", fmt.Errorf(`%s has failed: "journalctl -u %[1]s" says why`, units[i].Name)
	}
	s, err := api.GetStatus.Call(ctx, daemons)
	if err != nil {
		return "the daemons of this node", nil
	}
	for _, service := range s.Services {
		if service.Wait.For == api.WaitForCleanup {
			return "", fmt.Errorf("%s %s; clean that up by hand", service.Name, service.Wait.Text)
		}
	}
	var absent []string
	for _, n := range s.Nodes {
		switch {
		case n.RGManager || n.QDisk: // The node is adopted, or is the quorum disk.
			continue
		case n.Local || n.Joining:
			return "rgmanager on " + n.Name + ` to find its services ("haobox status" there has details)`, nil
		}
		absent = append(absent, n.Name)
	}
	// During an adoption, maintenance mode lasts until the special time AdoptionEnd. Any other time shows that
	// somebody has ended the adoption.
	if absent == nil && s.MaintenanceUntil.Unix() != api.AdoptionEnd {
		return "", ErrFinal
	}
	return commandOn("--adopt", absent), nil
}
