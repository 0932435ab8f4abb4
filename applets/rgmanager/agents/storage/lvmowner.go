package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// A volume group that no lock manager guards has a mark, which says which node may activate it. The mark is either
// LVM's system ID of that node, or a tag with the node's name. The nodes that the marks name are the holders of the
// group. A start sets the mark, and a stop removes it.
//
// Two nodes that write to one file system destroy it. So a start replaces the mark of another node only with a proof
// that the group is not active there (agents.Machine.ProveInactive).
//
// A system ID need not be the node's name, so the group also has pair tags (g.pairs) that map IDs to nodes. A resource
// is a whole group, or with lv_name one of its volumes. g.others are then the remaining volumes, and those that are
// "needed" are not just pools, snapshots or volumes that LVM skips. A group is partial if this node misses a disk.

const (
	// stoppedSystemID is the system ID of a stopped group. Without any ID, every node could activate it.
	stoppedSystemID = "haobox-stopped"
	// pairPrefix begins a tag "haobox:ID=NODE", which says which node has a system ID.
	pairPrefix = "haobox:"
	// useSystemID is the advice for a node whose LVM has no system ID.
	useSystemID = `set global/system_id_source = "uname" in /etc/lvm/lvmlocal.conf on all nodes (lvm.sh(8))`
)

// localID returns LVM's system ID of this machine, or "" if it has none.
func (l lvmAgent) localID(ctx context.Context, c *agents.Call) (string, error) {
	out, err := c.Query(ctx, agents.QueryLimit, "lvm", "systemid")
	_, id, _ := strings.Cut(lastLine(out), "system ID:")
	return strings.TrimSpace(id), err
}

// lvmList returns a list of lvm.conf, and whether it is set.
func (l lvmAgent) lvmList(
	ctx context.Context, c *agents.Call, setting string,
) (entries []string, set bool, err error) {
	o, err := c.Exec(ctx, agents.QueryLimit, "lvmconfig", "activation/"+setting)
	// volume_list=["rootvg","@node1"]
	_, value, set := strings.Cut(strings.TrimSpace(o.Stdout), "=")
	return strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(`[]", `, r) }), set && o.OK(), err
}

// isListed reports whether a list of lvm.conf names the group or one of its volumes. The entry "@*" matches by the
// tags of the host, so it may name the group too.
func (l lvmAgent) isListed(c *agents.Call, entries []string) bool {
	return slices.ContainsFunc(entries, func(e string) bool {
		return e == "@*" || strings.HasPrefix(e+"/", c.Param("vg_name")+"/")
	})
}

// checkSetup checks that this node can keep other nodes from the group. It returns the system ID
// of this machine, or "" if the group uses tags.
func (l lvmAgent) checkSetup(ctx context.Context, c *agents.Call, g *volumeGroup, node string) (id string, err error) {
	vg := c.Param("vg_name")
	improper := func(format string, args ...any) (string, error) {
		return "", agents.Fail(agents.Generic, "HA LVM:  Improper setup detected: "+format, args...)
	}
	if others := volumeNames(g.others, volume.needed); len(others) > 0 {
		return improper("%s also has the logical volume %s, and a group can be on one node only; remove lv_name",
			vg, others[0])
	}
	// A group without a system ID uses tags if lvm.conf has a volume_list. Otherwise it will get a system ID.
	if g.systemID == "" {
		entries, set, err := l.lvmList(ctx, c, "volume_list")
		switch {
		case err != nil:
			return "", err
		case set && !slices.Contains(entries, "@"+node):
			return improper(`"@%s" is missing from activation/volume_list in lvm.conf; add it`, node)
		case l.isListed(c, entries):
			return improper("%s is in activation/volume_list in lvm.conf, so every node activates it; remove it there",
				vg)
		case set:
			l.warnOfOldInitrd(c)
			return "", nil
		}
	}
	id, err = l.localID(ctx, c)
	if err == nil && id == "" {
		return improper("LVM has no system ID on this node; " + useSystemID)
	}
	return id, err
}

// warnOfOldInitrd warns of an initial RAM disk with an older lvm.conf in it.
func (l lvmAgent) warnOfOldInitrd(c *agents.Call) {
	conf, err := c.Env.FS.Stat("/etc/lvm/lvm.conf")
	entries, dirErr := c.Env.FS.ReadDir("/boot")
	if err != nil || dirErr != nil {
		return
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "initr") {
			continue
		}
		if info, err := e.Info(); err == nil && info.ModTime().After(conf.ModTime()) {
			return
		}
	}
	c.Warnf("HA LVM:  Improper setup detected: no initial RAM disk in /boot is newer than lvm.conf; rebuild it")
}

// holders returns the nodes whose marks the group bears. A mark that names no node is returned
// as it is. id is the system ID of this machine, or "" if LVM has not been asked yet.
func (l lvmAgent) holders(
	ctx context.Context, c *agents.Call, g *volumeGroup, node, id string,
) (nodes []string, err error) {
	switch g.systemID {
	case "":
		return g.tags, nil
	case stoppedSystemID:
		return nil, nil
	}
	for _, t := range g.pairs {
		if n, ok := strings.CutPrefix(t, pairPrefix+g.systemID+"="); ok {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) > 0 {
		return nodes, nil
	}
	if id == "" {
		id, err = l.localID(ctx, c)
	}
	if id == g.systemID {
		return []string{node}, err
	}
	return []string{g.systemID}, err
}

// claim puts this node's mark on the group, if no other node can be using it.
func (l lvmAgent) claim(ctx context.Context, c *agents.Call, g *volumeGroup) error {
	node, err := l.LocalNodeName(ctx, c)
	if err != nil {
		return err
	}
	id, err := l.checkSetup(ctx, c, g, node)
	if err != nil {
		return err
	}
	holders, err := l.holders(ctx, c, g, node, id)
	if err != nil {
		return err
	}
	what := l.name(c)
	var changes []string
	for _, other := range holders {
		if other == node {
			continue
		}
		proof, err := l.ProveInactive(ctx, c, other)
		if err != nil {
			return agents.Fail(agents.Generic, "HA LVM:  %s belongs to %s: %w", what, other, err)
		}
		c.Noticef("Taking %s from %s: %s", what, other, proof)
		changes = append(changes, "--deltag", other)
	}
	c.ClearStoppedAttribute(ctx) // Under Pacemaker, that attribute says that this node has stopped the resource.
	usesTags := id == ""
	if usesTags && !slices.Contains(holders, node) {
		changes = append(changes, "--addtag", node)
	}
	// The holders are tags only while the group has no system ID. Otherwise claimByID replaces the mark.
	if g.systemID == "" && len(changes) > 0 {
		if err := g.change(ctx, c, l.changeProgram(c), append(changes, what)...); err != nil {
			return err
		}
	}
	if usesTags {
		return nil
	}
	return l.claimByID(ctx, c, g, node, id)
}

// claimByID gives the group the system ID of this machine.
func (l lvmAgent) claimByID(ctx context.Context, c *agents.Call, g *volumeGroup, node, id string) error {
	vg := c.Param("vg_name")
	if g.systemID != "" && g.systemID != id {
		// This lets LVM change a group that has another ID; see "Overriding system ID" in lvmsystemid(7).
		g.settings = append(g.settings, `local/extra_system_ids=["`+g.systemID+`"]`)
	}
	// The pair tag is set first. Without it, other nodes could not tell which node has this system ID.
	pair := pairPrefix + id + "=" + node
	changes := []string{"--addtag", pair}
	for _, t := range g.pairs {
		if t != pair && strings.HasPrefix(t, pairPrefix+id+"=") {
			c.Warnf("%s had the tag %s: two nodes must not have the same system ID", vg, t)
			changes = append(changes, "--deltag", t)
		}
	}
	hasStalePairs := slices.Contains(changes, "--deltag")
	if !slices.Contains(g.pairs, pair) || hasStalePairs {
		if err := l.tagGroup(ctx, c, g, append(changes, vg)); err != nil {
			return err
		}
	}
	if g.systemID == id {
		return nil
	}
	return g.changeOrRepair(ctx, c, "vgchange", "--yes", "--systemid", id, vg)
}

// tagGroup runs vgchange with args, and also keeps LVM from activating the group by itself. A node
// that was fenced would do that when it boots, as long as the group has its system ID.
func (l lvmAgent) tagGroup(ctx context.Context, c *agents.Call, g *volumeGroup, args []string) error {
	both := g.arguments(append([]string{"--setautoactivation", "n"}, args...)...)
	o, err := c.Exec(ctx, agents.ActionLimit, "vgchange", both...)
	if err != nil || o.OK() {
		return err
	}
	// vgchange fails and sets no tag if autoactivation is already off; see
	// tools/findings/lvm-drops-the-tag-if-autoactivation-is-off.sh. For a partial group, LVM refuses that option.
	// If the group has a tag "haobox:ID=NODE", though, an earlier start has already run this function.
	setByOtherNode := g.partial && len(g.pairs) > 0
	alreadyOff := strings.Contains(o.Text, "already no") || setByOtherNode
	if !alreadyOff {
		// LVM before 2.03.12 lacks the option. lvm.conf must then keep the group from being activated at boot. After
		// an error of lvmList, set is false, so the start fails.
		entries, set, _ := l.lvmList(ctx, c, "auto_activation_volume_list")
		if !set || l.isListed(c, entries) {
			return agents.Fail(agents.Generic, "HA LVM:  vgchange %s: %s; "+
				"list only this node's own groups in activation/auto_activation_volume_list in lvm.conf",
				strings.Join(both, " "), o.Summary())
		}
	}
	return g.change(ctx, c, "vgchange", args...)
}

// nodeAndHolders returns the name of this node and the holders of the group.
func (l lvmAgent) nodeAndHolders(
	ctx context.Context, c *agents.Call, g *volumeGroup,
) (node string, holders []string, err error) {
	node, err = l.LocalNodeName(ctx, c)
	if err == nil {
		holders, err = l.holders(ctx, c, g, node, "")
	}
	return node, holders, err
}

// release removes this node's mark, if the group has it.
func (l lvmAgent) release(ctx context.Context, c *agents.Call, g *volumeGroup) error {
	if g.hasLockManager() {
		return nil
	}
	node, holders, err := l.nodeAndHolders(ctx, c, g)
	switch {
	case err != nil || !slices.Contains(holders, node):
		return err
	case g.partial:
		return errors.New("a disk is missing on this node, and LVM would mark it as missing for all nodes")
	case g.systemID != "" && slices.ContainsFunc(g.others, volume.needed):
		return nil // The system ID also covers the other volumes, which may be in use.
	case g.systemID != "":
		c.Noticef("Setting the system ID of %s to %s", c.Param("vg_name"), stoppedSystemID)
		return g.change(ctx, c, "vgchange", "--yes", "--systemid", stoppedSystemID, c.Param("vg_name"))
	}
	c.Noticef("Removing ownership tag (%s) from %s", node, l.name(c))
	return g.change(ctx, c, l.changeProgram(c), "--deltag", node, l.name(c))
}

// checkOwnership fails unless this node is the only holder of the group. If the check fails while volumes are active
// here, it also deactivates them, because another node may be using the group.
func (l lvmAgent) checkOwnership(ctx context.Context, c *agents.Call, g *volumeGroup, active bool) error {
	node, holders, err := l.nodeAndHolders(ctx, c, g)
	switch {
	case err != nil || slices.Equal(holders, []string{node}):
		return err
	case !active:
		return agents.Fail(agents.NotRunning, "HA LVM:  %s does not belong to this node", l.name(c))
	}
	c.Errorf("HA LVM:  %s is active, but belongs to [%s] and not %s: deactivating it",
		l.name(c), strings.Join(holders, " "), node)
	program, what := l.stopTarget(c)
	if err := g.change(ctx, c, program, "-an", what); err != nil {
		c.Errorf("%v", err)
	}
	return agents.Quiet(agents.Generic)
}

// ExamineLVM says what keeps other nodes from the group of an lvm resource, such as "system ID".
// It changes nothing. An error says why the resource cannot start on this node, or is not safe
// there, and after a semicolon what to do. nodes are the names of all nodes.
func ExamineLVM(
	ctx context.Context, env platform.Env, m agents.Machine, params []agents.Param, nodes []string,
) (guard string, err error) {
	l := lvmAgent{m}
	c, err := LVM(m).NewCallFor(env, "validate-all", 0, "", params)
	if err != nil {
		return "", err
	}
	c.Log = func(slog.Level, string) {}
	if err := l.validate(ctx, c); err != nil {
		return "", err
	}
	g, err := l.readGroup(ctx, c)
	if err == nil {
		err = g.checkComplete(ctx, c)
	}
	switch {
	case err != nil:
		return "", err
	case g.hasLockManager():
		return "a lock manager", nil
	}
	node, err := l.LocalNodeName(ctx, c)
	if err != nil {
		return "", err
	}
	id, err := l.checkSetup(ctx, c, g, node)
	if err != nil {
		return "", err
	}
	if id != "" {
		return l.examineSystemID(ctx, c, g)
	}
	return l.examineTags(ctx, c, g, node, nodes)
}

// examineSystemID is the part of ExamineLVM for a group that has or will get a system ID.
func (l lvmAgent) examineSystemID(ctx context.Context, c *agents.Call, g *volumeGroup) (guard string, err error) {
	entries, set, err := l.lvmList(ctx, c, "volume_list")
	if set && !l.isListed(c, entries) {
		err = errors.New("activation/volume_list in lvm.conf forbids it; a group with a system ID needs no such list")
	}
	if g.systemID == "" && err == nil {
		return "nothing yet: its first start gives it a system ID", nil
	}
	return "its system ID", err
}

// examineTags is the part of ExamineLVM for a group whose mark is a tag. node is the name of this node.
func (l lvmAgent) examineTags(
	ctx context.Context, c *agents.Call, g *volumeGroup, node string, nodes []string,
) (guard string, err error) {
	entries, _, err := l.lvmList(ctx, c, "volume_list") // A wrong tag is reported even if this fails.
	for _, other := range nodes {
		if other != node && slices.Contains(entries, "@"+other) {
			return "", fmt.Errorf(`this node can activate it while %s uses it; `+
				`remove "@%[1]s" from activation/volume_list in lvm.conf`, other)
		}
	}
	for _, t := range g.tags {
		if !slices.Contains(nodes, t) {
			return "", fmt.Errorf("its tag %s names no node; if no machine uses it: %s --deltag %[1]s %[3]s",
				t, l.changeProgram(c), l.name(c))
		}
	}
	return "tags (lvm.sh(8) shows how to change to a system ID)", err
}
